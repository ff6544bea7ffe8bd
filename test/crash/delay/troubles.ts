import type { DelayLedger } from '../../../src/shared/delay/ledger.ts';
import type { Trouble } from './plan.ts';

const never = new Promise<never>(() => {});

/**
 * A ledger that is silent to one write: the first, or, for the end of a release, the one after its
 * claim.
 * @param lands resolves when the write is to be applied
 * @param landed told whether it was
 */
export function troubledLedger(
  ledger: DelayLedger,
  trouble: Trouble,
  lands: () => Promise<void>,
  landed: (isApplied: boolean) => void,
): DelayLedger {
  if (!trouble.startsWith('late')) return ledger;
  let puts = 0;
  return {
    ...ledger,
    async put(...args) {
      puts += 1;
      if (puts !== (trouble === 'late end' ? 2 : 1)) return ledger.put(...args);
      await lands();
      landed('version' in (await ledger.put(...args)));
      return never;
    },
  };
}
