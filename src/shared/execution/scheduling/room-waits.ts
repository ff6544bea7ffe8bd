import type { SlotSharing } from '../../core/slot-sharing.ts';
import type { BodyHold, MessageNeeds } from '../body-memory.ts';
import { pageSize } from './decide-page.ts';
import type { DueRecords } from './due-page.ts';

type WithSlot = { readonly scope: { readonly slotSharing?: SlotSharing | undefined } };

type Records<Run, Claimed> = Pick<DueRecords, 'due'> & {
  claim(id: string, run: Run & { hasRoomFor(needs: MessageNeeds): boolean }): Promise<Claimed>;
};

/**
 * Lets due records wait for the memory that their bodies need, and for the retries' share of the
 * slots. They wait unclaimed, so they use no attempt and another process may run them. Passes look
 * past a page of them, for records that can run.
 */
export function createRoomWaits<Run extends WithSlot, Claimed>(records: Records<Run, Claimed>) {
  const skipped = new Set<string>();

  /** @returns the wait for what is missing, which resolves to false if the caller must end */
  const waitFor = (
    needs: MessageNeeds,
    slot: SlotSharing | undefined,
    hold: BodyHold | undefined,
  ): (() => Promise<boolean>) | undefined => {
    if (needs.isRetry && slot?.tryRetry() === false) {
      hold?.release();
      return slot.waitToRetry;
    }
    return hold?.tryTake(needs) === false ? () => hold.take(needs, slot) : undefined;
  };

  return {
    /**
     * @param onSkipped called if the record waits, and `due` leaves it out meanwhile
     * @returns `undefined` if it got no room, and the caller must end
     */
    async claim(
      id: string,
      run: Run,
      hold: BodyHold | undefined,
      onSkipped: () => void,
    ): Promise<Claimed | undefined> {
      try {
        for (;;) {
          let wait: ReturnType<typeof waitFor>;
          const hasRoomFor = (needs: MessageNeeds) => {
            wait = waitFor(needs, run.scope.slotSharing, hold);
            return wait === undefined;
          };
          const claimed = await records.claim(id, { ...run, hasRoomFor });
          if (!wait) return claimed;
          if (skipped.size < pageSize) {
            skipped.add(id);
            onSkipped();
          }
          if (!(await wait())) return undefined;
        }
      } finally {
        skipped.delete(id);
      }
    },
    isAnyWaiting: (): boolean => skipped.size > 0,
    due: (limit: number, fromMs?: number): Promise<readonly string[]> =>
      skipped.size === 0
        ? records.due(limit, fromMs)
        : records
            .due(limit + skipped.size, fromMs)
            .then((ids) => ids.filter((id) => !skipped.has(id)).slice(0, limit)),
  };
}
