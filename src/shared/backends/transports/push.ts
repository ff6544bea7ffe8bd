import { publishDeadLetter } from '../../core/dead-letter-log.ts';
import {
  type Context,
  lazyContext,
  transportVerdictOf,
  type Verdict,
  type VerdictHandler,
} from '../../core/delivery.ts';
import { errorCodeOf, failureOf, invalid, malformed, textOf } from '../../core/errors.ts';
import { checkHandler, checkParts } from '../../core/guards.ts';
import { tryParseJson } from '../../core/json.ts';
import { asBuffer, instantMsOf, logIdsOf, type Message } from '../../core/message.ts';
import { withGuardedObservers } from '../../core/observers.ts';
import type { DeadLetters, Log, System } from '../../core/ports.ts';
import { isWithoutMetadata, type PushHeaders, unwrappedMessage } from './push-unwrapped.ts';

export type PushAnswer = { readonly status: number; readonly text?: string };

export type PushParts = {
  readonly handle: VerdictHandler;
  readonly deadLetters: DeadLetters;
  readonly log: Log;
  /**
   * Stores the body of each invalid push request as a dead letter. If omitted, such requests get a
   * 400 response.
   */
  readonly strays?: DeadLetters | undefined;
  /**
   * Generates ids for `strays` and for unwrapped pushes without metadata. If omitted, those pushes
   * are treated as invalid.
   */
  readonly system?: Pick<System, 'randomId'>;
  /** The full subscription name to use for requests that do not include it. */
  readonly subscription?: string | undefined;
};

/** The prefix of generated message ids. */
const unnamed = 'unnamed-';

const withoutIds =
  'the push has no message id or attributes, so it cannot be deduplicated; add --push-no-wrapper-write-metadata to the subscription, or set a DEDUP_KEY from the payload';

const newSignal = () => new AbortController().signal;
const utf8 = new TextDecoder();

/** Only 102, 200, 201, 202 and 204 ack a push (`docs/internals/facts.md` A.9). */
const statusOfVerdict = (verdict: Verdict): number => {
  if (verdict.kind !== 'nack') return 204;
  return verdict.reason === 'failed' ? 500 : verdict.reason === 'storeUnavailable' ? 503 : 429;
};

/**
 * Creates a handler for Pub/Sub push requests: wrapped, unwrapped with or without metadata, or
 * CloudEvents in binary or structured mode. Any other body is stored in `strays` or rejected with
 * 400; it did not come from Pub/Sub and will not be redelivered.
 *
 * A push without metadata has no message id, so every delivery runs unless the dedup key comes from
 * the data.
 *
 * ```ts
 * const push = createPush({ handle: dedup(charge), deadLetters, log });
 * app.post('/', async ({ headers, body }, response) => void response.sendStatus((await push({ headers, body })).status));
 * ```
 */
export function createPush(parts: PushParts): (request: PushRequest) => Promise<PushAnswer> {
  checkParts('createPush', parts, { deadLetters: 'deadLetters', log: 'log' });
  parts = withGuardedObservers(parts);
  checkHandler('createPush', parts.handle);
  const read = createPushReader(parts);
  return async (request) => {
    const message = await read(request);
    // The signal never aborts. If the platform times out the request, the redelivered message joins
    // this run.
    return 'status' in message ? message : answerPush(parts, message, lazyContext(newSignal));
  };
}

/**
 * Parses push requests, and answers those that hold no message. It never rejects.
 * @param needsIds nacks an unwrapped push without metadata
 */
