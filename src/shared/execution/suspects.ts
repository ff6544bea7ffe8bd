import type { Clock } from '../core/ports.ts';
import { nextSuspectAtMs } from './decide.ts';

/** A suspect that hangs stops holding up other suspects after this time. */
const longestTurnMs = 300_000;

export type SuspectTurn = { release(): void } | { readonly retryAfterMs: number };

/**
 * Lets the suspects of one process run one at a time. A suspect never waits for its turn in memory,
 * where it would occupy a concurrency slot. It is told when to come back instead.
 */
export function createSuspectTurns() {
  let current: { readonly owner: object; readonly sinceMs: number } | undefined;
  let lastTurnMs = 0;
  let lastDueAtMs = 0;

  /** An owner that has the turn gets it again. Only the release of its first call ends the turn. */
  return (owner: object, clock: Clock): SuspectTurn => {
    if (current?.owner === owner) return { release() {} };
    const sinceMs = clock.monotonicMs();
    // Protection: suspects run one at a time.
    if (current && sinceMs - current.sinceMs < longestTurnMs) {
      const nowMs = clock.nowMs();
      const turnMs = Math.max(lastTurnMs, sinceMs - current.sinceMs);
      lastDueAtMs = nextSuspectAtMs(lastDueAtMs, turnMs, nowMs);
      return { retryAfterMs: Math.ceil(lastDueAtMs - nowMs) };
    }
    current = { owner, sinceMs };
    return {
      release() {
        if (current?.owner !== owner) return;
        current = undefined;
        lastTurnMs = clock.monotonicMs() - sinceMs;
      },
    };
  };
}
