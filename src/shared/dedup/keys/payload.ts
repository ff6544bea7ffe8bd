import { JSONPathEnvironment, type JSONPathQuery, type JSONValue, jsonpath } from 'json-p3';
import { attempted, invalid, malformed, ToolkitError, textOf } from '../../core/errors.ts';
import { describeType } from '../../core/guards.ts';
import { checkedKey, type Message } from '../../core/message.ts';
import { fingerprintOfPieces, joined, parsed, writeValue } from './canonical.ts';

export const missing = (message: string): ToolkitError => new ToolkitError('KEY_MISSING', message);

const isIndex = (name: string): boolean =>
  name === String(Number(name) >>> 0) && name !== '4294967295';

/**
 * The order of several matches must not depend on the publisher. This visits properties as if the
 * canonical form had been parsed: array indexes first, as in every object, and then the sorted rest.
 */
const environment = Object.assign(new JSONPathEnvironment(), {
  *entries(object: Members) {
    const names = Object.keys(object);
    const others = names.splice(names.findLastIndex(isIndex) + 1).sort();
    for (const name of names.concat(others)) yield [name, object[name]];
  },
});

/** Even `lazyQuery` collects all matches of a selector, at over 100 bytes each. */
function withLazySelectors(query: JSONPathQuery): JSONPathQuery {
  for (const selector of query.segments.flatMap(({ selectors }) => selectors)) {
    Object.assign(selector, { resolve: selector.lazyResolve });
    if (!(selector instanceof jsonpath.selectors.FilterSelector)) continue;
    // The queries inside a filter stay eager. They throw for a huge result, where lazy ones collect it.
    const evaluate = selector.expression.evaluate.bind(selector.expression);
    selector.expression.evaluate = (context) => evaluate({ ...context, lazy: false });
  }
  return query;
}

/** @throws INVALID_SETTINGS */
export function compiled(path: string): JSONPathQuery {
  if (typeof path !== 'string')
    throw invalid(`a JSONPath must be a string such as $.id, not ${describeType(path)}`);
  try {
    return withLazySelectors(environment.compile(path));
  } catch (error) {
    throw invalid(
      `the JSONPath ${JSON.stringify(path)} cannot be read: ${textOf(error)}; write a path such as $.id`,
    );
  }
}

/**
 * The value at a JSONPath, which must match exactly one value.
 * @throws KEY_MISSING, MALFORMED_MESSAGE
 */
export function valueAt(query: JSONPathQuery, path: string, payload: JSONValue): JSONValue {
  let value: JSONValue = null;
  let count = 0;
  try {
    // Uses `lazyQuery`, because `query` would put all matches on the call stack.
    for (const node of query.lazyQuery(payload)) {
      value = node.value;
      count++;
    }
  } catch {
    throw malformed(`the payload is nested too deeply for ${path}`);
  }
  if (count > 1)
    throw malformed(`${path} finds ${count} values in the payload; a key needs exactly one`);
  if (count === 0) throw missing(`the payload has nothing at ${path}`);
  return value;
}

/**
 * The fingerprint of the canonical form of all values at the given paths, or `undefined` if there
 * are no non-null matches.
 * @throws if a value cannot be read or serialized
 */
export function fieldsFingerprintOf(
  queries: readonly JSONPathQuery[],
  payload: JSONValue,
): string | undefined {
  let [hasValue, hasSeveral] = [false, false];
  // Canonical JSON contains no line feeds or tabs, so these separators are unambiguous.
  const fingerprint = fingerprintOfPieces((write) => {
    for (const [place, query] of queries.entries()) {
      if (place > 0) write('\t');
      let count = 0;
      for (const { value } of query.lazyQuery(payload)) {
        if (count++ > 0) write('\n');
        hasValue ||= value !== null;
        writeValue(value, write);
      }
      hasSeveral ||= count > 1;
    }
  }, {});
  // Stored fingerprints compare the bytes if there are several matches and a lone surrogate anywhere.
  if (hasSeveral) writeValue(payload, () => {});
  return hasValue ? fingerprint : undefined;
}

/**
 * Canonical JSON (RFC 8785), or what `read` makes of its pieces. Errors name the location but never
 * quote the payload.
 * @throws KEY_MISSING for null; MALFORMED_MESSAGE
 */
