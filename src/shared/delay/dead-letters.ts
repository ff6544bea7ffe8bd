import { type DeadLetter, verdictOfError } from '../core/delivery.ts';
import { textOf } from '../core/errors.ts';
import { attribute, type Message, type OutgoingMessage } from '../core/message.ts';
import { publishTombstone, tombstoneLeft } from '../core/onward.ts';
import type { Log, Publisher, Stored } from '../core/ports.ts';
import { released, withoutInstructions } from './attributes.ts';
import { fired } from './decide.ts';
import type { ReadTask, Released, ReleaseParts } from './dispatch.ts';
import { getEntry, putEntry } from './entries.ts';
import type { DelayRecord } from './ledger.ts';
import { unpack } from './payloads.ts';
import { armNextHop, isTaskId, type LedgerRef } from './tasks.ts';

type StoredParts = ReleaseParts & { readonly storeTimeoutMs: number };

/** Why a message can never be published; any other error is thrown as it came. */
export function finalVerdictOf(error: unknown): DeadLetter {
  const verdict = verdictOfError(error);
  if (verdict.kind !== 'deadLetter') throw error;
  return verdict;
}

/**
 * Publishes a tombstone for the number of a message that ends here (protocol 0.12). A tombstone that cannot be handled leaves none of its own, or two
 * topics would pass them on for ever.
 * @throws SERVICE_UNAVAILABLE
 */
export async function giveNumberBack(
  parts: { readonly publisher: Publisher; readonly log: Log },
  topic: string,
  message: Message,
  reason: string,
): Promise<void> {
  const tombstone = message.attributes[attribute.tombstone] === undefined ? tombstoneLeft(message, reason) : undefined;
  if (tombstone) await publishTombstone(parts, topic, withoutInstructions(tombstone));
}

/**
 * Stores a message that can never be published as a dead letter. Its number goes to its stream first: a number may be given back twice, and a dead letter
 * is stored once.
 * @param message as it was to be published, where it was read
 * @throws the error as it came where the message may be published later
 */
export async function deadLettered(parts: ReleaseParts, task: ReadTask, error: unknown, message?: OutgoingMessage): Promise<Released> {
  const verdict = finalVerdictOf(error);
  const letter = letterOf(task, message ?? (await readAgain(parts, task)));
  // Where there is an entry, its release has given the number back already.
  const hasEntry = task.body?.ledger !== undefined && verdict.reason !== 'ledgerMissing';
  if (!hasEntry) await giveNumberBack(parts, task.body?.target ?? parts.finalTopic, letter, verdict.reason);
  await parts.deadLetters.publish(letter, verdict);
  return { kind: 'deadLettered', reason: verdict.reason };
}

/** The next task waits so long, or a queue of few attempts would have no pause between them. */
const followedAfterMs = 60_000;

/**
 * Ends the last attempt of a queue that then drops the task. A message without an id becomes a dead letter. One with an id is tried for ever, as is one
 * whose dead letter cannot be stored: the same task is made again, under the name of a further hop.
 * @param isBusy another dispatch is at it
 */
export async function lastAttempt(parts: StoredParts, task: ReadTask, error: unknown, isBusy: boolean): Promise<Released> {
  const { body } = task;
  let reason = textOf(error);
  if (!body?.ledger || (isTaskId(body.ledger.id) && !isBusy)) {
    try {
      const entry = body?.ledger && (await currentEntry(parts, body.ledger));
      // Where the entry is gone or over, a letter or a number may be what could not be stored: that is still to be done.
      if (!body?.ledger || entry) {
        const end = await exhausted(parts, task, reason, isBusy);
        if (entry) await putEntry(parts, fired(entry.record, ''), entry.version);
        return end;
      }
    } catch (failure) {
      if (!body) throw failure;
      reason = textOf(failure);
    }
  }
  const { scheduler, queues, system, log } = parts;
  const hop = await armNextHop(scheduler, queues, body, Math.max(body.scheduledForMs, system.clock.nowMs() + followedAfterMs));
  // The text is the one after many attempts of one task: an alert goes by it.
  log.error({ task: task.id, attempt: task.attempt, hop, reason }, 'still not released');
  return { kind: 'hop', hop };
}

/** The entry that a task is for, while its message waits for this very task. */
async function currentEntry(parts: StoredParts, { id, incarnation, generation }: LedgerRef): Promise<Stored<DelayRecord> | undefined> {
  const entry = await getEntry(parts, id);
  const { record } = entry ?? {};
  const isCurrent = record?.incarnation === incarnation && record.generation === generation;
  return isCurrent && (record.state === 'pending' || record.state === 'releasing') ? entry : undefined;
}

async function exhausted(parts: ReleaseParts, task: ReadTask, reason: string, isBusy: boolean): Promise<Released> {
  // No dispatch may come after this one: a payload that cannot be read now stays where it is, and the letter holds its reference.
  const letter = letterOf(task, await readAgain(parts, task).catch(() => undefined));
  const detail = `${task.attempt} dispatches failed, the last one: ${reason}`;
  await parts.deadLetters.publish(letter, { kind: 'deadLetter', reason: 'attempts', detail, attempts: task.attempt });
  // Another dispatch that is at it may still publish the message, under its number.
  if (!isBusy)
    await giveNumberBack(parts, task.body?.target ?? parts.finalTopic, letter, 'attempts').catch((failure: unknown) =>
      parts.log.error({ task: task.id, reason: textOf(failure) }, 'the number of a dead letter was not given back'),
    );
  return { kind: 'deadLettered', reason: 'attempts' };
}

/** The message as it was to be published; `undefined` where it is gone for good. */
async function readAgain({ payloads }: ReleaseParts, { body }: ReadTask): Promise<OutgoingMessage | undefined> {
  try {
    return body && released(await unpack(payloads, body));
  } catch (error) {
    finalVerdictOf(error);
    return undefined;
  }
}

/** The message as a dead letter, or the text of the task where there is no message to be had. */
function letterOf({ id, queue, text, body }: ReadTask, message: OutgoingMessage | undefined): Message {
  const { orderingKey = '', ...outgoing } = message ?? { data: Buffer.from(text), attributes: {} };
  // The release has taken these off. An operator who sends the message again needs them: they say where it goes, and that it is not due yet.
  const instructions = message &&
    body && {
      ...(body.target !== undefined && { [attribute.target]: body.target }),
      ...(body.scheduledForMs < body.dueAtMs && { [attribute.deliverAt]: new Date(body.dueAtMs).toISOString() }),
    };
  return {
    ...outgoing,
    attributes: { ...outgoing.attributes, ...instructions },
    orderingKey,
    messageId: id,
    publishTimeMs: undefined,
    subscription: body?.source || queue,
    deliveryAttempt: undefined,
  };
}