export function createPushReader(
  { log, strays, system, subscription }: Omit<PushParts, 'handle' | 'deadLetters'>,
  needsIds = false,
): (request: PushRequest) => Promise<Message | PushAnswer> {
  const unsaid = { subscription, newId: system && (() => unnamed + system.randomId()) };
  let hasReportedIds = false;
  const reportIds = ({ messageId }: Message) => {
    if (hasReportedIds || !messageId.startsWith(unnamed)) return;
    hasReportedIds = true;
    log.warn(
      { messageId },
      'pushes have no message ids: a redelivered message runs again unless its key is in the data',
    );
  };
  return async (request) => {
    try {
      const message = messageOf(request, unsaid);
      if (needsIds && message.messageId.startsWith(unnamed)) throw invalid(withoutIds);
      reportIds(message);
      return message;
    } catch (error) {
      const detail = textOf(error);
      log.error({ reason: detail }, 'push request rejected');
      if (errorCodeOf(error) !== 'MALFORMED_MESSAGE') return { status: 500 };
      if (!strays) return { status: 400, text: detail };
      // Keep the raw bytes if available; otherwise serialize the parsed body.
      const data = bytesOf(request) ?? Buffer.from(JSON.stringify(request.body ?? null));
      const stray = {
        ...nothingKnown,
        messageId: unsaid.newId?.() ?? 'none',
        subscription: subscription ?? '',
        data,
      };
      try {
        await strays.publish(stray, { kind: 'deadLetter', reason: 'malformed', detail });
        return { status: 204 };
      } catch (cause) {
        log.error({ reason: textOf(cause) }, 'dead letter not published');
        return { status: 500 };
      }
    }
  };
}

/** Handles a pushed message, and stores its dead letter. It never rejects. */
export async function answerPush(
  { handle, deadLetters, log }: Pick<PushParts, 'handle' | 'deadLetters' | 'log'>,
  message: Message,
  context: Context,
): Promise<PushAnswer> {
  const about = logIdsOf(message);
  try {
    const verdict = transportVerdictOf(await handle(message, context));
    if (verdict.kind === 'deadLetter') {
      await publishDeadLetter({ log, deadLetters }, message, verdict);
    } else {
      log.debug(
        { ...about, reason: verdict.reason },
        verdict.kind === 'nack' ? 'not acked' : 'acked',
      );
    }
    return { status: statusOfVerdict(verdict) };
  } catch (error) {
    log.error({ ...about, code: errorCodeOf(error), ...failureOf(error) }, 'delivery failed');
    return { status: 500 };
  }
}

/**
 * The push body for a message, as Pub/Sub would send it:
 * `body: JSON.stringify(envelopeOf(message))`.
 */
export function envelopeOf(message: Message): object {
  const { messageId, attributes, orderingKey, publishTimeMs, subscription, deliveryAttempt } =
    message;
  const publishTime =
    publishTimeMs === undefined ? undefined : new Date(publishTimeMs).toISOString();
  return {
    message: {
      data: Buffer.from(message.data).toString('base64'),
      attributes,
      messageId,
      message_id: messageId,
      ...(publishTime && { publishTime, publish_time: publishTime }),
      ...(orderingKey !== '' && { orderingKey }),
    },
    subscription,
    ...(deliveryAttempt !== undefined && { deliveryAttempt }),
  };
}

export type PushRequest = {
  /** Node's request headers, or a Fetch API `Headers` object. */
  readonly headers: PushHeaders | Iterable<readonly [string, string]>;
  /** The parsed body: an object, a string or bytes. If omitted, `rawBody` is used. */
  readonly body?: unknown;
  /**
   * The raw request bytes. They are the data of an unwrapped push, and are stored if an invalid
   * request is dead-lettered.
   */
  readonly rawBody?: Uint8Array | ArrayBuffer | undefined;
};

/** Fallbacks for values that a request may omit. */
export type Unsaid = {
  /** The full subscription name to use for messages that do not include it. */
  readonly subscription?: string | undefined;
  /** Generates an id for a message that has none. If omitted, such a request is invalid. */
  readonly newId?: (() => string) | undefined;
};

/**
 * Parses a push request into a message: `messageOf({ headers: request.headers, rawBody })`. Accepts
 * wrapped and unwrapped pushes, CloudEvents and background function events.
 * @throws MALFORMED_MESSAGE for any other request
 * @throws INVALID_SETTINGS if a body parser discarded the raw bytes of an unwrapped push
 */
