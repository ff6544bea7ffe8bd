import { attempted } from '../../core/errors.ts';
import { diverterOf, impliedPublicationOf } from '../../core/forwarded-messages.ts';
import {
  attribute,
  deadAttempts,
  dedupKeyOf,
  type FirstPublication,
  instantMsOf,
  type KeyOf,
  type Message,
  parsePublication,
  redriveOf,
  type SequenceRef,
  validSequenceRefOf,
} from '../../core/message.ts';
import { consumerScope, recordIdOf } from '../../dedup/run.ts';
import type { Evidence } from '../../dedup/verdicts.ts';
import { consumesSequence, type Reason } from './reasons.ts';
import type { DeadLetterMessage } from './subscription.ts';

/** A dead letter with the facts parsed from its attributes. */
export type DeadLetterInfo = {
  readonly deadLetter: DeadLetterMessage;
  readonly reason: Reason;
  /** The explanation stored with the reason. */
  readonly detail: string;
  /** Full name of the source subscription; empty if unknown. */
  readonly source: string;
  /** The deduplication key, unless the consumer derives its own keys. */
  readonly key: string;
  /** The message id of the first publication. */
  readonly originId: string;
  /**
   * How the other subscribers of its topic know the message; `undefined` if the dead letter has lost
   * the message's id, as it does when Pub/Sub's dead-letter policy forwards it.
   */
  readonly publication: FirstPublication | undefined;
  readonly firstPublishedMs: number | undefined;
  /** The position in its stream; `undefined` if the message has no valid sequence number. */
  readonly sequenceRef: SequenceRef | undefined;
  /** Whether the stream has already moved past that sequence number. */
  readonly isSequenceConsumed: boolean;
  /** Delivery attempts before dead-lettering, if they were counted. */
  readonly attempts: number | undefined;
  /** Identifies the dedup record, if dedup dead-lettered the message because of its key. */
  readonly evidence: Evidence | undefined;
  readonly documentId: string | undefined;
};

/**
 * The attributes that Pub/Sub's dead-letter policy adds to a message (`docs/internals/facts.md`
 * A.5).
 */
export const deadLetterPolicyAttributes = {
  subscription: 'CloudPubSubDeadLetterSourceSubscription',
  project: 'CloudPubSubDeadLetterSourceSubscriptionProject',
  attempts: 'CloudPubSubDeadLetterSourceDeliveryCount',
  publishTime: 'CloudPubSubDeadLetterSourceTopicPublishTime',
} as const;

/** When a message was first published, if the attributes of its dead letter say so. */
export const sourceTimeIn = (attributes: Attributes): number | undefined =>
  instantMsOf(attributes[attribute.originTime]) ??
  instantMsOf(attributes[deadLetterPolicyAttributes.publishTime]);

/** The origin id of a request body that was not a valid push, and so had no message id. */
const noId = 'none';

export function parseDeadLetter(deadLetter: DeadLetterMessage): DeadLetterInfo {
  const { attributes } = deadLetter.message;
  const reason = attributes[attribute.deadReason] || reasonOfPolicy(attributes);
  const detail = attributes[attribute.deadDetail] ?? '';
  const source = attributes[attribute.deadSource] ?? sourceOfPolicy(attributes);
  const knownId = attributes[attribute.originId];
  const originId = knownId === undefined || knownId === noId ? deadLetter.messageId : knownId;
  const evidence = evidenceOf(reason, detail);
  return {
    deadLetter,
    reason,
    detail,
    source,
    key: knownId === noId ? `${source}/${originId}` : keyOfDeadLetter(deadLetter, source, originId),
    originId,
    publication:
      redriveOf(deadLetter.message)?.first ??
      parsePublication(attributes[attribute.deadId]) ??
      (originId === knownId ? impliedPublicationOf(attributes, source, originId) : undefined),
    firstPublishedMs: sourceTimeIn(attributes) ?? deadLetter.publishTimeMs,
    sequenceRef: validSequenceRefOf(deadLetter.message),
    isSequenceConsumed: consumesSequence(reason),
    attempts: parseCount(
      attributes[deadAttempts] ?? attributes[deadLetterPolicyAttributes.attempts],
    ),
    evidence,
    // Protection: a redrive finds the record of a replayed message.
    documentId:
      evidence && recordIdOf(consumerScope(evidence.consumer), evidence.keyHash, evidence.round),
  };
}

