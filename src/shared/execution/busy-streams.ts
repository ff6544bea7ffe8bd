import type { Clock } from '../core/ports.ts';
import { ticketsOf } from './claim-tickets.ts';
import type { Semaphore } from './semaphore.ts';

// A stream keeps its lease while it waits for a connection or a batch call, so no other worker can
// run it. If the streams with a backlog outnumber what they share, the surplus streams therefore
// take breaks without their leases.

/** The connections of a pool, or the concurrent calls of a batch handler. */
export interface SharedResource {
  readonly capacity: number;
  hasWaiters(): boolean;
}

/** The streams with a backlog that share a resource. */
export type BusyStreams = ReturnType<typeof createBusyStreams>;

export interface BusyStream {
  /** Has no effect on a stream that has joined. */
  join(): void;
  leave(): void;
  /**
   * Whether the resource would stay busy without this stream.
   * @param commitMs the average time between the stream's commits
   */
  isSurplus(commitMs: number): boolean;
  /**
   * Leaves, and joins again after a few seconds, or as soon as the resource needs another stream.
   * @param isStopped a pause or close also ends the break
   */
  takeBreak(isStopped: () => boolean): Promise<void>;
}

interface Break {
  isStopped(): boolean;
  end(): void;
}

/** As long as the interval between the searches of an idle worker. */
const breakMs = 3_000;
const checkEveryMs = 100;
/** Breaks would slow down a stream that commits more often. */
const fastCommitMs = 20;

export function createBusyStreams(clock: Clock, resource: SharedResource) {
  /** The extra stream uses the resource while another stream reads or commits. */
  const needed = resource.capacity + 1;
  /** Oldest first. */
  const breaks = new Set<Break>();
  const members = new Set<BusyStream>();
  let cancelCheck: (() => void) | undefined;

  const checkLater = (): void => {
    cancelCheck = clock.after(checkEveryMs, () => {
      checkLater();
      for (const { isStopped, end } of breaks) if (isStopped()) end();
      const [oldest] = breaks;
      if (!resource.hasWaiters()) oldest?.end();
    });
  };

  const leave = (stream: BusyStream): void => {
    members.delete(stream);
    for (const { end } of breaks) if (members.size < needed) end();
  };

  const takeBreak = (stream: BusyStream, isStopped: () => boolean): Promise<void> =>
    new Promise((resolve) => {
      const end = () => {
        cancelTimer();
        breaks.delete(own);
        if (breaks.size === 0) cancelCheck?.();
        members.add(stream);
        resolve();
      };
      const cancelTimer = clock.after(breakMs, end);
      const own = { isStopped, end };
      if (breaks.add(own).size === 1) checkLater();
      leave(stream);
    });

  return {
    /** The membership of one stream, which does not count until it joins. */
    member(): BusyStream {
      const stream: BusyStream = {
        join: () => void members.add(stream),
        leave: () => leave(stream),
        isSurplus: (commitMs) =>
          commitMs >= fastCommitMs && members.size > needed && resource.hasWaiters(),
        takeBreak: (isStopped) => takeBreak(stream, isStopped),
      };
      return stream;
    },
    /** How many further streams the resource could serve. */
    room: (): number => (resource.hasWaiters() ? 0 : Math.max(needed - members.size, 0)),
  };
}

const byPool = new WeakMap<Semaphore, BusyStreams>();

/** The busy streams of all consumers of a pool. */
export function busyStreamsOf(clock: Clock, pool: Semaphore): BusyStreams {
  const hasWaiters = () => pool.hasWaiters() || ticketsOf(pool).hasWaiters();
  return byPool.getOrInsertComputed(pool, () =>
    createBusyStreams(clock, { capacity: pool.capacity, hasWaiters }),
  );
}