export function messageOf(
  request: PushRequest,
  { subscription = '', newId }: Unsaid = {},
): Message {
  const headers = headersOf(request);
  const [body, data] = [bodyOf(request), bytesOf(request)];
  const [envelopeId, headerId] = [idOfEnvelope(body), headers['x-goog-pubsub-message-id']];
  // A proxy may add the header to a wrapped push, and unwrapped data may look like an envelope with
  // a different id.
  if (headerId !== undefined && envelopeId !== headerId) {
    if (!data)
      throw invalid(
        'a parser has read the body of a push without wrapper: give its bytes as rawBody',
      );
    text(headerId, 'x-goog-pubsub-message-id');
    return unwrappedMessage(headers, data);
  }
  const isBare = newId && data?.length && envelopeId === undefined && isWithoutMetadata(headers);
  if (!isBare && !isWholeEnvelope(isMessageEvent(body) ? body.data : body))
    refuseOtherEvent(headers['ce-type'] ?? eventTypeOf(body));
  if (isMessageEvent(body) && !isBare)
    return wrappedMessage(body.data, {
      ...(typeof body.id === 'string' && { 'ce-id': body.id }),
      ...headers,
    });
  const event = backgroundEvent(body);
  if (event) return wrappedMessage({ message: event, subscription }, headers);
  if (isBare) return { ...nothingKnown, messageId: newId(), subscription, data };
  const isStructured = /^application\/cloudevents\+json/i.test(String(headers['content-type']));
  return wrappedMessage(isStructured ? asObject(body, 'the CloudEvent').data : body, headers);
}

/**
 * Parses a function's arguments into a message. Accepts a CloudEvent, including one from Firebase's
 * `onMessagePublished`, or the data and context of a background function.
 * @throws MALFORMED_MESSAGE for anything else
 */
export function messageOfEvent(event: unknown, context?: unknown): Message {
  const isBackground =
    isObject(context) && typeof context.eventId === 'string' && !isMessageEvent(event);
  return messageOf({
    headers: {},
    body: asObject(isBackground ? { data: event, context } : event, 'the event'),
  });
}

/** The type of a whole CloudEvent or of a background function's event. A push envelope has none. */
function eventTypeOf(body: unknown): unknown {
  if (!isObject(body) || idOfEnvelope(body) !== undefined) return undefined;
  return (
    body.type ?? body.eventType ?? (isObject(body.context) ? body.context.eventType : undefined)
  );
}

/**
 * An envelope with a message id, and with data or a subscription, is from Pub/Sub even if an event
 * router has given it another type.
 */
function isWholeEnvelope(envelope: unknown): boolean {
  if (idOfEnvelope(envelope) === undefined) return false;
  const { message, subscription } = Object(envelope);
  return (
    (typeof message.data === 'string' && message.data !== '') ||
    /^projects\/[^/]+\/subscriptions\//.test(String(subscription))
  );
}

/**
 * Matches the CloudEvent type, its Knative predecessor, and both generations of background events.
 */
const pubsubEventType = /pubsub.*publish/i;

/**
 * The data of another service's event may look like an envelope, and would be acked as an empty
 * message.
 */
function refuseOtherEvent(type: unknown): void {
  if (typeof type !== 'string' || type === '' || pubsubEventType.test(type)) return;
  throw malformed(
    `the event has the type ${JSON.stringify(type.slice(0, 100))}, but only Pub/Sub events (google.cloud.pubsub.topic.v1.messagePublished) are accepted; publish the event to a topic, or deduplicate it with createIdempotent`,
  );
}

/** Whether a body is a whole CloudEvent of Pub/Sub, whose data is the push envelope. */
const isMessageEvent = (body: unknown): body is { readonly id?: unknown; readonly data: object } =>
  isObject(body) &&
  body.message === undefined &&
  isObject(body.data) &&
  isObject(body.data.message);

/** The default fields of a message that has only data. */
const nothingKnown = {
  attributes: {},
  orderingKey: '',
  publishTimeMs: undefined,
  deliveryAttempt: undefined,
} as const;

const headersOf = ({ headers }: PushRequest): PushHeaders =>
  Symbol.iterator in headers
    ? Object.fromEntries(headers as Iterable<readonly [string, string]>)
    : headers;

