import { createServer } from 'node:http';
import { until } from '../../support/until.ts';

/** Where handlers post: an effect is a post under the name of its cell. */
export type Sink = {
  readonly url: string;
  made(cell: string): number;
  /**
   * The first post of the cell is counted and gets no answer before `release`: its handler is
   * between claim and end.
   */
  hold(cell: string): void;
  /** Resolves with the first post of a held cell. */
  entered(cell: string): Promise<void>;
  /**
   * @param passedMs sent as the answer: the worker moves the cell's clock by this much before it
   * goes on
   */
  release(cell: string, passedMs?: number): void;
  close(): void;
};

type Hold = PromiseWithResolvers<number>;

export async function openSink(): Promise<Sink> {
  const counts = new Map<string, number>();
  const holds = new Map<string, Hold>();
  const holdOf = (cell: string): Hold => {
    const found = holds.get(cell);
    if (!found) throw new Error(`${cell} is not held`);
    return found;
  };
  const server = createServer(async (request, response) => {
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk);
    const cell = Buffer.concat(chunks).toString();
    const count = (counts.get(cell) ?? 0) + 1;
    counts.set(cell, count);
    const passedMs = count === 1 ? await holds.get(cell)?.promise : 0;
    response.end(String(passedMs ?? 0));
  });
  // Closing an idle connection could race with a worker's next post.
  server.keepAliveTimeout = 0;
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  return {
    url: `http://127.0.0.1:${typeof address === 'object' ? address?.port : ''}/`,
    made: (cell) => counts.get(cell) ?? 0,
    hold: (cell) => void holds.set(cell, Promise.withResolvers()),
    entered: (cell) => until(`the sink has a post of "${cell}"`, () => counts.has(cell)),
    release: (cell, passedMs = 0) => holdOf(cell).resolve(passedMs),
    close() {
      server.closeAllConnections();
      server.close();
    },
  };
}
