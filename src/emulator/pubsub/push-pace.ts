import type { Time } from '../core/time.ts';

/** Decides how many messages a subscription pushes, and when. */
export type PushPace = {
  /** How many more pushes may start now. */
  room(underWay: number): number;
  pushed?(): void;
  acked(latencyMs: number): void;
  /** @param isLate the delivery had already ended, for example at its ack deadline */
  nacked(isLate: boolean): void;
  /** An ack deadline has passed. Called before the message can be pushed again. */
  expired?(): void;
  stop(): void;
};

/** How many pushes are under way at once: one more with each ack, half with each nack. */
const window = { start: 100, least: 50, most: 1_000 } as const;

const nacksBefore = 10;
const leastPauseMs = 100;
const mostPauseMs = 60_000;

/**
 * The pace outside production mode. It only keeps a dead endpoint from occupying both sides: after
 * ten nacks in a row it pauses for 100 ms, and twice as long after each nack that follows a pause,
 * a minute at most.
 */
export function lenientPace(time: Time, wake: () => void, hasRetryPolicy: () => boolean): PushPace {
  let size: number = window.start;
  let nacks = 0;
  let pausedUntilMs = 0;
  let cancelWake = () => {};
  const isPaused = () => time.nowMs() < pausedUntilMs;
  return {
    room: (underWay) => (isPaused() ? 0 : size - underWay),
    acked() {
      nacks = 0;
      size = Math.min(size + 1, window.most);
    },
    nacked() {
      size = Math.max(Math.floor(size / 2), window.least);
      // A retry policy spaces them by itself. What was under way when the pause began says nothing
      // new.
      if (hasRetryPolicy() || isPaused()) return;
      nacks += 1;
      if (nacks < nacksBefore) return;
      pausedUntilMs =
        time.nowMs() + Math.min(leastPauseMs * 2 ** (nacks - nacksBefore), mostPauseMs);
      cancelWake = time.at(pausedUntilMs, wake);
    },
    stop: () => cancelWake(),
  };
}
