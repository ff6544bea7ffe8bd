import { ToolkitError } from './errors.ts';
import type { Clock } from './ports.ts';

/**
 * Limits the store's share of a transaction, before and after `work`, and not the time that `work` takes. `work` does not begin once the time is over.
 * While the store is busy with other handlers, the time before `work` starts anew.
 * @throws STORE_UNAVAILABLE, and then the commit may have been applied
 */
export function timedTransaction<Given extends readonly unknown[], Writes, Outcome>(
  clock: Clock,
  timeoutMs: number,
  transact: (work: (...given: Given) => Promise<Writes | undefined>) => Promise<Outcome>,
  work: (...given: Given) => Promise<Writes | undefined>,
  store?: { isBusy?(): boolean },
): Promise<Outcome> {
  return new Promise((resolve, reject) => {
    let isOver = false;
    let hasBegun = false;
    const watch = (): (() => void) =>
      clock.after(timeoutMs, () => {
        if (!hasBegun && store?.isBusy?.()) {
          cancel = watch();
          return;
        }
        isOver = true;
        reject(new ToolkitError('STORE_UNAVAILABLE', `the transaction gave no answer within ${timeoutMs} ms`));
      });
    let cancel = watch();
    const inTime = async (...given: Given) => {
      if (isOver) return undefined;
      hasBegun = true;
      cancel();
      try {
        return await work(...given);
      } finally {
        cancel = watch();
      }
    };
    transact(inTime)
      .finally(() => cancel())
      .then(resolve, reject);
  });
}
