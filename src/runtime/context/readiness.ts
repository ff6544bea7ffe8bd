import { textOf } from '../../shared/core/errors.ts';
import type { Clock, Log } from '../../shared/core/ports.ts';
import { withTimeout } from '../../shared/core/time.ts';
import type { Settings } from '../config/settings.ts';

/** Health checks wait for a second or two, and come from every machine that watches the service. */
const timeoutMs = 2_000;
const cacheMs = 5_000;

/**
 * Reports whether the stores respond. They are probed at most once every 5 s, and a caller waits at
 * most 2 s. Failure details are only logged.
 */
export function createReadiness(
  probes: readonly (() => Promise<unknown>)[],
  clock: Clock,
  log: Log,
): () => Promise<boolean> {
  const check = async () => {
    try {
      await withTimeout(clock, timeoutMs, 'a store', Promise.all(probes.map((ask) => ask())));
      return true;
    } catch (error) {
      log.warn({ reason: textOf(error) }, 'not ready');
      return false;
    }
  };
  let last = { answer: Promise.resolve(true), atMs: Number.NEGATIVE_INFINITY };
  return () => {
    const atMs = clock.monotonicMs();
    if (atMs - last.atMs >= cacheMs) last = { answer: check(), atMs };
    return last.answer;
  };
}

/** Limits a startup check to PROBE_TIMEOUT_MS. @throws STORE_UNAVAILABLE */
export const probe = <T>(settings: Settings, clock: Clock, what: string, work: Promise<T>) =>
  withTimeout(clock, Number(settings.PROBE_TIMEOUT_MS), what, work);
