import { fittingKey, hash } from '../core/message.ts';
import { timesOf } from './decide.ts';
import type { DelayRecord } from './ledger.ts';

type Entry = Pick<DelayRecord, 'state' | 'recurrence'> | undefined;

/** The id of an additional schedule with the same topic and key (**wire**). Every process derives the same id, in any order of calls. */
export const derivedScheduleId = (defaultId: string, times: string): string => fittingKey(`${defaultId}/${hash(times).slice(0, 16)}`);

const isActive = (entry: Entry): boolean => entry?.state === 'pending' || entry?.state === 'releasing';

/**
 * Chooses the id of a schedule that has only a key.
 * @param times the requested recurrence
 * @param declared the recurrence that this connection last scheduled under the default id
 * @returns `replaces`: a different schedule ends. `isDuplicated`: workers that started together have stored it under both ids
 */
export function decideScheduleId(
  times: string,
  declared: string | undefined,
  stored: { readonly default: Entry; readonly derived: Entry },
): { readonly id: 'default'; readonly replaces: boolean } | { readonly id: 'derived'; readonly isDuplicated: boolean } {
  const isHeld = isActive(stored.default);
  const storedTimes = stored.default?.recurrence ? timesOf(stored.default.recurrence) : undefined;
  // A connection reuses the default id only if its own schedule has ended, and not if another worker overwrote it. So whichever worker
  // writes that id last has all its other schedules under derived ids.
  const hasOwnEnded = !isHeld && (storedTimes ?? declared) === declared;
  const isSecond = declared !== undefined && declared !== times && !hasOwnEnded;
  const isHeldBySingleMessage = isHeld && storedTimes === undefined;
  if (isSecond || isHeldBySingleMessage || isActive(stored.derived))
    return { id: 'derived', isDuplicated: isHeld && storedTimes === times };
  return { id: 'default', replaces: isHeld && storedTimes !== times };
}
