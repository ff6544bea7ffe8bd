import type { SlotSharing } from '../../core/delivery.ts';
import type { BodyHold } from '../body-memory.ts';
import { pageSize } from './decide-page.ts';
import type { DueRecords } from './due-page.ts';

type WithSlot = { readonly scope: { readonly slotSharing?: SlotSharing } };

type Records<Run, Claimed> = Pick<DueRecords, 'due'> & {
  claim(id: string, run: Run & { hasRoomFor(bodyBytes: number): boolean }): Promise<Claimed>;
};

/**
 * Lets due records wait for the memory that their bodies need. They wait unclaimed, so they use no
 * attempt and another process may run them. Passes look past a page of them, for smaller records.
 */
export function createRoomWaits<Run extends WithSlot, Claimed>(records: Records<Run, Claimed>) {
  const skipped = new Set<string>();

  const claimWithin = async (id: string, run: Run, hold: BodyHold, onSkipped: () => void) => {
    try {
      for (;;) {
        let neededBytes = 0;
        const hasRoomFor = (bytes: number) => {
          neededBytes = hold.tryTake(bytes) ? 0 : bytes;
          return neededBytes === 0;
        };
        const claimed = await records.claim(id, { ...run, hasRoomFor });
        if (neededBytes === 0) return claimed;
        if (skipped.size < pageSize) {
          skipped.add(id);
          onSkipped();
        }
        if (!(await hold.take(neededBytes, run.scope.slotSharing))) return undefined;
      }
    } finally {
      skipped.delete(id);
    }
  };

  return {
    /**
     * @param onSkipped called if the record waits, and `due` leaves it out meanwhile
     * @returns `undefined` if it got no room, and the caller must end
     */
    claim: (
      id: string,
      run: Run,
      hold: BodyHold | undefined,
      onSkipped: () => void,
    ): Promise<Claimed | undefined> =>
      hold
        ? claimWithin(id, run, hold, onSkipped)
        : records.claim(id, { ...run, hasRoomFor: () => true }),
    due: (limit: number, fromMs?: number): Promise<readonly string[]> =>
      skipped.size === 0
        ? records.due(limit, fromMs)
        : records
            .due(limit + skipped.size, fromMs)
            .then((ids) => ids.filter((id) => !skipped.has(id)).slice(0, limit)),
  };
}