export function canonical(value: JSONValue, place: string, read = joined): string {
  if (value === null) throw missing(`${place} is null`);
  if (typeof value === 'string' && value.trim() === '') throw malformed(`${place} is empty`);
  try {
    return read((write) => writeValue(value, write));
  } catch {
    throw malformed(`${place} holds a lone surrogate`);
  }
}

/**
 * Validates part of a key without shortening it; an overlong key is hashed as a whole.
 * @throws MALFORMED_MESSAGE if the value is empty or not a well-formed string
 */
export function keyPart(value: string, what: string): string {
  checkedKey(value, what);
  return value;
}

type EventIdentity = { readonly source: string; readonly id: string };

/**
 * Reads a CloudEvent's source and id from the attributes (binary mode) or else the JSON payload
 * (structured mode), following the Pub/Sub binding.
 * @throws KEY_MISSING if the message is not a CloudEvent, is a batch or has a non-JSON format;
 * MALFORMED_MESSAGE
 */
export function eventIdentityOf(message: Message): EventIdentity {
  const { source, id } = namedByAttributes(message);
  if (source !== undefined && id !== undefined)
    return { source: keyPart(source, 'ce-source'), id: keyPart(id, 'ce-id') };
  const event = structuredEvent(message);
  if (!event)
    throw missing(`the attribute ${source === undefined ? 'ce-source' : 'ce-id'} is missing`);
  return { source: memberOf(event, 'source'), id: memberOf(event, 'id') };
}

/**
 * A CloudEvent's data as binary mode would carry it, without event attributes. For other messages,
 * the whole payload.
 */
export function eventDataOf(message: Message): Uint8Array {
  const { source, id } = namedByAttributes(message);
  if (source !== undefined && id !== undefined) return message.data;
  // An event that cannot be read counts as plain data.
  const event = attempted(() => structuredEvent(message));
  if (!isEvent(event)) return message.data;
  const { data, data_base64: bytes, datacontenttype: type } = event;
  if (typeof bytes === 'string') return Buffer.from(bytes, 'base64');
  if (data === undefined) return new Uint8Array();
  const isText = typeof data === 'string' && typeof type === 'string' && !/[/+]json\b/i.test(type);
  return Buffer.from(isText ? data : JSON.stringify(data));
}

const namedByAttributes = ({ attributes }: Message) => ({
  source: attributeNamed('ce-source', attributes),
  id: attributeNamed('ce-id', attributes),
});

type Members = { readonly [name: string]: JSONValue };

const batch = () =>
  missing('the message is a batch of CloudEvents, which has no key; publish them one by one');

/** The binding's attribute names are case-insensitive. */
const attributeNamed = (name: string, attributes: Message['attributes']): string | undefined =>
  attributes[name] ??
  Object.entries(attributes).find(([other]) => other.toLowerCase() === name)?.[1];

const mediaType = /^application\/cloudevents(-batch)?(?:\+([\w.-]+))?/i;

/** Parses a structured CloudEvent, recognised by its content type or its shape. */
function structuredEvent({ data, attributes }: Message): Members | undefined {
  const called = mediaType.exec(attributeNamed('content-type', attributes) ?? '');
  if (called) {
    const [, isBatch, format = 'json'] = called;
    if (isBatch) throw batch();
    if (format.toLowerCase() !== 'json')
      throw missing(`the CloudEvent is in the format ${format}; keys can only be read from JSON`);
    return Object(parsed(data));
  }
  const payload = attempted(() => parsed(data));
  if (Array.isArray(payload) && isEvent(payload[0])) throw batch();
  return isEvent(payload) ? payload : undefined;
}

function isEvent(value: JSONValue | undefined): value is Members {
  const { specversion, source, id }: Partial<Members> = Object(value);
  return [specversion, source, id].every((member) => typeof member === 'string');
}

function memberOf(event: Members, name: keyof EventIdentity): string {
  const value = event[name];
  if (typeof value !== 'string') throw missing(`the CloudEvent in the payload has no ${name}`);
  return keyPart(value, `${name} of the CloudEvent`);
}
