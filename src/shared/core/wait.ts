/**
 * A retry delay (**wire**). The message must not run until `forMs` after the write that records it,
 * nor before `untilMs`. Unused fields are 0.
 */
export type Wait = { readonly forMs: number; readonly untilMs: number };

/** 366 days. */
export const longestWaitMs = 31_622_400_000;

export const waitFor = (forMs: number): Wait => ({ forMs: Math.ceil(forMs), untilMs: 0 });

/** When a wait that begins at `fromMs` is over. */
export const endOfWait = ({ forMs, untilMs }: Wait, fromMs: number): number =>
  Math.max(fromMs + forMs, untilMs);

/** The rest of a stored wait, by the store's clock; 0 or less once it is over. */
export const restOfWait = (
  wait: Wait,
  { writtenAtMs, nowMs }: { readonly writtenAtMs: number; readonly nowMs: number },
): number => endOfWait(wait, writtenAtMs) - nowMs;
