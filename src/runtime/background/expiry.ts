import type { DueSource } from '../../shared/execution/scheduling/due-source.ts';
import { startDueWork } from '../../shared/execution/scheduling/timer-driver.ts';
import type { RuntimeContext } from '../context/context.ts';

export const expireEveryMs = 60_000;

/** Deletes expired rows, in a database that does not do so itself. */
export function expirySource(
  { store, system: { clock }, log }: Pick<RuntimeContext, 'store' | 'system' | 'log'>,
  batchesInPass: number,
): DueSource {
  const pass = async () => (await store.current()?.expire?.()) ?? false;
  return {
    async runDue() {
      let done = 0;
      while (done < batchesInPass && (await pass())) done += 1;
      return { done, failed: 0, more: done === batchesInPass };
    },
    start: () =>
      store.current()?.expire &&
      startDueWork({ name: 'the expiry', pass, pollMs: () => expireEveryMs, clock, log }),
  };
}
