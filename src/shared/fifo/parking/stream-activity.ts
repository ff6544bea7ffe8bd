import type { Clock } from '../../core/ports.ts';
import { turnMs } from '../../core/time.ts';
import type { StreamPosition } from '../store.ts';

/** What a process has seen of a stream while it has deliveries or runs of that stream. */
export type StreamActivity = ReturnType<typeof createStreamActivity> & {
  /** Set while a delivery that has been parked looks for the stream's parked head. */
  isHeadBeingRead?: boolean;
};

interface Sample {
  readonly seq: number;
  readonly atMs: number;
}

const recentMs = 500;
/** A shorter wait for a slot or connection is not worth parking a stream's backlog. */
const shortWaitMs = 100;

export function createStreamActivity(clock: Clock) {
  let cursor: StreamPosition | undefined;
  let older: Sample | undefined;
  let newer: Sample | undefined;
  let movedAtMs = 0;
  let movingUntilMs = 0;
  const queued = new Set<{ readonly epoch: number; readonly sinceMs: number }>();
  let contendedAtMs = Number.NEGATIVE_INFINITY;

  const noteCursor = (last: StreamPosition) => {
    const sample = { seq: last.seq, atMs: clock.monotonicMs() };
    if (!newer || cursor?.epoch !== last.epoch) [older, newer] = [sample, sample];
    else if (sample.atMs - newer.atMs >= recentMs / 2) [older, newer] = [newer, sample];
    cursor = last;
  };
  const noteLongWait = () => {
    const [first] = queued;
    const nowMs = clock.monotonicMs();
    if (first && nowMs - first.sinceMs >= shortWaitMs) contendedAtMs = nowMs;
  };

  return {
    /** @param last the stream's last completed position, as a read or a commit has shown it */
    noteCursor,
    /** By how many messages the cursor has advanced in the last half second. */
    recentAdvance(): number {
      if (!cursor || !older) return 0;
      const ageMs = clock.monotonicMs() - older.atMs;
      return (cursor.seq - older.seq) * Math.min(recentMs / ageMs, 1);
    },
    /** The position's distance from the cursor, if the cursor is known. */
    deltaOf: ({ epoch, seq }: StreamPosition) =>
      cursor?.epoch === epoch ? seq - cursor.seq : undefined,
    /** Called by a run, after each commit. */
    noteCommit(last: StreamPosition): void {
      noteCursor(last);
      movedAtMs = clock.monotonicMs();
    },
    /**
     * Marks the stream as progressing during a slow commit, for up to `forMs`.
     * @returns a function that clears the mark
     */
    moving(forMs: number): () => void {
      movingUntilMs = clock.monotonicMs() + forMs;
      return () => {
        movingUntilMs = Math.min(movingUntilMs, clock.monotonicMs());
      };
    },
    /** When this process last completed a message of the stream. */
    movedAtMs: (): number => Math.max(movedAtMs, Math.min(movingUntilMs, clock.monotonicMs())),
    /**
     * Marks the stream as waiting for a slot or a connection, without its lease.
     * @returns a function that clears the mark
     */
    queue(epoch: number): () => void {
      const mark = { epoch, sinceMs: clock.monotonicMs() };
      queued.add(mark);
      return () => {
        noteLongWait();
        queued.delete(mark);
      };
    },
    /** @param epoch by default any epoch */
    isQueued: (epoch?: number): boolean =>
      [...queued].some((mark) => epoch === undefined || mark.epoch === epoch),
    /** Called by a run that has to share connections or batch calls with too many other streams. */
    noteContention(): void {
      contendedAtMs = clock.monotonicMs();
    },
    /** Whether the stream has recently waited for other work, and would be faster on another worker. */
    takesTurns(): boolean {
      noteLongWait();
      return clock.monotonicMs() - contendedAtMs < 2 * turnMs;
    },
  };
}
