import type { Time } from '../core/time.ts';
import { afterAck, afterNack, afterPush, noBackoff, pauseMs, resumesAtMs } from './push-backoff.ts';
import type { PushPace } from './push-pace.ts';
import { firstWindow, windowAfterAck, windowAfterNack } from './push-window.ts';

/** Applies production's slow start and push back-off to one subscription. */
export function productionPace(time: Time, wake: () => void): PushPace {
  let window = firstWindow;
  let backoff = noBackoff;
  let cancelWake = () => {};
  const failed = () => {
    window = windowAfterNack(window);
    backoff = afterNack(backoff, time.nowMs());
  };
  return {
    room(underWay) {
      const free = Math.floor(window) - underWay;
      cancelWake();
      if (pauseMs(backoff) === 0) return free;
      if (time.nowMs() >= resumesAtMs(backoff)) return Math.min(free, 1);
      cancelWake = time.at(resumesAtMs(backoff), wake);
      return 0;
    },
    pushed() {
      backoff = afterPush(backoff, time.nowMs());
    },
    acked(latencyMs) {
      window = windowAfterAck(window, latencyMs);
      backoff = afterAck(backoff);
    },
    nacked(isLate) {
      if (!isLate) failed();
    },
    expired: failed,
    stop: () => cancelWake(),
  };
}
