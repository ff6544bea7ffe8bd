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

/** The initial limit of concurrent pushes, and its range. An ack adds one, and a nack halves it. */
const window = { start: 100, least: 50, most: 1_000 } as const;

const nacksBeforePause = 10;
const minPauseMs = 100;
const maxPauseMs = 60_000;

/**
 * The push pace outside production mode. It only stops a dead endpoint from causing a busy loop:
 * after ten consecutive nacks, pushes pause for 100 ms. Each nack after a pause doubles the pause,
 * up to a minute.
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
      // A retry policy already spaces out the retries. A nack during a pause belongs to an earlier
      // push, so it does not count.
      if (hasRetryPolicy() || isPaused()) return;
      nacks += 1;
      if (nacks < nacksBeforePause) return;
      pausedUntilMs =
        time.nowMs() + Math.min(minPauseMs * 2 ** (nacks - nacksBeforePause), maxPauseMs);
      cancelWake = time.at(pausedUntilMs, wake);
    },
    stop: () => cancelWake(),
  };
}
