type Sample = {
  readonly effects: number;
  /** Unacked messages. Google's emulator does not report them. */
  readonly backlog: number | undefined;
  readonly nowMs: number;
};

/**
 * Tells a slow demo from a stuck demo. During Pub/Sub's push back-off, the few messages that arrive
 * may all be duplicates or early, so a shrinking backlog is progress too.
 * @returns a function that takes a sample, and returns the time since the last progress
 */
export function trackProgress(expectedEffects: number): (sample: Sample) => number {
  let mostEffects = -1;
  let highestBacklog = 0;
  let largestDrop = 0;
  let progressAtMs = 0;
  return ({ effects, backlog = 0, nowMs }) => {
    // Effects that keep doubling, or a backlog that rises and falls, must not count for ever.
    const hasNewEffect = effects > mostEffects && mostEffects < expectedEffects;
    highestBacklog = hasNewEffect ? backlog : Math.max(highestBacklog, backlog);
    const drop = highestBacklog - backlog;
    if (hasNewEffect || drop > largestDrop) {
      mostEffects = effects;
      largestDrop = drop;
      progressAtMs = nowMs;
    }
    return nowMs - progressAtMs;
  };
}
