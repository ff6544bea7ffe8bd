import { textOf } from '../../shared/core/errors.ts';
import type { Context } from '../context/context.ts';

const everyMs = 60_000;

/**
 * Deletes expired rows within requests, for a function that has neither timers nor a schedule: one batch a minute, and one in each request while more
 * are left.
 * @returns to be awaited beside each request; it never rejects
 */
export function createRequestExpiry<Transaction>({
  store,
  system: { clock },
  log,
}: Pick<Context<Transaction>, 'store' | 'system' | 'log'>): () => Promise<void> {
  let nextAtMs = Number.NEGATIVE_INFINITY;
  return async () => {
    if (clock.monotonicMs() < nextAtMs) return;
    nextAtMs = clock.monotonicMs() + everyMs;
    try {
      if (await store.current()?.expire?.()) nextAtMs = Number.NEGATIVE_INFINITY;
    } catch (error) {
      log.warn({ reason: textOf(error) }, 'expired rows were not deleted');
    }
  };
}
