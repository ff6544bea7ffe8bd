import { dueTimestampOf, type When } from '../../shared/core/due.ts';
import { malformed, rethrowUnless } from '../../shared/core/errors.ts';
import {
  attribute,
  dataFingerprintOf,
  fittingKey,
  fullTopicName,
} from '../../shared/core/message.ts';
import { maxMessageBytes } from '../../shared/core/message-limits.ts';
import type { Log, System } from '../../shared/core/ports.ts';
import { warnOnce } from '../../shared/core/warn-once.ts';
import type { Unnumbered } from '../../shared/outbox/decide.ts';
import {
  messageBytes,
  prepareSequenced,
  prepareUnsequenced,
  requireKey,
  type SequencedDraft,
} from '../../shared/outbox/outbox.ts';
import type { Config } from '../config/config.ts';
import { checkOwnAttributes } from './attribute-mistakes.ts';
import { decideForward } from './decide-forwarding.ts';
import { refuseDefeatedOrderingKey } from './decide-ordering-key.ts';
import type { Forwarding } from './forwarding.ts';
import { draftOf, type Outgoing } from './message.ts';

/** When a message is due. `name` is the field that set the time, for error messages. */
export type Delay = {
  readonly id: string;
  readonly when: When;
  readonly name: string;
};
/**
 * `draft` is the message as it was given, with its key. `mostBytes` is the size limit of its route.
 */
export type Prepared = {
  readonly draft: SequencedDraft;
  readonly unnumbered: Unnumbered;
  readonly delay: Delay | undefined;
  readonly mostBytes: number;
  /** The stream was derived from forwarded attributes. */
  readonly isForwarded?: true;
};

type Preparing = {
  readonly config: Config;
  readonly system: System;
  readonly log: Log;
  readonly forwarding: Forwarding;
};

/**
 * Room for the attributes that a delayed message gets later: its sequence number, epoch, origin
 * time and delay count.
 */
const addedToDelayedBytes = 200;

/**
 * Validates and copies a message. One that is forwarded from a stream moves into a derived stream,
 * or loses its order with a warning.
 * @param isForFunction whether the delay function, and not the library, will delay the message
 * @throws MALFORMED_MESSAGE, MESSAGE_TOO_LARGE before anything is sent
 */
export function prepareMessage(
  context: Preparing,
  givenTopic: string,
  given: Outgoing,
  isInTransaction: boolean,
  isForFunction = false,
): Prepared {
  const { config, system, log, forwarding } = context;
  const one = preparedAsGiven(context, givenTopic, given, isInTransaction);
  const { topic, key, message } = one.unnumbered;
  const isDelayedHere = one.delay !== undefined && !isForFunction;
  checkOwnAttributes(given.attributes, {
    hasStream: given.stream !== undefined,
    isDelayed: isDelayedHere,
  });
  const droppedForMs = isDelayedHere && forwarding.dropsCopyForMs(key, topic);
  if (droppedForMs && one.delay && delayMsOf(one.delay, system.clock.nowMs()) <= droppedForMs)
    throw malformed(
      'a handler delays its own message under the same key, so the copy would be dropped as a duplicate; return retry({ delayMs }) from the handler, or give the copy another key',
    );
  if (given.stream !== undefined) return one;
  const origin = forwarding.originOf(given, topic, isInTransaction);
  if (!origin) return one;
  const unordered = (reason: string) => {
    const fix = `Set the stream option to order it, or omit the ${attribute.stream} attribute if order does not matter`;
    warnOnce(
      log,
      `a message forwarded to ${topic} loses the order of its stream, because ${reason}. ${fix}`,
    );
    return one;
  };
  // The delay function refuses a cancellation that has a sequence number.
  if (attribute.cancel in message.attributes) return one;
  const isForDelayFunction = [attribute.deliverAt, attribute.delayId, attribute.target].some(
    (name) => name in message.attributes,
  );
  const decision = decideForward({
    ...origin,
    topic,
    projectId: config.projectId,
    orderingKey: message.orderingKey,
    isDelayed: one.delay !== undefined || isForDelayFunction,
  });
  if ('unorderedBecause' in decision) return unordered(decision.unorderedBecause);
  const draft = { ...one.draft, stream: decision.stream };
  try {
    // Never marked as compact: the key may also be used in other streams, so subscribers must
    // deduplicate it.
    return {
      ...one,
      draft,
      unnumbered: prepareSequenced(draft, { system }),
      mostBytes: messageBytes,
      isForwarded: true,
    };
  } catch (error) {
    rethrowUnless(error, 'MESSAGE_TOO_LARGE');
    return unordered(`it exceeds the ${messageBytes} bytes that a stream allows`);
  }
}

