import type { Clock } from '../core/ports.ts';
import { limitAfterCommit, limitAfterConflict, noLimit } from './decide-contention.ts';

/** A slow transaction stops holding up others after this time. */
const longestTurnMs = 5_000;
/** The limit is forgotten when no transaction has been open for this long. */
const idleMs = 10_000;

/** An open transaction. */
export type Turn = { readonly sinceMs: number };
type Grant = (turn: Turn) => void;

/**
 * Limits the open transactions of a consumer while they conflict. Firestore aborts transactions
 * that read and then write one document at the same time, so fewer of them commit more.
 */
export function createTurns(clock: Clock) {
  const open = new Set<Turn>();
  /** Repeated transactions go first. */
  const [repeated, fresh] = [new Set<Grant>(), new Set<Grant>()];
  let state = noLimit;
  let endedAtMs = 0;
  let cancelTimer = () => {};

  const waiting = () => repeated.size + fresh.size;

  /** Opens a turn, whatever the limit. */
  const enter = (): Turn => {
    const turn = { sinceMs: clock.monotonicMs() };
    open.add(turn);
    return turn;
  };

  const grantWaiting = () => {
    cancelTimer();
    if (waiting() === 0) return;
    const nowMs = clock.monotonicMs();
    for (const turn of open) if (nowMs - turn.sinceMs >= longestTurnMs) open.delete(turn);
    for (const queue of [repeated, fresh])
      for (const grant of queue) {
        const [oldest] = open;
        if (oldest && open.size + 1 > state.limit) {
          cancelTimer = clock.after(oldest.sinceMs + longestTurnMs - nowMs, grantWaiting);
          return;
        }
        queue.delete(grant);
        grant(enter());
      }
  };

  return {
    enter,
    isLimited(): boolean {
      if (state !== noLimit && open.size === 0 && clock.monotonicMs() - endedAtMs >= idleMs)
        state = noLimit;
      return state !== noLimit;
    },
    /**
     * Calls `grant` once the limit allows it, synchronously if possible.
     * @returns a function that gives up waiting
     */
    acquire(grant: Grant, isRepeated: boolean): () => void {
      const queue = (isRepeated ? repeated : fresh).add(grant);
      grantWaiting();
      return () => {
        if (queue.delete(grant) && waiting() === 0) cancelTimer();
      };
    },
    end(turn: Turn, hasConflicted: boolean): void {
      open.delete(turn);
      if (state === noLimit && !hasConflicted) return;
      endedAtMs = clock.monotonicMs();
      state = hasConflicted
        ? limitAfterConflict(state, open.size + 1)
        : limitAfterCommit(state, open.size + 1 + waiting());
      grantWaiting();
    },
  };
}
