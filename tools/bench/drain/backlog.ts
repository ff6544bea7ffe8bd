export type Backlog = {
  /** The name of the topic, subscription or queue, which is new in each round. */
  readonly name: string;
  readonly messages: number;
  readonly streams: number;
};

/** The body of a message. Ids count from 0. */
export type Job = { readonly id: number };

const chunkSize = 200;

/** The jobs in the order of publishing, grouped into calls. */
export function* chunksOf({ messages }: Backlog): Generator<Job[]> {
  for (let first = 0; first < messages; first += chunkSize) {
    const length = Math.min(chunkSize, messages - first);
    yield Array.from({ length }, (_, offset) => ({ id: first + offset }));
  }
}

export const keyOf = ({ name }: Backlog, id: number): string => `${name}-${id}`;

/** The streams are interleaved, so each stream is spread over the whole backlog. */
export const positionOf = ({ name, streams }: Backlog, id: number) => ({
  stream: `${name}-${id % streams}`,
  sequence: Math.floor(id / streams) + 1,
});
