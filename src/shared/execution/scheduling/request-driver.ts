import { logFailure } from '../../core/log-failure.ts';
import type { Clock, Log } from '../../core/ports.ts';
import type { DueResult, DueSource, FanOut } from './due-source.ts';

export type Pass = readonly (DueResult & { readonly counts: DueSource['counts'] })[];

/** Like `Promise.all`, but a failure does not end the request before the other parts have ended. */
export async function allEnded<T>(parts: readonly (T | Promise<T>)[]): Promise<T[]> {
  // Protection: a pass waits for all of its parts.
  await Promise.allSettled(parts);
  return Promise.all(parts);
}

export const runSources = (sources: readonly DueSource[], fanOut?: FanOut): Promise<Pass> =>
  allEnded(sources.map(async ({ counts, runDue }) => ({ ...(await runDue(fanOut)), counts })));

/** @returns whether due work is left */
export const settleSources = async (sources: readonly DueSource[]): Promise<boolean> =>
  (await allEnded<unknown>(sources.map((source) => source.settle?.() ?? source.runDue()))).includes(
    true,
  );

/**
 * For a process without timers or ticks.
 * @returns a function for each request to await, which runs a pass if one is due
 */
export function duringRequests(
  source: DueSource,
  everyMs: number,
  clock: Clock,
  log: Log,
): () => Promise<void> {
  let nextAtMs = Number.NEGATIVE_INFINITY;
  return async () => {
    if (clock.monotonicMs() < nextAtMs) return;
    nextAtMs = clock.monotonicMs() + everyMs;
    const result = await source.runDue().catch(logFailure(log, 'warn', 'background pass failed'));
    if (result?.more) nextAtMs = Number.NEGATIVE_INFINITY;
  };
}
