import { hash as digest } from 'node:crypto';
import { attempted, errorCodeOf, malformed } from './errors.ts';

/** A received message. It has the same shape for pull and push. */
export type Message = {
  /** Assigned by Pub/Sub. Each publish attempt gets a new id. */
  readonly messageId: string;
  /** The body. */
  readonly data: Uint8Array;
  /** The Pub/Sub message attributes. */
  readonly attributes: Readonly<Record<string, string>>;
  /** Pub/Sub's ordering key; empty if there is none. */
  readonly orderingKey: string;
  /** In ms since the Unix epoch; `undefined` if Pub/Sub sent no publish time, or zero. */
  readonly publishTimeMs: number | undefined;
  /** Full name, `projects/P/subscriptions/S`. */
  readonly subscription: string;
  /**
   * Pub/Sub's delivery count, starting at 1. Set only if the subscription has a dead-letter policy.
   * A stored retry or parked message then has its attempt number.
   */
  readonly deliveryAttempt: number | undefined;
};

/** A message to publish: the fields that are preserved when it is forwarded to another topic. */
export type OutgoingMessage = {
  readonly data: Uint8Array;
  readonly attributes: Readonly<Record<string, string>>;
  readonly orderingKey?: string;
};

/** Names of the attributes that the toolkit gives to messages (**wire**). */
export const attribute = {
  key: 'ptk-key',
  sender: 'ptk-sender',
  replayed: 'ptk-replayed',
  stream: 'ptk-stream',
  sequence: 'ptk-seq',
  epoch: 'ptk-epoch',
  source: 'ptk-source',
  numberedOnce: 'ptk-numbered-once',
  formerId: 'ptk-former-id',
  formerSequence: 'ptk-former-seq',
  formerStream: 'ptk-former-stream',
  formerSource: 'ptk-former-source',
  tombstone: 'ptk-tombstone',
  deliverAt: 'ptk-deliver-at',
  delayMs: 'ptk-delay-ms',
  delayFrom: 'ptk-delay-from',
  delayId: 'ptk-delay-id',
  cancel: 'ptk-cancel',
  delayCount: 'ptk-delay-count',
  delayPasses: 'ptk-delay-passes',
  target: 'ptk-target',
  originId: 'ptk-origin-id',
  originTime: 'ptk-origin-time',
  deadReason: 'ptk-dead-reason',
  deadDetail: 'ptk-dead-detail',
  deadSource: 'ptk-dead-source',
  deadId: 'ptk-dead-id',
  divertedBy: 'ptk-diverted-by',
  acceptedAt: 'ptk-accepted-at',
} as const;

const knownAttributes: ReadonlySet<string> = new Set(Object.values(attribute));

/** Whether a name looks like one of the toolkit's attributes, and is none of the above. */
export const isUnknownAttribute = (name: string): boolean =>
  /^ptk/i.test(name) && !knownAttributes.has(name);

/**
 * Returns a message's dedup key, or `undefined` to use the default key.
 * @throws KEY_MISSING if a required key is absent
 */
export type KeyOf = (message: Message) => string | undefined;

/**
 * A key is put on the message's next hop as an attribute, and an attribute value holds 1,024 bytes
 * (`docs/internals/facts.md` A.3).
 */
const keyBytes = 1_024;

/**
 * Returns the key that identifies duplicates of a message: `dedupKeyOf(message)`. It uses the first
 * available of: the result of `keyOf`, the `ptk-key` attribute, the CloudEvents source and id, and
 * the subscription plus message id (ids are unique only within a topic). A key longer than 1,024
 * bytes is replaced by its digest.
 * @throws MALFORMED_MESSAGE if the key is empty or not a well-formed string
 */
export function dedupKeyOf(message: Message, keyOf?: KeyOf): string {
  message = asFirstPublished(message);
  const { attributes } = message;
  const own = keyOf && callUserFunction('keyOf', keyOf, message);
  if (own !== undefined) return checkedKey(own, 'the key made by keyOf');
  const stamped = attributes[attribute.key];
  if (stamped !== undefined) return checkedKey(stamped, attribute.key);
  const source = attributes['ce-source'];
  const id = attributes['ce-id'];
  // A source is a URI reference and contains no space, so the joined pair is unambiguous.
  if (source !== undefined && id !== undefined)
    return checkedKey(`${source} ${id}`, 'ce-source with ce-id');
  return `${message.subscription}/${checkedKey(message.messageId, 'messageId')}`;
}

