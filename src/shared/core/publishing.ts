import { droppedContentOf } from './dropped-content.ts';
import { dueOf, dueTimestampOf, refuseTimeAsDelay } from './due.ts';
import { errorCodeOf, malformed } from './errors.ts';
import { refuseIgnored } from './ignored-members.ts';
import { withBigints } from './json.ts';
import { attribute, type OutgoingMessage } from './message.ts';
import {
  bytesOf,
  checkedAttributes,
  checkedOrderingKey,
  refuseUnpublishable,
  typeNameOf,
} from './message-limits.ts';
import type { System } from './ports.ts';

/** A JSON-serializable value, including objects with a `toJSON` method. */
export type Json = string | number | bigint | boolean | object | null;

export type Draft = {
  /** The payload: a string (sent as UTF-8) or binary data, which is copied during the call. */
  readonly data: string | ArrayBufferView | ArrayBufferLike;
  readonly json?: undefined;
  readonly attributes?: Readonly<Record<string, string>>;
  readonly orderingKey?: string;
  /**
   * The idempotency key; random by default. Set it, for example to an order id, if you might
   * publish again after an error.
   */
  readonly key?: string;
  /**
   * The delivery time in ms since the Unix epoch. Retrying with the same time and `key` does not
   * create a second delayed message.
   */
  readonly deliverAtMs?: number;
  /**
   * The delay in ms from when Pub/Sub accepts the message, regardless of the local clock. Each call
   * creates a new delayed message.
   */
  readonly delayMs?: number;
};

/** A draft whose payload is either `data` or `json`. */
export type WithBody<D extends Draft> =
  D | (Omit<D, 'data' | 'json'> & { readonly data?: undefined; readonly json: Json });

/**
 * The limit on a user's attributes. Pub/Sub allows 100, and the toolkit adds its own on every hop.
 */
export const ownAttributes = 85;

/**
 * Builds a message from a draft and assigns its key and due time. Call it once, before the first
 * publish attempt, so that retries carry the same values. Later changes to the draft have no
 * effect.
 * @throws MALFORMED_MESSAGE, MESSAGE_TOO_LARGE
 * @example
 * const message = stamped({ key: 'order-17', json: { id: 17 } }, system);
 * await publisher.publish('orders', [message]);
 */
export function stamped(draft: WithBody<Draft>, system: System): OutgoingMessage {
  refuseIgnored('a draft', draft);
  const nowMs = system.clock.nowMs();
  const message = drafted(draft, system, nowMs);
  const { [attribute.delayMs]: delay, [attribute.deliverAt]: deliverAt } = draft.attributes ?? {};
  if (draft.delayMs === undefined && delay === undefined && !/^-?p/i.test(deliverAt ?? ''))
    return message;
  return {
    ...message,
    attributes: { ...message.attributes, [attribute.delayFrom]: new Date(nowMs).toISOString() },
  };
}

/**
 * Like `stamped`, for a message that is stored now and published later. Its delay counts from now.
 */
export function drafted(
  draft: WithBody<Draft>,
  { clock, randomId }: System,
  nowMs = clock.nowMs(),
): OutgoingMessage {
  const data = bodyOf(draft);
  const own = checkedAttributes(draft.attributes);
  const count = Object.keys(own).length;
  if (count > ownAttributes)
    throw malformed(`the message has ${count} attributes; at most ${ownAttributes} are allowed`);
  const given = { ...own, ...dueAttributes(draft, nowMs) };
  const key = draft.key === undefined ? (given[attribute.key] ?? randomId()) : draft.key;
  if (typeof key !== 'string')
    throw malformed(`key is of type ${typeNameOf(key)}; it must be a string`);
  if (key.trim() === '' || !key.isWellFormed())
    throw malformed('the key of the message is empty or not a well-formed string');
  const due = dueOf({ attributes: given, publishTimeMs: nowMs });
  const {
    [attribute.delayMs]: _delayMs,
    [attribute.numberedOnce]: _numberedOnce,
    [attribute.replayed]: _replayed,
    ...attributes
  } = given;
  const message = {
    data,
    attributes: {
      ...attributes,
      [attribute.key]: key,
      ...(due && { [attribute.deliverAt]: new Date(due.dueAtMs).toISOString() }),
    },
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

function dueAttributes(
  { deliverAtMs, delayMs }: Pick<Draft, 'deliverAtMs' | 'delayMs'>,
  nowMs: number,
): Record<string, string> {
  if (deliverAtMs !== undefined && delayMs !== undefined)
    throw malformed('deliverAtMs and delayMs are both set');
  if (delayMs !== undefined) {
    // Also accept a numeric string, such as the value of an environment variable.
    const isNumber =
      typeof delayMs === 'number' || (typeof delayMs === 'string' && /^\d/.test(delayMs));
    if (!isNumber)
      throw malformed(`delayMs is of type ${typeNameOf(delayMs)}; it must be a number`);
    const waitMs = Math.ceil(delayMs);
    if (waitMs < 0)
      throw malformed(`${attribute.delayMs} is "${waitMs}"; delayMs must be a number of ms from 0`);
    refuseTimeAsDelay(waitMs, 'delayMs', 'deliverAtMs');
    return { [attribute.delayMs]: String(waitMs) };
  }
  if (deliverAtMs === undefined) return {};
  return {
    [attribute.deliverAt]: new Date(
      dueTimestampOf({ at: deliverAtMs }, nowMs, 'deliverAtMs'),
    ).toISOString(),
  };
}

/**
 * Serializes a value, omitting `undefined` properties and writing a bigint as an integer. Rejects
 * anything else that JSON would silently drop or change.
 * @throws MALFORMED_MESSAGE, without quoting the value
 */
export function jsonTextOf(value: unknown): string {
  try {
    return JSON.stringify(
      value,
      function (this: Readonly<Record<string, unknown>>, name, shown: unknown) {
        const given = this[name];
        // A program's own `BigInt.prototype.toJSON` may round.
        if (typeof given === 'bigint' && typeof shown === 'number') return withBigints(name, given);
        const fault = faultOf(given, shown, Array.isArray(this));
        if (fault !== undefined) throw malformed(`json holds ${fault}`);
        return withBigints(name, shown);
      },
    );
  } catch (error) {
    if (errorCodeOf(error)) throw error;
    // The original error message would reveal property names from the payload.
    throw malformed(
      'json cannot be serialized: it has a circular reference, is nested too deeply, or has a toJSON that throws',
    );
  }
}

/** @param shown the value after its `toJSON` method, if any, was applied */
function faultOf(value: unknown, shown: unknown, isInList: boolean): string | undefined {
  if (shown === undefined) return isInList ? unfit('a list with undefined in it') : undefined;
  if (typeof shown === 'number')
    return Number.isFinite(shown) ? undefined : unfit('a number that is not finite');
  if (shown === null) return typeNameOf(value) === 'Date' ? unfit('an invalid Date') : undefined;
  if (typeof shown === 'object') return droppedContentOf(ArrayBuffer.isView(value) ? value : shown);
  return typeof shown === 'function' || typeof shown === 'symbol'
    ? unfit(`a value of type ${typeof shown}`)
    : undefined;
}

const unfit = (what: string): string => `${what}, which JSON cannot represent`;
