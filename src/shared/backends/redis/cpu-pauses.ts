import type { Clock } from '../../core/ports.ts';

const beatMs = 1_000;

/** Notices when this process gets no CPU, as between two requests on Cloud Run. */
export function watchCpuPauses(clock: Clock, leastMs: number) {
  let beatAtMs = clock.monotonicMs();
  let wokeAtMs = Number.NEGATIVE_INFINITY;
  const detectPause = () => {
    const nowMs = clock.monotonicMs();
    if (nowMs - beatAtMs >= leastMs) wokeAtMs = nowMs;
    beatAtMs = nowMs;
  };
  const beat = () => {
    detectPause();
    cancel = clock.after(beatMs, beat);
  };
  let cancel = clock.after(beatMs, beat);
  return {
    /** Whether the process has just resumed after a freeze of at least `leastMs`. */
    hasJustEnded(): boolean {
      detectPause();
      return beatAtMs - wokeAtMs <= beatMs;
    },
    stop: () => cancel(),
  };
}