/** How a message was first published to its topic, before any redrive. */
export type FirstPublication = {
  readonly messageId: string;
  /** False if the message's `ptk-key` is the key that one of its consumers derived. */
  readonly hasKey: boolean;
};

/** The value of `ptk-dead-id`, and the start of `ptk-former-id` (**wire**). */
export const formatPublication = ({ messageId, hasKey }: FirstPublication): string =>
  `${messageId} ${hasKey ? 'keyed' : 'keyless'}`;

/** An invalid value counts as absent. */
export function parsePublication(text: string | undefined): FirstPublication | undefined {
  if (text === undefined) return undefined;
  const [, messageId, kind] = /^(\S+) (keyed|keyless)(?: |$)/.exec(text) ?? [];
  return messageId === undefined ? undefined : { messageId, hasKey: kind === 'keyed' };
}

type Content = Pick<Message, 'data' | 'attributes'>;

/** A handler may copy the attributes of a redriven message to other messages. */
const contentMarkOf = (message: Content): string =>
  keyHashOf(`${message.attributes[attribute.key]} ${dataFingerprintOf(message)}`);

/** The value of `ptk-former-id` (**wire**). */
export const formatFormerId = (
  message: Content,
  first: FirstPublication,
  subscription: string,
): string => `${formatPublication(first)} ${subscription} ${contentMarkOf(message)}`;

/** How a redriven message was first published, and the subscription that it was redriven for. */
export function redriveOf(message: Content) {
  const text = message.attributes[attribute.formerId];
  if (text === undefined) return undefined;
  const [, , subscription, mark] = text.split(' ');
  const first = mark === contentMarkOf(message) ? parsePublication(text) : undefined;
  return first && { first, subscription };
}

/**
 * Every subscription of a topic receives a redriven message, with a new id and with the key of the
 * consumer that gave it up. The other consumers know the message as it was first published.
 */
export function asFirstPublished(message: Message): Message {
  const redrive = redriveOf(message);
  if (!redrive || redrive.subscription === message.subscription) return message;
  const { messageId, hasKey } = redrive.first;
  const attributes = filterAttributes(
    message.attributes,
    (name) => name !== attribute.formerId && (hasKey || name !== attribute.key),
  );
  return { ...message, messageId, attributes };
}

/** `ptk-key`, unless a redrive has added it. */
export const publisherKeyOf = ({ attributes }: Pick<Message, 'attributes'>): string | undefined =>
  parsePublication(attributes[attribute.formerId])?.hasKey === false
    ? undefined
    : attributes[attribute.key];

export const hasDueTime = ({ attributes }: Message): boolean =>
  attribute.deliverAt in attributes || attribute.delayMs in attributes;

/** A key that `send` derived: `KEY>0`, or its digest if it was too long. */
const derivedKey = />\d+$|^sha256:/;

/**
 * The consumer that derived this key for the message; `undefined` if a publisher or a key rule
 * chose the key.
 */
export function senderOf(
  { attributes }: Pick<Message, 'attributes'>,
  key: string,
): string | undefined {
  const sender = attributes[attribute.sender];
  return sender && attributes[attribute.key] === key && derivedKey.test(key) ? sender : undefined;
}

/** The dedup key, or the message id if the key is invalid. */
export function keyOrIdOf(message: Message): string {
  try {
    return dedupKeyOf(message);
  } catch {
    return message.messageId || 'none';
  }
}

/**
 * Calls a user function. If it throws, only the error's name is reported, because the error message
 * may quote the payload.
 */
export function callUserFunction<T>(
  name: string,
  own: (message: Message) => T,
  message: Message,
): T {
  try {
    return own(message);
  } catch (error) {
    if (errorCodeOf(error)) throw error;
    throw new Error(`${name} threw ${error instanceof Error ? error.name : 'no error'}`, {
      cause: error,
    });
  }
}

/** @throws MALFORMED_MESSAGE if the key is empty or not a well-formed string */
export function checkedKey(key: string, what: string): string {
  if (typeof key !== 'string') throw malformed(`${what} is not a string`);
  if (key.trim() === '') throw malformed(`${what} is empty`);
  if (!key.isWellFormed()) throw malformed(`${what} holds a lone surrogate`);
  return fittingKey(key);
}