const delayMsOf = ({ when, name }: Delay, nowMs: number): number =>
  dueTimestampOf(when, nowMs, name) - nowMs;

function preparedAsGiven(
  context: Preparing,
  topic: string,
  given: Outgoing,
  isInTransaction: boolean,
): Prepared {
  const { system } = context;
  const { projectId, numbering: mode } = context.config;
  const draft = {
    ...context.forwarding.cleaned(draftOf(given), topic, given),
    topic: fullTopicName(topic, projectId),
  };
  if (isInTransaction) requireKey(draft);
  refuseDefeatedOrderingKey(given, isDelayed(given), context.forwarding.isReceivedOrder);
  const { stream } = given;
  const isInOutbox = isInTransaction || stream !== undefined;
  const rules = isDelayed(given)
    ? { system, mostBytes: maxMessageBytes - addedToDelayedBytes }
    : { system, mode, ...(!isInOutbox && { mostBytes: maxMessageBytes }) };
  const { mostBytes = messageBytes } = rules;
  const unnumbered =
    stream === undefined
      ? prepareUnsequenced(draft, rules)
      : prepareSequenced({ ...draft, stream }, rules);
  const keyedDraft = { ...draft, stream: stream ?? '', key: unnumbered.key };
  const delay = isDelayed(given) ? delayOf(given, topic, unnumbered.key) : undefined;
  // Different data under the same key must reach the subscriber, which reports the conflict.
  // Without a fingerprint it would replace the entry.
  const digest = isInTransaction &&
    stream === undefined && { fingerprint: dataFingerprintOf(unnumbered.message) };
  if (!delay)
    return { draft: keyedDraft, unnumbered: { ...unnumbered, ...digest }, delay, mostBytes };
  // The ledger uses the store's clock. This due time is for a consumer that waits for the sequence
  // number.
  const dueAtMs = dueTimestampOf(delay.when, system.clock.nowMs(), delay.name);
  return { draft: keyedDraft, unnumbered: { ...unnumbered, dueAtMs }, delay, mostBytes };
}

const isDelayed = ({ id, delayMs, deliverAt }: Outgoing): boolean =>
  id !== undefined || delayMs !== undefined || deliverAt !== undefined;

/** One ledger entry for a key, however often it is published or scheduled. */
export const defaultDelayId = (topic: string, key: string): string => fittingKey(`${topic}/${key}`);

function delayOf({ id, delayMs, deliverAt }: Outgoing, topic: string, key: string): Delay {
  if (delayMs !== undefined && deliverAt !== undefined)
    throw malformed('delayMs and deliverAt are both set; use only one');
  const own = id ?? defaultDelayId(topic, key);
  if (deliverAt !== undefined)
    return {
      id: own,
      when: { at: deliverAt instanceof Date ? new Date(deliverAt) : deliverAt },
      name: 'deliverAt',
    };
  if (delayMs !== undefined && !(typeof delayMs === 'number' && delayMs >= 0))
    throw malformed(
      `delayMs is ${JSON.stringify(String(delayMs).slice(0, 40))}; it must be a number of milliseconds, 0 or greater`,
    );
  return { id: own, when: { inMs: delayMs ?? 0 }, name: 'delayMs' };
}