/**
 * The message as its consumer received it. The id differs if Pub/Sub's dead-letter policy forwarded
 * it, which drops the original id.
 */
export const asDelivered = (
  { message: { data, attributes, orderingKey = '' } }: DeadLetterMessage,
  subscription: string,
  messageId: string,
): Message => ({
  data,
  attributes,
  orderingKey,
  messageId,
  subscription,
  publishTimeMs: undefined,
  deliveryAttempt: undefined,
});

/** @param own the consumer's custom key function */
export function keyOfDeadLetter(
  deadLetter: DeadLetterMessage,
  source: string,
  originId: string,
  own?: KeyOf,
): string {
  return attempted(() => dedupKeyOf(asDelivered(deadLetter, source, originId), own)) ?? '';
}

/**
 * False for a message scheduled through the API, whose source is its queue, and for an invalid push
 * body, which has no source.
 */
export const isSubscription = (source: string): boolean => source.includes('/subscriptions/');

/**
 * The subscription that diverted a message; empty if that is not known. A message may name it
 * only in its default key.
 */
export function divertingSubscriptionOf({ deadLetter, key, originId }: DeadLetterInfo): string {
  const named = diverterOf(deadLetter.message)?.subscription;
  const inKey = key.endsWith(`/${originId}`) ? key.slice(0, -originId.length - 1) : '';
  return (
    named ??
    (attribute.stream in deadLetter.message.attributes && isSubscription(inKey) ? inKey : '')
  );
}

/** A diverted message as a dead letter of the subscription that diverted it. */
export function withDivertingSource(info: DeadLetterInfo): DeadLetterInfo {
  const source = info.reason === 'unknown' && info.source === '' && divertingSubscriptionOf(info);
  if (!source) return info;
  const { attributes } = info.deadLetter.message;
  return { ...info, source, publication: impliedPublicationOf(attributes, source, info.originId) };
}

/**
 * The target topic of a message scheduled through the API: such a message has no source
 * subscription and is already due.
 */
export function ownTopicOf({
  source,
  deadLetter,
}: Pick<DeadLetterInfo, 'source' | 'deadLetter'>): string | undefined {
  return isSubscription(source) ? undefined : deadLetter.message.attributes[attribute.target];
}

type Attributes = Readonly<Record<string, string>>;

const reasonOfPolicy = (attributes: Attributes): Reason =>
  attributes[deadLetterPolicyAttributes.subscription] === undefined &&
  attributes[deadLetterPolicyAttributes.attempts] === undefined
    ? 'unknown'
    : 'deliveries';

/** The attribute holds either a short subscription id or a full name. */
function sourceOfPolicy(attributes: Attributes): string {
  const {
    [deadLetterPolicyAttributes.subscription]: name = '',
    [deadLetterPolicyAttributes.project]: project = '',
  } = attributes;
  return name === '' || name.startsWith('projects/')
    ? name
    : `projects/${project}/subscriptions/${name}`;
}

const parseCount = (text = ''): number | undefined =>
  /^\d{1,9}$/.test(text) ? Number(text) : undefined;

const keyReasons: readonly Reason[] = ['conflict', 'abandoned', 'attempts'];
const digest = /^[\da-f]{64}$/;

/** `undefined` if the dead letter is not about a dedup key. */
export function evidenceOf(reason: Reason, detail: string): Evidence | undefined {
  if (!keyReasons.includes(reason)) return undefined;
  try {
    // If the message was truncated, a note about that precedes the JSON.
    const { consumer, keyHash, fingerprint, stored, firstSeenAt, round }: Evidence = JSON.parse(
      detail.slice(detail.indexOf('{')),
    );
    const isComplete =
      [consumer, fingerprint, stored, firstSeenAt].every((text) => typeof text === 'string') &&
      digest.test(keyHash);
    consumerScope(consumer);
    const evidence = { consumer, keyHash, fingerprint, stored, firstSeenAt };
    if (!isComplete) return undefined;
    return Number.isSafeInteger(round) ? { ...evidence, round } : evidence;
  } catch {
    // Not written by dedup: the detail is not JSON, or has no valid consumer name.
    return undefined;
  }
}
