import { type CoordinationStore, coordinationIds } from '../../shared/core/coordination.ts';
import { tryParseJson } from '../../shared/core/json.ts';
import { attribute, instantMsOf, type Message } from '../../shared/core/message.ts';
import { settledPut } from '../../shared/core/records.ts';
import { validWorkOf } from '../../shared/dedup/identity.ts';
import { dedupIdOf } from '../../shared/dedup/run.ts';
import { asOriginal } from '../../shared/failures/dead-letters/copies.ts';
import { deadLetterIdOf, reasonsOfHandlers } from '../../shared/failures/dead-letters/decide.ts';
import { openLettersOf } from '../../shared/failures/dead-letters/handled.ts';
import { readOwnRun, readRun } from '../../shared/failures/dead-letters/later-runs.ts';
import { loadMessage } from '../../shared/failures/dead-letters/messages.ts';
import type { DeadLetterParts } from '../../shared/failures/dead-letters/parts.ts';
import type {
  DeadLetterRecord,
  ListedDeadLetter,
  StoredMessage,
} from '../../shared/failures/dead-letters/store.ts';
import { deadLetterPolicyAttributes } from '../../shared/failures/redrive/parse.ts';
import { resendMarkIdOf } from '../../shared/failures/removed/decide.ts';
import { announceMarks, writeMark } from '../../shared/failures/removed/marks.ts';
import { mayCountForOthers, removedByDiscard, withAttemptsReset } from './decide-discard.ts';

export type MarkDiscarded = (letter: ListedDeadLetter) => Promise<void>;

/** An imported dead letter as its subscription has it. The origin time may precede the publish. */
export async function loadOriginal(
  { payloads }: DeadLetterParts,
  record: DeadLetterRecord,
  stored: StoredMessage,
) {
  const { message } = await loadMessage(payloads, stored);
  const publishTimeMs = instantMsOf(message.attributes[deadLetterPolicyAttributes.publishTime]);
  return { ...asOriginal(record, message), ...(publishTimeMs && { publishTimeMs }) };
}

/** The dedup record of a dead letter's message. An accepted conflict has a record of its own. */
async function readRunOf(parts: DeadLetterParts, letter: DeadLetterRecord, stored: StoredMessage) {
  const current = await readRun(parts, letter);
  if (!current || current.record.messageId === stored.messageId)
    return { id: dedupIdOf(letter), current };
  return readOwnRun(parts, letter, validWorkOf(await loadOriginal(parts, letter, stored), {}));
}

/** A concurrent write belongs to a later run, whose attempts still count. */
async function resetAttempts(parts: DeadLetterParts, id: string, letter: DeadLetterRecord) {
  if (!reasonsOfHandlers.includes(letter.reason) || !letter.message) return;
  const { id: recordId, current } = await readRunOf(parts, letter, letter.message);
  const write =
    current && withAttemptsReset(current, letter.message.messageId, parts.system.randomId());
  if (!current || !write) return;
  const { consumer, key } = letter;
  const open = await openLettersOf(parts, consumer, key);
  const others = open.flatMap((one) => (one.id === id ? [] : one.record));
  if (mayCountForOthers(current.record, letter, others)) return;
  const records = { ...parts, store: parts.records };
  await settledPut(records, recordId, write, current.version, write.ttlMs);
}

/**
 * Keeps the messages of one command's dead letters from running again after a seek, and lets a new
 * publish under their keys run. Call the result before closing a dead letter, because a repeated
 * command finds no closed dead letter.
 * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
 */
export function createDiscardMarks(
  parts: DeadLetterParts,
  store: CoordinationStore,
): MarkDiscarded {
  const marks = { ...parts, store };
  const announced = new Map<
    string,
    { readonly untilMs: number; readonly done: Promise<unknown> }
  >();
  /** All subscriptions share one record, so it is written only for a later message than before. */
  const announce = (subscription: string, untilMs: number) => {
    const before = announced.get(subscription);
    if (before && before.untilMs >= untilMs) return before.done;
    const done = Promise.resolve(before?.done).then(() =>
      announceMarks(marks, subscription, untilMs),
    );
    announced.set(subscription, { untilMs, done });
    return done;
  };

  return async ({ id, record, nowMs }) => {
    const { consumer, subscription, message: stored, imported, reason, stream } = record;
    if (consumer === '' || !stored) return;
    const original = imported ? await loadOriginal(parts, record, stored) : undefined;
    const run = reason === 'conflict' && stream !== '' ? await readRun(parts, record) : undefined;
    const removed = removedByDiscard(record, original ?? stored, run?.record, nowMs);
    await writeMark(
      marks,
      coordinationIds.removalMark('letter', original ? deadLetterIdOf(record, original) : id),
      removed,
    );
    const attributes: Message['attributes'] = Object(tryParseJson(stored.attributes));
    if (attribute.key in attributes)
      await writeMark(marks, resendMarkIdOf(subscription, { attributes }), {
        ...removed,
        sharesNumber: false,
      });
    await announce(subscription, Math.max(removed.beforeMs, stored.publishTimeMs));
    await resetAttempts(parts, id, record);
  };
}
