import { malformed, ToolkitError } from '../core/errors.ts';
import { shortName } from '../core/names.ts';
import type { DelayRecord } from './ledger.ts';

// The calls that would end or keep another message than their author meant.

export type KeyedEntry = Pick<DelayRecord, 'id' | 'key' | 'target' | 'state' | 'recurrence'>;

const maxNamedIds = 10;

export function listOfIds(entries: readonly Pick<KeyedEntry, 'id'>[]): string {
  const ids = entries.slice(0, maxNamedIds).map(({ id }) => JSON.stringify(id));
  return `${ids.join(', ')}${entries.length > maxNamedIds ? ' and more' : ''}`;
}

/** What to tell a caller whose id is unknown; `undefined` if no waiting message has it as its key. */
export const keyAsIdText = (waiting: readonly KeyedEntry[]): string | undefined =>
  waiting.length === 0
    ? undefined
    : `no delayed message has this id, but a message with this key is waiting; use its id: ${listOfIds(waiting)}`;

/**
 * @param waiting the waiting messages whose key is `id`, an id that no message has had
 * @throws MALFORMED_MESSAGE
 */
export function refuseKeyAsId(id: string, waiting: readonly KeyedEntry[]): void {
  const text = keyAsIdText(waiting);
  if (text) throw malformed(`${JSON.stringify(id)} was not cancelled: ${text}`);
}

/**
 * All topics of a database share their ids. A short name stands for that topic in any project.
 * @throws KEY_CONFLICT if the entry's message waits for another topic
 */
export function refuseOtherTopic(
  { id, state, recurrence, target }: Omit<KeyedEntry, 'key'>,
  next: Pick<DelayRecord, 'target'>,
): void {
  // A single message that is being released is still published.
  const isWaiting = state === 'pending' || (state === 'releasing' && recurrence !== null);
  const isSame =
    [target, shortName(target)].includes(next.target) || target === shortName(next.target);
  if (isWaiting && !isSame)
    throw new ToolkitError(
      'KEY_CONFLICT',
      `the id ${JSON.stringify(id)} belongs to a ${recurrence ? 'schedule' : 'delayed message'} for the topic ${target}; give each its own id, such as TOPIC/NAME, or cancel that one first`,
    );
}

/**
 * @param stored the waiting schedules that earlier calls without an id may have stored
 * @param suggested an id for a new schedule
 */
export const missingScheduleId = (stored: readonly KeyedEntry[], suggested: string) =>
  malformed(
    `a schedule needs an id, or each start of the program could add a copy; ${
      stored.length === 0
        ? `pass one, such as id: ${JSON.stringify(suggested)}`
        : stored.length === 1
          ? `this schedule is stored already, so pass its id: ${listOfIds(stored)}`
          : `this schedule may be stored already, so pass one of these ids, and cancel its copies: ${listOfIds(stored)}`
    }`,
  );
