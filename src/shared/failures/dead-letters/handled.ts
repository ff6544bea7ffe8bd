import type { Message } from '../../core/message.ts';
import { isReadable, settledPut } from '../../core/records.ts';
import { forEachConcurrently } from '../../core/time.ts';
import { asOriginal } from './copies.ts';
import { closed } from './decide.ts';
import { isHandledMeanwhile } from './decide-handled.ts';
import { readCurrentKey, readLaterRuns } from './later-runs.ts';
import { loadMessage } from './messages.ts';
import type { DeadLetterParts } from './parts.ts';
import { selected } from './selecting.ts';
import type { DeadLetterRecord, ListedDeadLetter, RetryOwner } from './store.ts';

// Finds and closes the dead letters whose messages have been handled without a retry. Every function
// throws STORE_UNAVAILABLE.

const closedAtOnce = 20;

/** The open dead letters of a key. They differ in their content or subscription, so there are few. */
export const openLettersOf = ({ store }: DeadLetterParts, consumer: string, key: string) =>
  store.page({ state: 'dead', consumer, key }, 20);

/** Whether the message of an open dead letter has been handled, so that a retry would run nothing. */
export async function hasHandledMessage(
  parts: DeadLetterParts,
  record: DeadLetterRecord,
): Promise<boolean> {
  if (record.consumer === '' || !record.message) return false;
  const { message } = await loadMessage(parts.payloads, record.message);
  return isHandledMeanwhile(await readLaterRuns(parts, record, asOriginal(record, message)));
}

/** The dead letter is read before the runs, so a later failure makes the write fail. A command's lease does not matter, because that command only publishes a duplicate. */
async function closeIfHandled(parts: DeadLetterParts, letter: ListedDeadLetter): Promise<void> {
  const { id, record, version } = letter;
  if (!isReadable(record) || !(await hasHandledMessage(parts, record))) return;
  const write = {
    ...closed(record, 'handled'),
    rev: record.rev + 1,
    opId: parts.system.randomId(),
  };
  const put = await settledPut(parts, id, write, version, write.keepMs);
  if (put.kind === 'applied')
    parts.log.info(
      { id, consumer: record.consumer, key: record.key },
      'dead letter closed, because its message has been handled',
    );
}

/** Closes the dead letters of a message that has just been handled, including imported copies. */
export async function closeDeadLettersOf(
  parts: DeadLetterParts,
  consumer: string,
  message: Message,
): Promise<void> {
  const key = await readCurrentKey(parts, consumer, message);
  // Protection: the dead letter of a handled message is closed.
  for (const letter of await openLettersOf(parts, consumer, key))
    await closeIfHandled(parts, letter);
}

/** Checks each open dead letter of a subscription whose message was published from a time on. */
export function closeHandledDeadLetters(
  parts: DeadLetterParts,
  owner: RetryOwner,
  fromMs: number,
): Promise<unknown> {
  const open = selected(parts, { id: undefined, query: { state: 'dead', ...owner } });
  return forEachConcurrently(closedAtOnce, open, async (letter) => {
    if ((letter.record.message?.publishTimeMs ?? 0) >= fromMs) await closeIfHandled(parts, letter);
  });
}
