import { attribute, deadAttempts, dedupKeyOf, type KeyOf, type Message, type SequenceRef, sequenceRefOf } from '../core/message.ts';
import type { Evidence } from '../dedup/outcomes.ts';
import { consumerScope, recordIdOf } from '../dedup/run.ts';
import type { Letter } from './letter-box.ts';
import { endsNumber, isReason, type Reason } from './reasons.ts';

/** What is known of a dead letter. */
export type Case = {
  readonly letter: Letter;
  readonly reason: Reason;
  /** What was written down beside the reason. */
  readonly detail: string;
  /** Full name of the subscription that the message came from; empty where nothing says. */
  readonly source: string;
  /** What its consumer knows it by, unless that makes keys of its own. */
  readonly key: string;
  /** Of its first publication. */
  readonly originId: string;
  readonly firstPublishedMs: number | undefined;
  /** Where it stood in its stream; `undefined` where it had no number that can be read. */
  readonly place: SequenceRef | undefined;
  /** Whether that number is over for its stream. */
  readonly isNumberOver: boolean;
  /** Deliveries until it died, where they were counted. */
  readonly attempts: number | undefined;
  /** Of the record in question, where dedup wrote the letter about a key. */
  readonly evidence: Evidence | undefined;
  readonly documentId: string | undefined;
};

/** What Pub/Sub writes on a message that it gives up (`docs/facts.md` A.5). */
export const policy = {
  subscription: 'CloudPubSubDeadLetterSourceSubscription',
  project: 'CloudPubSubDeadLetterSourceSubscriptionProject',
  attempts: 'CloudPubSubDeadLetterSourceDeliveryCount',
  publishTime: 'CloudPubSubDeadLetterSourceTopicPublishTime',
} as const;

/** The id of what came without one: a body that was no push. */
const noId = 'none';

export function caseOf(letter: Letter): Case {
  const { attributes } = letter.message;
  const given = attributes[attribute.deadReason];
  const reason = given === undefined ? reasonOfPolicy(attributes) : isReason(given) ? given : 'unknown';
  const detail = attributes[attribute.deadDetail] ?? '';
  const source = attributes[attribute.deadSource] ?? sourceOfPolicy(attributes);
  const knownId = attributes[attribute.originId];
  const originId = knownId === undefined || knownId === noId ? letter.messageId : knownId;
  const evidence = evidenceOf(reason, detail);
  return {
    letter,
    reason,
    detail,
    source,
    key: knownId === noId ? `${source}/${originId}` : keyOfLetter(letter, source, originId),
    originId,
    firstPublishedMs: instantOf(attributes[attribute.originTime]) ?? instantOf(attributes[policy.publishTime]) ?? letter.publishTimeMs,
    place: placeOf(letter),
    isNumberOver: endsNumber(reason),
    attempts: countOf(attributes[deadAttempts] ?? attributes[policy.attempts]),
    evidence,
    documentId: evidence && recordIdOf(consumerScope(evidence.consumer), evidence.keyHash, evidence.round),
  };
}

/** The message as its consumer had it, but for its id where only Pub/Sub's policy knew that. */
export const asDelivered = (
  { message: { data, attributes, orderingKey = '' } }: Letter,
  subscription: string,
  messageId: string,
): Message => {
  return { data, attributes, orderingKey, messageId, subscription, publishTimeMs: undefined, deliveryAttempt: undefined };
};

function placeOf({ message }: Letter): SequenceRef | undefined {
  try {
    return sequenceRefOf(message);
  } catch {
    return undefined;
  }
}

/** @param own how the consumer makes its keys */
export function keyOfLetter(letter: Letter, source: string, originId: string, own?: KeyOf): string {
  try {
    return dedupKeyOf(asDelivered(letter, source, originId), own);
  } catch {
    return '';
  }
}

/** What was scheduled by a call names its queue instead, and a body that was no push nothing. */
export const isSubscription = (source: string): boolean => source.includes('/subscriptions/');

/** Where a message goes that a call scheduled: it came from no subscription, and is due. */
export function ownTopicOf({ source, letter }: Pick<Case, 'source' | 'letter'>): string | undefined {
  return isSubscription(source) ? undefined : letter.message.attributes[attribute.target];
}

type Attributes = Readonly<Record<string, string>>;

const reasonOfPolicy = (attributes: Attributes): Reason =>
  attributes[policy.subscription] === undefined && attributes[policy.attempts] === undefined ? 'unknown' : 'deliveries';

/** The subscription stands there as a short id or as a full name. */
function sourceOfPolicy(attributes: Attributes): string {
  const { [policy.subscription]: name = '', [policy.project]: project = '' } = attributes;
  return name === '' || name.startsWith('projects/') ? name : `projects/${project}/subscriptions/${name}`;
}

function instantOf(text = ''): number | undefined {
  const atMs = Date.parse(text);
  return atMs > 0 ? atMs : undefined;
}

const countOf = (text = ''): number | undefined => (/^\d{1,9}$/.test(text) ? Number(text) : undefined);

const aboutKeys: readonly Reason[] = ['conflict', 'abandoned', 'attempts'];
const digest = /^[\da-f]{64}$/;

/** Undefined: the letter is about something else. */
function evidenceOf(reason: Reason, detail: string): Evidence | undefined {
  if (!aboutKeys.includes(reason)) return undefined;
  try {
    // What had to be cut of the message is told in front of it.
    const { consumer, keyHash, fingerprint, stored, firstSeenAt, round }: Evidence = JSON.parse(detail.slice(detail.indexOf('{')));
    const isWhole = [consumer, fingerprint, stored, firstSeenAt].every((text) => typeof text === 'string') && digest.test(keyHash);
    consumerScope(consumer);
    return isWhole ? { consumer, keyHash, fingerprint, stored, firstSeenAt, ...(Number.isSafeInteger(round) && { round }) } : undefined;
  } catch {
    // Written by something else: no JSON, or no names in it.
    return undefined;
  }
}