/** The raw body, or `undefined` if a parser consumed it. */
function bytesOf(request: PushRequest): Buffer | undefined {
  const { body, rawBody: sent = body } = request;
  if (sent instanceof Uint8Array) return asBuffer(sent);
  if (sent instanceof ArrayBuffer) return Buffer.from(sent);
  if (typeof sent === 'string') return Buffer.from(sent);
  const headers = headersOf(request);
  const isEmpty = headers['transfer-encoding'] === undefined && !Number(headers['content-length']);
  return body === undefined && isEmpty ? Buffer.of() : undefined;
}

/** The parsed body, or else the raw body parsed as JSON. */
const bodyOf = (request: PushRequest): unknown =>
  isObject(request.body) ? request.body : tryParseJson(utf8.decode(bytesOf(request)));

function wrappedMessage(body: unknown, headers: PushHeaders): Message {
  const { message, subscription, deliveryAttempt } = asObject(body, 'the push body');
  const pushed = asObject(message, 'message');
  refuseOtherContent(pushed);
  const messageId = text(
    pushed.messageId ?? pushed.message_id ?? headers['ce-id'],
    'message.messageId',
  );
  const data = pushed.data ?? '';
  if (typeof data !== 'string' || !isBase64(data)) throw malformed('message.data is not base64');
  return {
    messageId,
    data: Buffer.from(data, 'base64'),
    attributes: checkedAttributes(pushed.attributes ?? {}),
    orderingKey: typeof pushed.orderingKey === 'string' ? pushed.orderingKey : '',
    publishTimeMs: instantMsOf(pushed.publishTime ?? pushed.publish_time),
    subscription: text(subscription ?? '', 'subscription', true),
    deliveryAttempt: typeof deliveryAttempt === 'number' ? deliveryAttempt : undefined,
  };
}

const messageField = /^(data|attributes|message_?id|publish_?time|ordering_?key|@type)$/i;

/**
 * An event whose type is missing or resembles Pub/Sub's may have an unrelated `message`. Reading
 * that as an empty message would lose its content.
 */
function refuseOtherContent(message: Record<string, unknown>): void {
  if (message.data || message.attributes) return;
  if (Object.keys(message).some((name) => !messageField.test(name)))
    throw malformed(
      'message is not a Pub/Sub message: it has other fields, and neither data nor attributes',
    );
}

/** Returns `undefined` if the body is not a push envelope. */
function idOfEnvelope(body: unknown): unknown {
  const message = isObject(body) ? body.message : undefined;
  return isObject(message) ? (message.messageId ?? message.message_id) : undefined;
}

/** Converts a background function event to a message, taking the id and time from its context. */
function backgroundEvent(body: unknown): object | undefined {
  if (!isObject(body) || !isObject(body.data)) return undefined;
  const { eventId, timestamp, eventType } = isObject(body.context)
    ? { eventType: 'pubsub', ...body.context }
    : body;
  // Other services send events of the same shape that do not contain a message.
  if (typeof eventId !== 'string' || !String(eventType).includes('pubsub')) return undefined;
  if (body.data.data === undefined && body.data.attributes === undefined) return undefined;
  return { publishTime: timestamp, ...body.data, messageId: eventId };
}

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' &&
  value !== null &&
  !Array.isArray(value) &&
  !(value instanceof Uint8Array) &&
  !(value instanceof ArrayBuffer);

function asObject(value: unknown, what: string): Record<string, unknown> {
  if (!isObject(value)) throw malformed(`${what} is missing or not an object`);
  return value;
}

function text(value: unknown, what: string, emptyAllowed = false): string {
  if (typeof value !== 'string' || (value === '' && !emptyAllowed))
    throw malformed(`${what} is missing or not a string`);
  return value;
}

function checkedAttributes(value: unknown): Record<string, string> {
  const attributes = asObject(value, 'message.attributes');
  for (const [name, attribute] of Object.entries(attributes))
    text(attribute, `message.attributes.${name}`, true);
  return attributes as Record<string, string>;
}

/**
 * Accepts both alphabets, with or without padding. `Buffer.from` would silently skip invalid
 * characters.
 */
const isBase64 = (data: string): boolean =>
  /^[A-Za-z0-9+/_-]*={0,2}$/.test(data) && data.replace(/=+$/, '').length % 4 !== 1;