export const fittingKey = (key: string): string =>
  key.length * 3 > keyBytes && Buffer.byteLength(key) > keyBytes
    ? `sha256:${digest('sha256', key)}`
    : key;

/** A message's position in its stream. */
export type SequenceRef = {
  readonly stream: string;
  readonly epoch: number;
  readonly sequence: number;
};

/**
 * Returns a message's position in its stream, or `undefined` if it has no stream:
 * `sequenceRefOf(message)?.sequence`.
 * @throws MALFORMED_MESSAGE if the stream, sequence number or epoch is invalid
 */
export function sequenceRefOf({
  attributes,
}: Pick<Message, 'attributes'>): SequenceRef | undefined {
  const stream = attributes[attribute.stream];
  if (stream === undefined) {
    if (attributes[attribute.sequence] !== undefined)
      throw malformed(`${attribute.sequence} is set without ${attribute.stream}`);
    return undefined;
  }
  if (stream === '') throw malformed(`${attribute.stream} is empty`);
  const sequence = wholeNumber(attributes, attribute.sequence);
  if (sequence < 1) throw malformed(`${attribute.sequence} is 0; sequence numbers start at 1`);
  return { stream, epoch: wholeNumber(attributes, attribute.epoch), sequence };
}

/**
 * What a publisher tells subscribers that cannot read its database (**wire**, protocol 3.14). Times
 * use the publisher's database clock.
 */
export type StreamSource = {
  /** Identifies the publisher's database. */
  readonly origin: string;
  /** When the message was numbered, in microseconds. It increases with each sequence number. */
  readonly stamp: number;
  /** The stamp of the previous sequence number: 0 for the first, `undefined` if it is not known. */
  readonly previous?: number | undefined;
  /** Earlier messages up to `seq` were delayed or unpublished, and may be published until then. */
  readonly late?: { readonly seq: number; readonly untilMs: number } | undefined;
  /** The ledger id of the previous sequence number, if that message may still be delayed. */
  readonly previousDelayKey?: string | undefined;
  /** The due time of this message, if it is delayed. */
  readonly dueAtMs?: number | undefined;
  /** When an operator confirmed a restore of the publisher's database. */
  readonly restoredAtMs?: number | undefined;
  /** After how many idle days the stream's counter may be deleted. */
  readonly retentionDays?: number | undefined;
};

const sourceFormat = /^o=([\da-z]{8,32}) n=(\d+) t=(\d{1,16})(?: p=(\d{1,16}))?( .*)?$/;

/**
 * Parses `ptk-source`. The attribute is optional, so an invalid value counts as absent, as does a
 * value that was copied from a message with another sequence number.
 */
export function streamSourceOf({
  attributes,
}: Pick<Message, 'attributes'>): StreamSource | undefined {
  const [, origin, seq, stamp, previous, rest] =
    sourceFormat.exec(attributes[attribute.source] ?? '') ?? [];
  if (origin === undefined || seq !== attributes[attribute.sequence]) return undefined;
  const source = {
    origin,
    stamp: Number(stamp),
    previous: previous === undefined ? undefined : Number(previous),
  };
  if (!Number.isSafeInteger(source.stamp) || (source.previous ?? 0) >= source.stamp)
    return undefined;
  if (rest === undefined) return source;
  const field = (name: string, unit = 1) => {
    const value = new RegExp(` ${name}=(\\d{1,12})(?: |$)`).exec(rest)?.[1];
    return value === undefined ? undefined : Number(value) * unit;
  };
  const [, lateSeq, lateSeconds] = / w=(\d{1,16}):(\d{1,12})(?: |$)/.exec(rest) ?? [];
  return {
    ...source,
    late: lateSeq ? { seq: Number(lateSeq), untilMs: Number(lateSeconds) * 1_000 } : undefined,
    previousDelayKey: / q=([\da-f]{64})(?: |$)/.exec(rest)?.[1],
    dueAtMs: field('d', 1_000),
    restoredAtMs: field('r', 1_000),
    retentionDays: field('k'),
  };
}

