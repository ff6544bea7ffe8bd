import type { Clock } from '../../core/ports.ts';
import type { SlotSharing } from '../../core/slot-sharing.ts';
import { pause } from '../../core/time.ts';
import type { Scope } from './due-source.ts';
import type { Helped } from './duty.ts';

type HelpParts = {
  readonly scope: Scope;
  readonly clock: Clock;
  readonly pageSize: number;
  due(limit: number): Promise<readonly string[]>;
  /** Runs a record in a slot that is held already. Resolves after the claim. */
  begin(id: string, inPlace: Scope['inPlace']): Promise<{ isWon: boolean; isChanged: boolean }>;
};

type HeldSlot = { readonly sharing: SlotSharing | undefined; release(): void };

/**
 * The pass of a process that helps an owner. It takes the free slots first, and then reads only as
 * many ids. A claim takes a record out of the query, so the next process reads other ids.
 */
export function createHelpingPass({ scope, clock, pageSize, due, begin }: HelpParts) {
  /** Requests for a slot cannot be withdrawn, so the next pass uses those that are left. */
  let requests = 0;
  let onSlot: ((slot: HeldSlot) => void) | undefined;
  /** Records that cannot be claimed must not hide the records after them. */
  let skipped = new Set<string>();
  let passing: Promise<Helped> | undefined;

  const hold = (sharing?: SlotSharing) =>
    new Promise<void>((release) => {
      requests -= 1;
      if (onSlot) onSlot({ sharing, release });
      else release();
    });

  /** Waits for at least one slot. */
  const takeFreeSlots = async () => {
    const slots: HeldSlot[] = [];
    await new Promise<unknown>((resolve) => {
      onSlot = (slot) => resolve(slots.push(slot));
      for (let missing = pageSize - requests; missing > 0; missing--) {
        requests += 1;
        void scope.inPlace(hold);
      }
    });
    await pause(clock, 0);
    onSlot = undefined;
    return slots;
  };

  const pass = async (): Promise<Helped> => {
    const slots = await takeFreeSlots();
    const claims = [];
    try {
      const page = await due(Math.min(slots.length + skipped.size, pageSize));
      const ids = page.filter((id) => !skipped.has(id)).slice(0, slots.length);
      skipped = new Set(ids.length > 0 ? page.filter((id) => skipped.has(id)) : []);
      for (const id of ids) {
        const { sharing, release } = slots.pop() ?? {};
        const claim = begin(id, async (work) => void (await work(sharing).finally(release)));
        claims.push(claim.then((result) => ({ id, ...result })));
      }
    } finally {
      for (const { release } of slots) release();
    }
    const results = await Promise.all(claims);
    for (const { id, isChanged } of results) if (!isChanged) skipped.add(id);
    const won = results.filter(({ isWon }) => isWon).length;
    return { won, lost: results.length - won, isChanged: results.some((one) => one.isChanged) };
  };

  return () => (passing ??= pass().finally(() => (passing = undefined)));
}
