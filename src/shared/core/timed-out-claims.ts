import { exponentialBackOff } from './back-off.ts';
import { BoundedCache } from './bounded-cache.ts';
import { textOf } from './errors.ts';
import type { Leased } from './lease.ts';
import type { Log, Version } from './ports.ts';
import { type StoreParts, settledGet, settledPut, versionOrAbsent } from './records.ts';
import { jittered, pause } from './time.ts';

type TimedOutClaim = { readonly claims: Map<string, Version | 'absent'>; untilMs: number };

const firstPauseMs = 500;
const longestPauseMs = 10_000;
/** Failed checks are retried until the store has been unavailable for this long. */
const longestOutageMs = 120_000;
/**
 * The most keys to remember after the search for their claims has ended, so that a redelivery still
 * recognises those claims.
 */
const maxKeys = 10_000;

/**
 * Releases the claim in a record, or returns `undefined` if it has none. The write uses a new id,
 * because a late renewal may still be applied with the same revision.
 */
export type FreeClaim<R> = (
  record: R,
  writeId: string,
) => { readonly record: R; readonly keepMs: number | 'forever' } | undefined;

/**
 * Tracks claims whose delivery was nacked because the store timed out. The write may still be
 * applied later and lock the key for a run that never starts. Such keys are released as soon as
 * they are seen; otherwise the run would appear to have crashed.
 */
export function createTimedOutClaims<R extends Leased>(
  parts: StoreParts<R>,
  log: Log,
  free: FreeClaim<R>,
) {
  const { clock } = parts.system;
  const timedOut = new BoundedCache<string, TimedOutClaim>(maxKeys);

  /** Returns false once no further check is needed. */
  const checkClaims = async (key: string, { claims }: TimedOutClaim): Promise<boolean> => {
    const current = await settledGet(parts, key);
    const version = versionOrAbsent(current);
    const freed =
      current && claims.has(current.record.runId)
        ? free(current.record, parts.system.randomId())
        : undefined;
    if (!freed) return [...claims.values()].includes(version);
    return (await settledPut(parts, key, freed.record, version, freed.keepMs)).kind !== 'applied';
  };

  const watch = async (key: string, given: TimedOutClaim): Promise<void> => {
    const latestMs = given.untilMs + longestOutageMs;
    for (let waits = 0; clock.monotonicMs() < given.untilMs; waits++) {
      const pauseMs = exponentialBackOff(waits, firstPauseMs, longestPauseMs);
      // Check once more at the deadline, because the claim may have been applied just before it.
      await pause(
        clock,
        Math.min(jittered(parts.system, pauseMs), given.untilMs - clock.monotonicMs()),
      );
      try {
        if (!(await checkClaims(key, given))) return void timedOut.delete(key);
      } catch (error) {
        given.untilMs = Math.max(given.untilMs, Math.min(clock.monotonicMs() + pauseMs, latestMs));
        log.debug(
          { key, reason: textOf(error) },
          'could not check whether a timed-out claim was applied',
        );
      }
    }
  };

  return {
    /**
     * Records that this claim's run will not start, so the key must be released if the claim is
     * applied.
     */
    releaseIfApplied(
      key: string,
      { runId, leaseMs }: Pick<Leased, 'runId' | 'leaseMs'>,
      expected: Version | 'absent',
    ): void {
      const nowMs = clock.monotonicMs();
      const known = timedOut.get(key);
      const isWatched = known !== undefined && nowMs < known.untilMs;
      const given: TimedOutClaim = isWatched
        ? known
        : { claims: new Map(known?.claims), untilMs: 0 };
      given.claims.set(runId, expected);
      given.untilMs = nowMs + leaseMs;
      if (isWatched) return;
      timedOut.set(key, given);
      void watch(key, given);
    },
    has: (key: string, runId: string): boolean => timedOut.get(key)?.claims.has(runId) ?? false,
  };
}
