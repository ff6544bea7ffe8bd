// Production's slow start (`docs/internals/facts.md` A.9). The window is the number of pushes that
// may be open at once; only its whole part counts.

export const firstWindow = 3;

/** Above this size the window grows linearly, and only while pushes succeed promptly. */
const linearFrom = 3_000;
const promptMs = 1_000;

/**
 * The new limit of concurrent pushes after an ack. Below `linearFrom`, each ack adds one. Above it,
 * the limit grows by one per that many acks, and a slow ack resets it to `linearFrom`.
 */
export function windowAfterAck(window: number, latencyMs: number): number {
  if (window < linearFrom) return window + 1;
  return latencyMs > promptMs ? linearFrom : window + 1 / Math.floor(window);
}

export const windowAfterNack = (window: number): number =>
  window > linearFrom ? linearFrom : Math.max(Math.floor(window / 2), 1);
