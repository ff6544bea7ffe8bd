import { createServer } from 'node:http';
import { until } from '../../support/until.ts';
import type { Post } from './plan.ts';

export type Begin = Pick<Post, 'worker' | 'seq' | 'key'> & {
  readonly fence: number;
  /** See `Sink.now`. */
  readonly at: number;
  /** Workers whose run of the stream was in flight. */
  readonly beside: readonly string[];
};

/** Where handlers post that they begin and end; an effect is a begin. */
export type Sink = {
  readonly url: string;
  /** In their order. */
  begins(cell: string): readonly Begin[];
  /** Numbers that began while another run of their stream was in flight. */
  overlaps(cell: string): readonly number[];
  /**
   * The first begin of the number gets the headers of its answer at once, and the end of it at its
   * release.
   */
  hold(cell: string, seq: number): void;
  entered(cell: string, seq: number): Promise<void>;
  release(cell: string, seq: number): void;
  /** The worker has outlived its leases: no run of it is in flight any more. */
  gone(worker: string): void;
  /** As `gone`. Posts of the worker that are still on their way have no effect. */
  killed(worker: string): void;
  /** A logical clock: each call and each begin gets a higher number. */
  now(): number;
  /** Resolves at the next begin that fits. */
  nextBegin(fits: (begin: Begin) => boolean): Promise<Begin>;
  close(): void;
};

type Hold = { isEntered: boolean; readonly released: PromiseWithResolvers<void> };
type Stream = {
  readonly begins: Begin[];
  readonly inFlight: Set<string>;
  readonly overlaps: number[];
};

export async function openSink(): Promise<Sink> {
  const streams = new Map<string, Stream>();
  const holds = new Map<string, Hold>();
  const streamOf = (cell: string): Stream => {
    const stream = streams.get(cell) ?? { begins: [], inFlight: new Set(), overlaps: [] };
    streams.set(cell, stream);
    return stream;
  };
  const holdOf = (cell: string, seq: number): Hold => {
    const hold = holds.get(`${cell}/${seq}`) ?? {
      isEntered: false,
      released: Promise.withResolvers(),
    };
    holds.set(`${cell}/${seq}`, hold);
    return hold;
  };
  const tries = new Map<string, number>();
  const isRefused = ({ phase, cell, seq, fails = 0 }: Post): boolean => {
    if (phase !== 'try') return false;
    const count = (tries.get(`${cell}/${seq}`) ?? 0) + 1;
    tries.set(`${cell}/${seq}`, count);
    return count <= fails;
  };
  const killed = new Set<string>();
  const watchers = new Map<(begin: Begin) => boolean, (begin: Begin) => void>();
  let count = 0;
  const now = () => ++count;
  const gone = (worker: string) => {
    for (const { inFlight } of streams.values()) inFlight.delete(worker);
  };
  /** @returns the hold, if the post is held */
  const posted = ({ phase, worker, cell, seq, key, fence = 0 }: Post): Hold | undefined => {
    if (phase === 'try' || killed.has(worker)) return undefined;
    const { begins, inFlight, overlaps } = streamOf(cell);
    if (phase === 'end') return void inFlight.delete(worker);
    if (inFlight.size > 0) overlaps.push(seq);
    const begin = { worker, seq, key, fence, at: now(), beside: [...inFlight] };
    begins.push(begin);
    inFlight.add(worker);
    for (const [fits, resolve] of watchers)
      if (fits(begin) && watchers.delete(fits)) resolve(begin);
    return begins.filter((each) => each.seq === seq).length > 1
      ? undefined
      : holds.get(`${cell}/${seq}`);
  };
  const server = createServer(async (request, response) => {
    const chunks: Buffer[] = [];
    try {
      for await (const chunk of request) chunks.push(chunk);
    } catch {
      // Its worker was killed in the middle of the request.
      return;
    }
    const post: Post = JSON.parse(Buffer.concat(chunks).toString());
    const hold = posted(post);
    response.statusCode = isRefused(post) ? 409 : 200;
    if (hold) {
      // With the headers the worker counts as idle, so that time can move while it is held.
      response.flushHeaders();
      hold.isEntered = true;
      await hold.released.promise;
    }
    response.end();
  });
  // A connection closed while a post is on its way would be a handler that failed.
  server.keepAliveTimeout = 0;
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  return {
    url: `http://127.0.0.1:${typeof address === 'object' ? address?.port : ''}/`,
    begins: (cell) => streams.get(cell)?.begins ?? [],
    overlaps: (cell) => streams.get(cell)?.overlaps ?? [],
    hold: (cell, seq) => void holdOf(cell, seq),
    entered: (cell, seq) =>
      until(`${cell}: number ${seq} has begun`, () => holdOf(cell, seq).isEntered),
    release(cell, seq) {
      holdOf(cell, seq).released.resolve();
    },
    gone,
    killed(worker) {
      killed.add(worker);
      gone(worker);
    },
    now,
    nextBegin: (fits) => new Promise((resolve) => void watchers.set(fits, resolve)),
    close() {
      server.closeAllConnections();
      server.close();
    },
  };
}
