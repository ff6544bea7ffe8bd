import { invalid, textOf } from '../../core/errors.ts';
import {
  dataFingerprintOf,
  dedupKeyOf,
  fingerprintOf,
  type KeyOf,
  type Message,
} from '../../core/message.ts';
import { anyContent } from '../decide.ts';
import type { KeyRules } from '../identity.ts';
import { fingerprintOfPieces, hashOfPieces, parsed } from './canonical.ts';
import { withDefaultFingerprint } from './key-rules.ts';
import {
  canonical,
  compiled,
  eventDataOf,
  eventIdentityOf,
  fieldsFingerprintOf,
  keyPart,
  missing,
  valueAt,
} from './payload.ts';

/**
 * Builds the dedup key from one or more attribute values, as a JSON array:
 * `createDedup({ keyOf: attributeKey('tenant', 'order'), … })`.
 * @returns a function that
 * @throws KEY_MISSING if an attribute is missing, or MALFORMED_MESSAGE if it is empty
 * @throws INVALID_SETTINGS if no name is given or a name is empty
 */
export function attributeKey(...names: readonly string[]): KeyOf {
  if (names.length === 0 || names.includes(''))
    throw invalid('an attribute key needs at least one attribute name, and no name may be empty');
  return (message) => JSON.stringify(names.map((name) => attributeOf(message, name)));
}

/**
 * Builds the dedup key from a CloudEvent's source and id, in binary or structured mode:
 * `keyOf: cloudEventKey()`.
 * @returns a function that
 * @throws KEY_MISSING if either is missing or the message is a batch of events; MALFORMED_MESSAGE
 */
export function cloudEventKey(): KeyOf {
  return withDefaultFingerprint(cloudEventFingerprint(), (message) => {
    const { source, id } = eventIdentityOf(message);
    return dedupKeyOf({ ...message, attributes: { 'ce-source': source, 'ce-id': id } });
  });
}

/**
 * Builds the dedup key from the subscription and message id, so that only redeliveries are
 * duplicates: `keyOf: messageIdKey()`.
 */
export function messageIdKey(): KeyOf {
  return (message) => dedupKeyOf({ ...message, attributes: {} });
}

/**
 * Builds the dedup key from values in the JSON payload: `keyOf: payloadKey('$.order.id')`. Each
 * JSONPath (RFC 9535) must match exactly one non-null value, and the key is a JSON array of the
 * matches. With no paths, the key is a digest of the whole payload. Values are canonicalized (RFC
 * 8785), so whitespace and property order do not matter. If a property is repeated, the last value
 * wins.
 * @returns a function that
 * @throws KEY_MISSING if a path matches nothing; MALFORMED_MESSAGE if it matches several values or
 * an empty string, or if the payload is not JSON
 * @throws INVALID_SETTINGS for an invalid path
 */
export function payloadKey(...paths: readonly string[]): KeyOf {
  const queries = paths.map((path) => ({ path, query: compiled(path) }));
  return withDefaultFingerprint(payloadFingerprint('$'), ({ data }) => {
    const payload = parsed(data);
    // Hash the payload, because keys appear in logs, records and headers.
    if (queries.length === 0) return `sha256:${canonical(payload, 'the payload', hashOfPieces)}`;
    return `[${queries.map(({ path, query }) => canonical(valueAt(query, path, payload), `the payload at ${path}`)).join(',')}]`;
  });
}

/**
 * Requires messages with the same key to have byte-identical data. This is the default:
 * `fingerprintOf: dataFingerprint()`.
 */
export const dataFingerprint = (): ((message: Message) => string) => dataFingerprintOf;

/**
 * Requires messages with the same key to have the same data and user attributes:
 * `fingerprintOf: messageFingerprint()`.
 */
export const messageFingerprint = (): ((message: Message) => string) => fingerprintOf;

/**
 * Requires CloudEvents with the same key to have the same event data, in binary or structured mode.
 * Event metadata, such as trace ids, is ignored. Use it with `cloudEventKey`:
 * `fingerprintOf: cloudEventFingerprint()`.
 */
export const cloudEventFingerprint = (): ((message: Message) => string) => (message) =>
  dataFingerprintOf({ data: eventDataOf(message) });

/**
 * Treats all messages with the same key as duplicates, regardless of content:
 * `fingerprintOf: keyFingerprint()`.
 */
export const keyFingerprint = (): ((message: Message) => string) => () => anyContent;

