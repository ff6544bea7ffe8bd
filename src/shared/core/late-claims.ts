import { textOf } from './errors.ts';
import type { Leased } from './lease.ts';
import type { Log, Version } from './ports.ts';
import { type StoreParts, settledGet, settledPut } from './records.ts';
import { jittered, pause } from './time.ts';

type Forsaken = { readonly claims: Map<string, Version | 'absent'>; untilMs: number };

const firstPauseMs = 500;
const longestPauseMs = 10_000;
/** A look that fails is not the last one, unless the store stays away for so long. */
const longestOutageMs = 120_000;
/** Keys that are remembered after the search for their claims has ended, so that a redelivery still knows them. */
const mostKeys = 10_000;

/** Makes of a record that holds its key one that does not, under a new id: a renewal of the claim may still land with its revision. `undefined` for one that holds none. */
export type FreeClaim<R> = (record: R, writeId: string) => { readonly record: R; readonly keepMs: number | 'forever' } | undefined;

/**
 * Claims whose delivery was given back because the store did not answer. The write may still land, and then the key is held for a run that never begins.
 * This frees such keys as soon as it sees them; the message would else pass for one whose run died.
 */
export function createLateClaims<R extends Leased>(parts: StoreParts<R>, log: Log, free: FreeClaim<R>) {
  const { clock } = parts.system;
  const forsaken = new Map<string, Forsaken>();

  /** False: there is nothing more to look for. */
  const look = async (key: string, { claims }: Forsaken): Promise<boolean> => {
    const current = await settledGet(parts, key);
    const version = current?.version ?? 'absent';
    const freed = current && claims.has(current.record.runId) ? free(current.record, parts.system.randomId()) : undefined;
    if (!freed) return [...claims.values()].includes(version);
    return (await settledPut(parts, key, freed.record, version, freed.keepMs)).kind !== 'applied';
  };

  const watch = async (key: string, given: Forsaken): Promise<void> => {
    const latestMs = given.untilMs + longestOutageMs;
    for (let pauseMs = firstPauseMs; clock.monotonicMs() < given.untilMs; pauseMs = Math.min(pauseMs * 2, longestPauseMs)) {
      // The last look is at the end: the claim may have landed just before.
      await pause(clock, Math.min(jittered(parts.system, pauseMs), given.untilMs - clock.monotonicMs()));
      try {
        if (!(await look(key, given))) return void forsaken.delete(key);
      } catch (error) {
        given.untilMs = Math.max(given.untilMs, Math.min(clock.monotonicMs() + pauseMs, latestMs));
        log.debug({ key, reason: textOf(error) }, 'not known yet whether a claim has landed');
      }
    }
  };

  return {
    /** The run of this claim will not begin: the key is to be freed if the claim lands. */
    forsake(key: string, { runId, leaseMs }: Pick<Leased, 'runId' | 'leaseMs'>, expected: Version | 'absent'): void {
      const nowMs = clock.monotonicMs();
      const known = forsaken.get(key);
      const isWatched = known !== undefined && nowMs < known.untilMs;
      const given: Forsaken = isWatched ? known : { claims: new Map(known?.claims), untilMs: 0 };
      given.claims.set(runId, expected);
      given.untilMs = nowMs + leaseMs;
      if (isWatched) return;
      forsaken.delete(key);
      forsaken.set(key, given);
      const [oldest] = forsaken.keys();
      if (forsaken.size > mostKeys && oldest !== undefined) forsaken.delete(oldest);
      void watch(key, given);
    },
    has: (key: string, runId: string): boolean => forsaken.get(key)?.claims.has(runId) ?? false,
  };
}
