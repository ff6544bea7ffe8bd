import { fittingKey, hash } from '../core/message.ts';
import type { Recurrence } from '../core/ports.ts';
import { isActive, timesOf } from './decide.ts';
import type { DelayRecord } from './ledger.ts';

type Entry = Pick<DelayRecord, 'state' | 'recurrence' | 'dueAtMs'> | undefined;

/**
 * The id of an additional schedule with the same topic and key (**wire**). Every process derives
 * the same id, in any order of calls.
 */
export const derivedScheduleId = (defaultId: string, times: string): string =>
  fittingKey(`${defaultId}/${hash(times).slice(0, 16)}`);

const offsetMark = ' from ';

/**
 * Identifies the due times of a schedule. The start of an interval counts only on a full minute:
 * any other start was probably computed from the current time, and would add a schedule at each
 * restart.
 */
export function dueTimesOf(recurrence: Recurrence, startMs: number | undefined): string {
  const isFixed = 'everyMs' in recurrence && startMs !== undefined && startMs % 60_000 === 0;
  return `${timesOf(recurrence)}${isFixed ? `${offsetMark}${startMs % recurrence.everyMs}` : ''}`;
}

/**
 * Chooses the id of a schedule that has only a key.
 * @param times the requested recurrence
 * @param declared the recurrence that this connection last scheduled under the default id
 * @returns `replaces`: a different schedule ends. `isDuplicated`: workers that started together
 * have stored it under both ids
 */
export function decideScheduleId(
  times: string,
  declared: string | undefined,
  stored: { readonly default: Entry; readonly derived: Entry },
):
  | { readonly id: 'default'; readonly replaces: boolean }
  | { readonly id: 'derived'; readonly isDuplicated: boolean } {
  const isHeld = isActive(stored.default);
  const { recurrence, dueAtMs } = stored.default ?? {};
  const storedLike = (other: string) =>
    recurrence
      ? dueTimesOf(recurrence, other.includes(offsetMark) ? dueAtMs : undefined)
      : undefined;
  const storedTimes = storedLike(times);
  // A connection reuses the default id only if its own schedule has ended, and not if another
  // worker overwrote it. So whichever worker writes that id last has all its other schedules under
  // derived ids.
  const hasOwnEnded = !isHeld && (storedLike(declared ?? '') ?? declared) === declared;
  const isSecond = declared !== undefined && declared !== times && !hasOwnEnded;
  const isHeldBySingleMessage = isHeld && storedTimes === undefined;
  if (isSecond || isHeldBySingleMessage || isActive(stored.derived))
    return {
      id: 'derived',
      isDuplicated: isHeld && storedTimes === times && storedLike(declared ?? times) === times,
    };
  return { id: 'default', replaces: isHeld && storedTimes !== times };
}