/** The value of `ptk-source`. Times in seconds are rounded up. */
export function formatStreamSource(seq: number, source: StreamSource): string {
  const { origin, stamp, previous, late, dueAtMs, restoredAtMs, retentionDays } = source;
  const seconds = (atMs: number | undefined) => atMs && Math.ceil(atMs / 1_000);
  const optional = {
    p: previous,
    w: late && `${late.seq}:${seconds(late.untilMs)}`,
    q: source.previousDelayKey,
    d: seconds(dueAtMs),
    r: seconds(restoredAtMs),
    k: retentionDays,
  };
  let text = `o=${origin} n=${seq} t=${stamp}`;
  for (const [name, value] of Object.entries(optional))
    if (value !== undefined) text += ` ${name}=${value}`;
  return text;
}

/**
 * A message's stream and sequence number. Both are `undefined` if they are invalid, as they may be
 * in a dead letter.
 */
export function positionOf(message: Pick<Message, 'attributes'>) {
  const ref = validSequenceRefOf(message);
  return { stream: ref?.stream, sequence: ref?.sequence };
}

/**
 * Whether a message is a tombstone: a placeholder for the sequence number of a message that will
 * not arrive. Handlers never see it.
 * @throws MALFORMED_MESSAGE in the same cases as `sequenceRefOf`
 */
export const isTombstone = (message: Pick<Message, 'attributes'>): boolean =>
  message.attributes[attribute.tombstone] !== undefined && sequenceRefOf(message) !== undefined;

/**
 * Decimal, without sign or leading zero, at most 2^53-1: `"1e3"`, `"+1"` and `"01"` are refused.
 * An epoch is often a time, which Python prints as `"1896080400000.0"`.
 */
function wholeNumber(attributes: Message['attributes'], name: string): number {
  const text = attributes[name];
  if (text === undefined)
    throw malformed(`${name} is missing; it is required with ${attribute.stream}`);
  const digits = name === attribute.epoch ? text.replace(/\.0+$/, '') : text;
  const value = /^(0|[1-9]\d{0,15})$/.test(digits) ? Number(digits) : Number.NaN;
  if (!Number.isSafeInteger(value))
    throw malformed(
      `${name} is ${JSON.stringify(text.slice(0, 40))}; it must be a decimal number up to 2^53-1, without a sign, fraction or leading zero`,
    );
  return value;
}

const notTheUsers = /^(ptk-|CloudPubSubDeadLetter|googclient_|traceparent$|tracestate$)/;

/** Longer data is hashed first, which is cheaper than converting it to a string. */
const textBytes = 1_024;

/** A digest of the data only. It equals `fingerprintOf` for a message without user attributes. */
export const dataFingerprintOf = ({ data }: Pick<Message, 'data'>): string =>
  fingerprintOf({ data, attributes: {} });

/**
 * Returns a digest of a message's data and user attributes:
 * `createDedup({ fingerprintOf: (message) => fingerprintOf(message), … })`.
 */
export function fingerprintOf({ data, attributes }: Pick<Message, 'data' | 'attributes'>): string {
  if (data.length > textBytes) return longFingerprintOf(digest('sha256', data), attributes);
  return withAttributes(`=${latin1(data)}`, attributes);
}

/** `fingerprintOf` for data above `textBytes`, given its SHA-256. */
export const longFingerprintOf = (sha256: string, attributes: Message['attributes']): string =>
  withAttributes(`#${sha256}`, attributes);

function withAttributes(body: string, attributes: Message['attributes']): string {
  const own: [string, string][] = [];
  for (const entry of Object.entries(attributes)) if (!notTheUsers.test(entry[0])) own.push(entry);
  if (own.length > 1) own.sort(([a], [b]) => (a < b ? -1 : 1));
  // Attributes come first, because the end of their JSON array is unambiguous whatever the data
  // contains.
  return digest('sha256', `${own.length === 0 ? '[]' : JSON.stringify(own)}${body}`);
}

/** Decodes bytes as Latin-1, which gives one character per byte. */
const latin1 = (data: Uint8Array): string =>
  (Buffer.isBuffer(data) ? data : asBuffer(data)).toString('latin1');

/**
 * Parses RFC 3339 to ms since the Unix epoch. Returns `undefined` for invalid input and for zero,
 * which services use for "unknown".
 */
export function instantMsOf(value: unknown): number | undefined {
  const atMs = typeof value === 'string' ? Date.parse(value) : Number.NaN;
  return atMs > 0 ? atMs : undefined;
}

/** The id of the first publication, kept over every hop. */
export const originIdOf = ({ messageId, attributes }: Message): string =>
  attributes[attribute.originId] ?? messageId;