/**
 * Requires messages with the same key to have the same values at these JSONPaths:
 * `fingerprintOf: payloadFingerprint('$.order')`. Whitespace and property order do not matter. If
 * no path matches, the whole payload is compared. With no paths, both the payload and the user
 * attributes are compared; use `$` for the payload only. A payload that is not JSON is compared
 * byte for byte.
 * @throws INVALID_SETTINGS for an invalid path
 */
export function payloadFingerprint(...paths: readonly string[]): (message: Message) => string {
  const queries = paths.map(compiled);
  return (message) => {
    const attributes = queries.length === 0 ? message.attributes : {};
    try {
      const payload = parsed(message.data);
      return (
        (queries[0] && fieldsFingerprintOf(queries, payload)) ??
        canonical(payload, 'the payload', (pieces) => fingerprintOfPieces(pieces, attributes))
      );
    } catch {
      return fingerprintOf({ data: message.data, attributes });
    }
  };
}

const forms = 'message-id, cloudevent, attribute:NAME[,NAME…], payload or payload:PATH[;PATH…]';

/**
 * Parses a `DEDUP_KEY` value into a key function: `keyOfSetting('payload:$.order.id')`. Returns
 * `undefined` if the value is unset or empty. Escape a `;` inside a path as `\u003b`.
 * @throws INVALID_SETTINGS
 */
export function keyOfSetting(text: string | undefined): KeyOf | undefined {
  if (text === undefined || text === '') return undefined;
  return parsedSetting('DEDUP_KEY', text, keyNamed);
}

function parsedSetting<T>(name: string, text: string, parse: (text: string) => T): T {
  try {
    return parse(text);
  } catch (error) {
    throw invalid(`${name} is ${JSON.stringify(text)}: ${textOf(error)}`);
  }
}

/**
 * Builds key and fingerprint rules from environment settings:
 * `createDedup({ ...readingOfSettings({ DEDUP_KEY, DEDUP_FINGERPRINT }), … })`.
 * @throws INVALID_SETTINGS
 */
export function readingOfSettings(settings: {
  readonly DEDUP_KEY: string;
  readonly DEDUP_FINGERPRINT: string;
}): KeyRules {
  const { DEDUP_KEY, DEDUP_FINGERPRINT } = settings;
  const keyOf = keyOfSetting(DEDUP_KEY);
  // With a payload key, the fingerprint also ignores whitespace and property order.
  const isPayload = DEDUP_KEY.startsWith('payload');
  const ofMessage = isPayload ? payloadFingerprint() : messageFingerprint();
  const ofData = isPayload
    ? payloadFingerprint('$')
    : DEDUP_KEY === 'cloudevent'
      ? cloudEventFingerprint()
      : dataFingerprint();
  const fingerprintNamed = (text: string) => {
    if (text === 'data') return ofData;
    if (text === 'message') return ofMessage;
    if (text === 'none') return keyFingerprint();
    if (text.startsWith('payload:')) return payloadFingerprint(...listed(text, ';'));
    throw invalid('it must be data, message, none or payload:PATH[;PATH…]');
  };
  return {
    ...(keyOf && { keyOf }),
    fingerprintOf: parsedSetting('DEDUP_FINGERPRINT', DEDUP_FINGERPRINT, fingerprintNamed),
    // If attributes are compared, matching data alone does not prove a duplicate.
    formerFingerprintsOf: (message) => [
      ofMessage(message),
      ...(DEDUP_FINGERPRINT === 'message' ? [] : [ofData(message)]),
    ],
  };
}

/** The list after a setting's first colon. */
const listed = (text: string, separator: string): string[] =>
  text
    .slice(text.indexOf(':') + 1)
    .split(separator)
    .map((part) => part.trim());

function keyNamed(text: string): KeyOf {
  if (text.startsWith('attribute:')) return attributeKey(...listed(text, ','));
  if (text.startsWith('payload:')) return payloadKey(...listed(text, ';'));
  if (text === 'message-id') return messageIdKey();
  if (text === 'cloudevent') return cloudEventKey();
  if (text === 'payload') return payloadKey();
  throw invalid(`it must be ${forms}`);
}

function attributeOf({ attributes }: Message, name: string): string {
  // An unwrapped push delivers attributes as HTTP headers, whose names are in lower case.
  const known = Object.hasOwn(attributes, name) ? name : name.toLowerCase();
  const value = Object.hasOwn(attributes, known) ? attributes[known] : undefined;
  if (value === undefined) throw missing(`the attribute ${name} is missing`);
  return keyPart(value, name);
}
