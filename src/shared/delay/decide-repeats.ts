import { hash } from '../core/message.ts';
import type { Copies, DelayRecord, Instruction, Publication } from './ledger.ts';

// A publisher can repeat a message, its cancellation, or both. An entry remembers when the copies
// that have arrived were published, so that a repeat has the same effect in any order (protocol 5.3).

/** Forgetting an instruction can only spare a message. */
const maxRemembered = 8;

/**
 * Compares by server time, then by message id, which is a decimal number. A message published after
 * a call always has a later time.
 */
export function isLater(a: Publication, b: Publication): boolean {
  if (a.publishTimeMs !== b.publishTimeMs || b.messageId === '')
    return a.publishTimeMs > b.publishTimeMs;
  return a.messageId.length === b.messageId.length
    ? a.messageId > b.messageId
    : a.messageId.length > b.messageId.length;
}

/** The same for the copies of a message, and different for another key, due time or content. */
const idOf = ({ key, content = '' }: Instruction): string =>
  hash(JSON.stringify([key, content])).slice(0, 16);

/** Records in `seen` that the cancellation with this key has ended this message (**wire**). */
export const endedBy = (key: string, message: Instruction): string =>
  hash(JSON.stringify([key, message.key, message.content ?? '']));

/** Stands for the first copy of a cancellation, in an entry that lacks `copies`. */
const unknown: Publication = { publishTimeMs: 0, messageId: '' };

type Remembering = Pick<DelayRecord, 'copies' | 'seen'>;

const publicationOf = ({ publishTimeMs, messageId }: Publication): Publication => ({
  publishTimeMs,
  messageId,
});

/** The id of the latest call that has rescheduled a published message (**wire**). It is never forgotten. */
const rescheduling = 'reschedule';

const remembered = ({ copies = [] }: Remembering, one: Copies): readonly Copies[] =>
  [...copies.filter(({ id }) => id !== one.id), one].filter(
    ({ id }, index, all) => id === rescheduling || index >= all.length - maxRemembered,
  );

const find = ({ copies }: Remembering, id: string) => copies?.find((one) => one.id === id);

/** @returns `undefined` if the entry already knows a copy of the message that is no later */
export function withMessageCopy(record: Remembering, message: Instruction) {
  const id = idOf(message);
  const known = find(record, id);
  if (message.messageId === '' || (known && !isLater(known.first, message))) return undefined;
  return { copies: remembered(record, { id, first: publicationOf(message) }) };
}

/** A new due time makes a message a replacement. @param instr the message, at the time of the call */
export const withRescheduling = (record: Remembering, instr: Instruction) =>
  instr.messageId === ''
    ? undefined
    : { copies: remembered(record, { id: rescheduling, first: publicationOf(instr) }) };

/** Whether a cancellation with this key has arrived before. */
export const isRepeat = (record: Remembering, { key }: Instruction): boolean =>
  record.seen.includes(key) || find(record, key) !== undefined;

/** @returns `undefined` if the copy is neither the first nor the latest that the entry knows */
export function withCancellationCopy(record: Remembering, cancellation: Instruction) {
  const copy = publicationOf(cancellation);
  const before = record.seen.includes(cancellation.key) ? { first: unknown, last: unknown } : {};
  const { first, last }: Partial<Copies> = find(record, cancellation.key) ?? before;
  const next = {
    first: first && !isLater(first, copy) ? first : copy,
    last: last && !isLater(copy, last) ? last : copy,
  };
  if (next.first === first && next.last === last) return undefined;
  return { copies: remembered(record, { id: cancellation.key, ...next }) };
}

/**
 * Whether a cancellation has been repeated together with the entry's message: the first copy of the
 * cancellation follows the first copy of the message, and its latest copy follows the entry's copy.
 */
export function isEndedByRepeat(record: DelayRecord): boolean {
  const { instr, seen, copies = [] } = record;
  if (find(record, rescheduling)?.first.publishTimeMs === instr.publishTimeMs) return false;
  const firstOfMessage = find(record, idOf(instr))?.first ?? instr;
  const followsMessage = ({ id, first }: Copies) =>
    // Protection: a repeated cancellation spares a replacement.
    first.publishTimeMs === 0 ? seen.includes(endedBy(id, instr)) : isLater(first, firstOfMessage);
  return copies.some((one) => one.last && isLater(one.last, instr) && followsMessage(one));
}
