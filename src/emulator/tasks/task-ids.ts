import type { Journal } from '../core/journal.ts';

const kind = 'tasks serial';
const key = 'last';

/**
 * Generates task ids that look like the service's: large numbers, with consecutive ids far apart.
 * No id repeats within 2^64 tasks, even after a restart with a data folder.
 */
export function createTaskIds(journal: Journal) {
  let serial = new Map(journal.load<bigint>(kind)).get(key) ?? 0n;
  return {
    next(): string {
      serial += 1n;
      journal.put(kind, key, serial);
      return String(BigInt.asUintN(64, serial * 0x9e3779b97f4a7c15n));
    },
    reset(): void {
      serial = 0n;
      journal.delete(kind, key);
    },
  };
}