/** The trace id for logs, from the trace context that the publisher put into the message. */
export function traceIdOf({ attributes }: Pick<Message, 'attributes'>): string | undefined {
  return traceIdIn(attributes.googclient_traceparent) ?? traceIdIn(attributes.traceparent);
}

const traceIdIn = (parent: string | undefined): string | undefined =>
  parent === undefined ? undefined : /^[\da-f]{2}-(?!0{32})([\da-f]{32})-/.exec(parent)?.[1];

/** Expands a short topic name to a full name in the given project. */
export const fullTopicName = (topic: string, projectId: string): string =>
  topic.startsWith('projects/') ? topic : `projects/${projectId}/topics/${topic}`;

/** Lower-case hex SHA-256 of the UTF-8 text (**wire**: document ids are made of it). */
export const hash = (text: string): string => digest('sha256', text);

/**
 * The indexed form of a key (**wire**). Indexing sequential keys directly would create a hotspot.
 */
export const keyHashOf = (key: string): string => hash(key).slice(0, 16);

/** Firestore's limit for a document id, in bytes (`docs/internals/facts.md` B.8). */
export const documentIdBytes = 1_500;

const needsNoEscape = /^[A-Za-z\d-]+$/;

/**
 * A name as part of a document id (**wire**): `encodeURIComponent`, with `.`, `~` and `_` encoded
 * too, so that `~` can separate parts and no id is reserved.
 * @throws MALFORMED_MESSAGE for an empty name or a lone surrogate
 */
export function encodeName(name: string, what: string): string {
  if (name === '') throw malformed(`${what} is empty`);
  if (needsNoEscape.test(name)) return name;
  if (!name.isWellFormed()) throw malformed(`${what} holds a lone surrogate`);
  return encodeURIComponent(name).replace(
    /[.~_]/g,
    (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

/** `undefined` for a string that `encodeName` did not produce. */
export function decodeName(encoded: string): string | undefined {
  return attempted(() => decodeURIComponent(encoded));
}

/** The consumer whose encoded name is the first part of an id. */
export const consumerIn = (id: string): string | undefined =>
  id.includes('~') ? decodeName(id.slice(0, id.indexOf('~'))) : undefined;

/**
 * Joins encoded parts into a document id.
 * @throws MALFORMED_MESSAGE if the id is too long
 */
export function documentId(...parts: readonly string[]): string {
  const id = parts.join('~');
  if (id.length > documentIdBytes)
    throw malformed(
      `a document id of ${id.length} bytes is needed; at most ${documentIdBytes} are allowed`,
    );
  return id;
}

export const shards = 16;
/** The shard of a name. Shards let many processes divide their queries (**wire**). */
export const shardOf = (name: string): number =>
  Number.parseInt(hash(name).slice(0, 2), 16) % shards;

/** Pub/Sub's delivery count, which is available only with a dead-letter policy (**wire**). */
export const deadAttempts = 'ptk-dead-attempts';

/** Links a dead letter on a topic to the stored dead letter that it copies (**wire**). */
export const deadRecord = 'ptk-dead-record';

export const fullSubscriptionName = (name: string, projectId: string): string =>
  name.includes('/') ? name : `projects/${projectId}/subscriptions/${name}`;

/** `undefined` also if the attributes are malformed. */
export function validSequenceRefOf(message: Pick<Message, 'attributes'>): SequenceRef | undefined {
  try {
    return sequenceRefOf(message);
  } catch {
    return undefined;
  }
}

/** The fields that identify a message in the log. */
export const logIdsOf = (message: Pick<Message, 'messageId' | 'attributes'>) => ({
  messageId: message.messageId,
  traceId: traceIdOf(message),
});

export const filterAttributes = (
  attributes: Message['attributes'],
  isKept: (name: string) => boolean,
): Record<string, string> =>
  Object.fromEntries(Object.entries(attributes).filter(([name]) => isKept(name)));

/** A view of the same bytes, without a copy. */
export const asBuffer = (data: Uint8Array): Buffer =>
  Buffer.from(data.buffer, data.byteOffset, data.byteLength);

/** Whether an earlier delivery has used an attempt of the subscription's dead-letter policy. */
export const isCharged = ({ deliveryAttempt = 0 }: Message): boolean => deliveryAttempt > 1;
