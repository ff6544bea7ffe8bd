import { malformed, ToolkitError } from './errors.ts';
import { attribute, type OutgoingMessage } from './message.ts';

/** The type of a value, for error messages that must not quote the value. */
export const typeNameOf = (value: unknown): string =>
  value === null
    ? 'null'
    : typeof value === 'object'
      ? Object.prototype.toString.call(value).slice(8, -1)
      : typeof value;

/** @throws MALFORMED_MESSAGE if the value is not a string or cannot be encoded as UTF-8 */
export function checkedText(value: unknown, field: string): string {
  if (typeof value !== 'string')
    throw malformed(`${field} is of type ${typeNameOf(value)}; it must be a string`);
  if (!value.isWellFormed()) throw malformed(`${field} holds a lone surrogate`);
  return value;
}

/**
 * Copies a string (as UTF-8) or binary data, so that later changes by the caller have no effect.
 * @throws MALFORMED_MESSAGE
 */
export function bytesOf(data: unknown): Uint8Array {
  if (typeof data === 'string') return Buffer.from(checkedText(data, 'data'));
  const isView = ArrayBuffer.isView(data);
  const buffer = isView ? data.buffer : data;
  if (!isBuffer(buffer))
    throw malformed(
      `data is of type ${typeNameOf(data)}; it must be bytes or a string; use json for other values`,
    );
  if ('detached' in buffer && buffer.detached)
    throw malformed(
      'data is in a detached buffer; copy it before transferring it to another thread',
    );
  return Buffer.from(
    isView ? new Uint8Array(buffer, data.byteOffset, data.byteLength) : new Uint8Array(buffer),
  );
}

/** Checks the type name, because sandboxes such as those of test runners have their own classes. */
const isBuffer = (value: unknown): value is ArrayBufferLike =>
  /^(Shared)?ArrayBuffer$/.test(typeNameOf(value));

/** @throws MALFORMED_MESSAGE naming the attribute that is not a string */
export function checkedAttributes(attributes: unknown): OutgoingMessage['attributes'] {
  if (attributes === undefined || attributes === null) return {};
  if (typeNameOf(attributes) !== 'Object')
    throw malformed(
      `attributes is of type ${typeNameOf(attributes)}; it must be an object with string values`,
    );
  const checked = { ...attributes };
  for (const [name, value] of Object.entries(checked)) {
    checkedText(name, 'the name of an attribute');
    checkedText(value, `attributes.${shown(name)}`);
  }
  return checked as OutgoingMessage['attributes'];
}

/** Omits the property if the ordering key is missing or empty. @throws MALFORMED_MESSAGE */
export function checkedOrderingKey(orderingKey: unknown): Pick<OutgoingMessage, 'orderingKey'> {
  const isNone = orderingKey === undefined || orderingKey === null || orderingKey === '';
  return isNone ? {} : { orderingKey: checkedText(orderingKey, 'orderingKey') };
}

/**
 * Validates a message so that the Pub/Sub client does not coerce it. The client would treat a
 * string as base64, an object as empty data, and `null` as "null".
 * @throws MALFORMED_MESSAGE naming the field
 */
export function checkedMessage(message: unknown): OutgoingMessage {
  if (typeof message !== 'object' || message === null)
    throw malformed(`the message is of type ${typeNameOf(message)}; it must be an object`);
  const { data, attributes, orderingKey } = message as Partial<
    Record<keyof OutgoingMessage, unknown>
  >;
  return {
    data: bytesOf(data),
    attributes: checkedAttributes(attributes),
    ...checkedOrderingKey(orderingKey),
  };
}

/** Pub/Sub's limit for a message, and for a request to publish (`docs/internals/facts.md` A.3). */
export const maxMessageBytes = 10_000_000;

/** The size of a message as Pub/Sub counts it, in bytes. */
export function sizeOf({ data, attributes, orderingKey = '' }: OutgoingMessage): number {
  let bytes = data.length + Buffer.byteLength(orderingKey);
  for (const name in attributes)
    bytes += Buffer.byteLength(name) + Buffer.byteLength(attributes[name] ?? '');
  return bytes;
}

/**
 * Pub/Sub's limits for a message (`docs/internals/facts.md` A.3): how many attributes, and lengths
 * in bytes.
 */
export const messageLimits = { attributes: 100, name: 256, value: 1_024, orderingKey: 1_024 };

/**
 * Pub/Sub accepts only the prefix of Google's own clients, which set the trace and schema
 * attributes.
 */
const reservedName = /^(?!googclient_)[Gg][Oo]{2}[Gg]/;

/** The fields that the caller wrote, which errors name instead of their attributes. */
const fieldOfAttribute = new Map<string, string>([
  [attribute.key, 'key'],
  [attribute.stream, 'stream'],
]);

/**
 * Rejects attributes and ordering keys that Pub/Sub would reject at publish time, which may be a
 * year later.
 * @throws MESSAGE_TOO_LARGE, or MALFORMED_MESSAGE for an empty or reserved attribute name
 */
export function refuseUnpublishable({
  attributes,
  orderingKey = '',
}: Omit<OutgoingMessage, 'data'>): void {
  const count = Object.keys(attributes).length;
  if (count > messageLimits.attributes)
    throw tooMuch(`the message has ${count} attributes`, messageLimits.attributes);
  for (const name in attributes) {
    if (name === '') throw malformed('an attribute of the message has an empty name');
    if (reservedName.test(name))
      throw malformed(
        `the attribute name ${shown(name)} starts with "goog", which Pub/Sub reserves; rename the attribute`,
      );
    refuseLonger(name, messageLimits.name, () => `the attribute name ${shown(name)}`);
    refuseLonger(
      attributes[name] ?? '',
      messageLimits.value,
      () => fieldOfAttribute.get(name) ?? `the value of attribute ${shown(name)}`,
    );
  }
  refuseLonger(orderingKey, messageLimits.orderingKey, () => 'the ordering key');
}

function refuseLonger(text: string, mostBytes: number, what: () => string): void {
  // A UTF-16 code unit takes at most three bytes in UTF-8, so short text needs no measuring.
  if (text.length * 3 <= mostBytes) return;
  const bytes = Buffer.byteLength(text);
  if (bytes > mostBytes) throw tooMuch(`${what()} takes ${bytes} bytes`, mostBytes);
}

const tooMuch = (what: string, allowed: number) =>
  new ToolkitError('MESSAGE_TOO_LARGE', `${what}; at most ${allowed} are allowed`);
const shown = (name: string): string => (name.length > 40 ? `${name.slice(0, 40)}…` : name);

/** Adds optional attributes, unless the message would then exceed Pub/Sub's limits. */
export function withAttributesThatFit(
  message: OutgoingMessage,
  optional: OutgoingMessage['attributes'],
): OutgoingMessage {
  const extended = { ...message, attributes: { ...message.attributes, ...optional } };
  const fits =
    Object.keys(extended.attributes).length <= messageLimits.attributes &&
    sizeOf(extended) <= maxMessageBytes;
  return fits ? extended : message;
}
