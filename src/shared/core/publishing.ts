import { dueOf, instantOf } from './due.ts';
import { errorCodeOf, malformed } from './errors.ts';
import { checkParts } from './guards.ts';
import { warnOfIgnored } from './ignored-members.ts';
import { attribute, type OutgoingMessage } from './message.ts';
import { bytesOf, checkedAttributes, checkedOrderingKey, refuseUnpublishable, typeNameOf } from './message-limits.ts';
import type { Publisher, System } from './ports.ts';

/** A value that JSON can hold; a class with a `toJSON` may say itself what it is. */
export type Json = string | number | boolean | object | null;

export type Draft = {
  /** Text, which is sent as UTF-8, or the bytes of any view, as they are at the call. */
  readonly data: string | ArrayBufferView | ArrayBufferLike;
  readonly json?: undefined;
  readonly attributes?: Readonly<Record<string, string>>;
  readonly orderingKey?: string;
  /** Names the logical message. Give your own (an order's id, say) where you may publish again after an error. */
  readonly key?: string;
  /** Ms since 1970. A second call after an error with the same instant and the same `key` makes no second delayed message. */
  readonly deliverAtMs?: number;
  /** Counted from when Pub/Sub takes the message, whatever the clock here says. A second call makes another delayed message. */
  readonly delayMs?: number;
};

/** A draft with `data`, or the same with a value as `json` in their place. */
export type WithBody<D extends Draft> = D | (Omit<D, 'data' | 'json'> & { readonly data?: undefined; readonly json: Json });

/** Pub/Sub allows 100 attributes; the toolkit needs room for its own on every hop. */
export const ownAttributes = 85;

/**
 * The message of a draft, with its key and its due instant. Make it before the first try to publish, so that every copy carries the same ones. What the
 * caller does to the draft later changes nothing.
 * @throws MALFORMED_MESSAGE, MESSAGE_TOO_LARGE
 * @example
 * const message = stamped({ key: 'order-17', json: { id: 17 } }, system);
 * await publisher.publish('orders', [message]);
 */
export function stamped(draft: WithBody<Draft>, system: System): OutgoingMessage {
  warnOfIgnored('a draft', draft);
  const nowMs = system.clock.nowMs();
  const message = drafted(draft, system, nowMs);
  const { [attribute.delayMs]: delay, [attribute.deliverAt]: deliverAt } = draft.attributes ?? {};
  if (draft.delayMs === undefined && delay === undefined && !/^p/i.test(deliverAt ?? '')) return message;
  return { ...message, attributes: { ...message.attributes, [attribute.delayFrom]: new Date(nowMs).toISOString() } };
}

/** The same for a message that is stored first, and published at some time later: its delay counts from now. */
export function drafted(draft: WithBody<Draft>, { clock, randomId }: System, nowMs = clock.nowMs()): OutgoingMessage {
  const data = bodyOf(draft);
  const own = checkedAttributes(draft.attributes);
  const count = Object.keys(own).length;
  if (count > ownAttributes) throw malformed(`the message has ${count} attributes; at most ${ownAttributes} are allowed`);
  const given = { ...own, ...dueAttributes(draft, nowMs) };
  const key = draft.key === undefined ? (given[attribute.key] ?? randomId()) : draft.key;
  if (typeof key !== 'string') throw malformed(`key is of type ${typeNameOf(key)}; it must be text`);
  if (key.trim() === '' || !key.isWellFormed()) throw malformed('the key of the message is empty or no well-formed text');
  const due = dueOf({ attributes: given, publishTimeMs: nowMs });
  const { [attribute.delayMs]: _, [attribute.numberedOnce]: __, ...attributes } = given;
  const message = {
    data,
    attributes: { ...attributes, [attribute.key]: key, ...(due && { [attribute.deliverAt]: new Date(due.dueAtMs).toISOString() }) },
    ...checkedOrderingKey(draft.orderingKey),
  };
  refuseUnpublishable(message);
  return message;
}

function bodyOf({ data, json }: WithBody<Draft>): Uint8Array {
  if (json === undefined) return bytesOf(data);
  if (data !== undefined) throw malformed('data and json are both set; a message has one body');
  return bytesOf(jsonTextOf(json));
}

function dueAttributes({ deliverAtMs, delayMs }: Pick<Draft, 'deliverAtMs' | 'delayMs'>, nowMs: number): Record<string, string> {
  if (deliverAtMs !== undefined && delayMs !== undefined) throw malformed('deliverAtMs and delayMs are both set');
  if (delayMs !== undefined) {
    // Text of digits, as an environment variable holds it, is a number too.
    const isNumber = typeof delayMs === 'number' || (typeof delayMs === 'string' && /^\d/.test(delayMs));
    if (!isNumber) throw malformed(`delayMs is of type ${typeNameOf(delayMs)}; it must be a number`);
    return { [attribute.delayMs]: String(Math.ceil(delayMs)) };
  }
  if (deliverAtMs === undefined) return {};
  return { [attribute.deliverAt]: new Date(instantOf({ at: deliverAtMs }, nowMs, 'deliverAtMs')).toISOString() };
}

/**
 * Publishes to one topic. Copies that the service's retries make, or yours with the same `key`, are one message to `dedup`.
 *
 * @example
 * const publish = createPublisher({ publisher: pubsubPublisher(new PubSub(keepalive)), topic: 'orders', system });
 * await publish({ key: 'order-17', json: { id: 17 } });
 */
export function createPublisher(parts: {
  publisher: Publisher;
  topic: string;
  system: System;
}): (draft: WithBody<Draft>) => Promise<{ messageId: string; key: string }> {
  checkParts('createPublisher', parts, { publisher: 'publisher', system: 'system' });
  return async (draft) => {
    const message = stamped(draft, parts.system);
    const [messageId = ''] = await parts.publisher.publish(parts.topic, [message]);
    return { messageId, key: message.attributes[attribute.key] ?? '' };
  };
}

/** Objects of other types show nothing in JSON (a `Map`, a promise), or not what they are (bytes). */
export const plainTypes = new Set(['Object', 'Array', 'Number', 'String', 'Boolean']);

/**
 * The JSON of a value. A member that is `undefined` is left out; whatever else JSON would leave out or change untold is refused.
 * @throws MALFORMED_MESSAGE, which quotes nothing of the value
 */
export function jsonTextOf(value: unknown): string {
  try {
    return JSON.stringify(value, function (this: Readonly<Record<string, unknown>>, name, shown: unknown) {
      const fault = faultOf(this[name], shown, Array.isArray(this));
      if (fault !== undefined) throw malformed(`json holds ${fault}, which JSON has not`);
      return shown;
    });
  } catch (error) {
    if (errorCodeOf(error)) throw error;
    // The text of `JSON.stringify`'s own error names members of the value.
    throw malformed('json cannot be written: it holds itself, is nested too deep, or has a toJSON that throws');
  }
}

/** @param shown what its `toJSON`, if it has one, made of the value */
function faultOf(value: unknown, shown: unknown, isInList: boolean): string | undefined {
  if (shown === undefined) return isInList ? 'a list with undefined in it' : undefined;
  if (typeof shown === 'number') return Number.isFinite(shown) ? undefined : 'a number that is not finite';
  if (shown === null) return typeNameOf(value) === 'Date' ? 'a Date without a time' : undefined;
  if (typeof shown === 'string' || typeof shown === 'boolean') return undefined;
  const type = ArrayBuffer.isView(value) ? typeNameOf(value) : typeNameOf(shown);
  return plainTypes.has(type) ? undefined : `a value of type ${type}`;
}
