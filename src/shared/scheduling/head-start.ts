import type { System } from '../core/ports.ts';
import { jittered } from '../core/time.ts';
import { isTakenElsewhere } from './decide.ts';

/** Half of this is enough for a query and a claim. */
const longestHeadStartMs = 1_000;

/**
 * Keeps a fleet from racing for each due record. A process that has seen another one take a record
 * gives the others a head start, until it wins a claim itself. Overdue records are open to all.
 */
export function createHeadStart(system: System) {
  const { clock } = system;
  let isGiven = false;
  let claimedAtMs = Number.NEGATIVE_INFINITY;
  let beforeMs: number | undefined;
  /** Each due time gets one head start, even if the clock is frozen. */
  let givenForMs: number | undefined;
  return {
    claimed(): void {
      isGiven = false;
      claimedAtMs = clock.nowMs();
    },
    reported(dueAtMs: number | undefined): void {
      isGiven ||= isTakenElsewhere({ beforeMs, dueAtMs, claimedAtMs, nowMs: clock.nowMs() });
      beforeMs = dueAtMs;
    },
    /** @returns how long to leave the earliest record to other processes; 0 to run it now */
    give(): number {
      if (!isGiven || beforeMs === undefined || beforeMs === givenForMs) return 0;
      givenForMs = beforeMs;
      const overdueMs = Math.max(clock.nowMs() - beforeMs, 0);
      return Math.max(jittered(system, longestHeadStartMs) - overdueMs, 0);
    },
  };
}
