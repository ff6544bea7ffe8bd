import { ToolkitError, textOf } from '../core/errors.ts';
import { dataFingerprintOf, dedupKeyOf, fingerprintOf, hash, type KeyOf, type Message } from '../core/message.ts';
import { anyContent } from '../dedup/decide.ts';
import type { KeyRules } from '../dedup/dedup.ts';
import { goingWith } from './key-rules.ts';
import { canonical, compiled, eventDataOf, eventIdentityOf, fieldsOf, keyPart, missing, parsed, valueAt } from './payload.ts';

/**
 * The values of one or several attributes, as a JSON array: `createDedup({ keyOf: attributeKey('tenant', 'order'), … })`.
 * @returns a function that @throws KEY_MISSING without one of them, MALFORMED_MESSAGE for one that is empty
 * @throws INVALID_SETTINGS for no name, or an empty one
 */
export function attributeKey(...names: readonly string[]): KeyOf {
  if (names.length === 0 || names.includes('')) throw invalid('a key of attributes needs their names, and none of them empty');
  return (message) => JSON.stringify(names.map((name) => attributeOf(message, name)));
}

/**
 * CloudEvents source and id, which must be there, in the attributes or in a payload that is the whole event: `keyOf: cloudEventKey()`.
 * @returns a function that @throws KEY_MISSING, for a batch of events too, and MALFORMED_MESSAGE
 */
export function cloudEventKey(): KeyOf {
  return goingWith(cloudEventFingerprint(), (message) => {
    const { source, id } = eventIdentityOf(message);
    return dedupKeyOf({ ...message, attributes: { 'ce-source': source, 'ce-id': id } });
  });
}

/** Subscription and message id, whatever else the message carries, so that only a redelivery is a duplicate: `keyOf: messageIdKey()`. */
export function messageIdKey(): KeyOf {
  return (message) => dedupKeyOf({ ...message, attributes: {} });
}

/**
 * What stands at each JSONPath (RFC 9535) of the JSON payload, as a JSON array; without a path the payload's digest. Canonical
 * (RFC 8785): neither white space nor the order of members matters. Of members that share a name the last one counts.
 * Each path finds one value; null is none: `keyOf: payloadKey('$.order.id')`.
 * @returns a function that @throws KEY_MISSING where a path finds nothing, MALFORMED_MESSAGE where it finds several values or an
 *   empty text, or where the payload is no JSON
 * @throws INVALID_SETTINGS for a path that cannot be read
 */
export function payloadKey(...paths: readonly string[]): KeyOf {
  const queries = paths.map((path) => ({ path, query: compiled(path) }));
  return goingWith(payloadFingerprint('$'), ({ data }) => {
    const payload = parsed(data);
    // A key goes where a payload must not: into logs, records and headers.
    if (queries.length === 0) return `sha256:${hash(canonical(payload, 'the payload'))}`;
    return `[${queries.map(({ path, query }) => canonical(valueAt(query, path, payload), `the payload at ${path}`)).join(',')}]`;
  });
}

/** `fingerprintOf: dataFingerprint()`, which is the default: two messages under one key must agree in their data, byte for byte. */
export const dataFingerprint = (): ((message: Message) => string) => dataFingerprintOf;

/** `fingerprintOf: messageFingerprint()`: two messages under one key must agree in their data and in the attributes that are the user's. */
export const messageFingerprint = (): ((message: Message) => string) => fingerprintOf;

/**
 * `fingerprintOf: cloudEventFingerprint()`, beside `cloudEventKey`: two messages under one key must agree in the event's data, be it in binary or in
 * structured mode. A tracer writes its ids beside the data.
 */
export const cloudEventFingerprint = (): ((message: Message) => string) => (message) => dataFingerprintOf({ data: eventDataOf(message) });

/** `fingerprintOf: keyFingerprint()`: each message that has the key of another is a copy of it, whatever it holds. */
export const keyFingerprint = (): ((message: Message) => string) => () => anyContent;

/**
 * `fingerprintOf: payloadFingerprint('$.order')`: two messages under one key must agree in what stands at these JSONPaths of the JSON payload, in all
 * of it where nothing stands there; neither white space nor the order of members matters. Without a path they must agree in the whole
 * payload and in the user's attributes; `$` is the payload alone. What is no JSON is taken as it is.
 * @throws INVALID_SETTINGS for a path that cannot be read
 */
export function payloadFingerprint(...paths: readonly string[]): (message: Message) => string {
  const queries = paths.map(compiled);
  return (message) => {
    const attributes = queries.length === 0 ? message.attributes : {};
    try {
      const payload = parsed(message.data);
      const text = fieldsOf(queries, payload) ?? canonical(payload, 'the payload');
      return fingerprintOf({ data: Buffer.from(text), attributes });
    } catch {
      return fingerprintOf({ data: message.data, attributes });
    }
  };
}

const forms = 'message-id, cloudevent, attribute:NAME[,NAME…], payload or payload:PATH[;PATH…]';

/**
 * The key that the environment variable `DEDUP_KEY` names, `keyOfSetting('payload:$.order.id')`; none where it is not set. A `;` within a path is written `\u003b`.
 * @throws INVALID_SETTINGS
 */
export function keyOfSetting(text: string | undefined): KeyOf | undefined {
  if (text === undefined || text === '') return undefined;
  try {
    return keyNamed(text);
  } catch (error) {
    throw invalid(`DEDUP_KEY is ${JSON.stringify(text)}: ${textOf(error)}`);
  }
}

/**
 * How the settings of a deployable tell one message from another: `createDedup({ ...readingOfSettings({ DEDUP_KEY, DEDUP_FINGERPRINT }), … })`.
 * @throws INVALID_SETTINGS
 */
export function readingOfSettings(settings: { readonly DEDUP_KEY: string; readonly DEDUP_FINGERPRINT: string }): KeyRules {
  const { DEDUP_KEY, DEDUP_FINGERPRINT } = settings;
  const keyOf = keyOfSetting(DEDUP_KEY);
  // Beside a key of the payload white space and the order of members mean nothing.
  const isPayload = DEDUP_KEY.startsWith('payload');
  const ofMessage = isPayload ? payloadFingerprint() : messageFingerprint();
  const ofData = isPayload ? payloadFingerprint('$') : DEDUP_KEY === 'cloudevent' ? cloudEventFingerprint() : dataFingerprint();
  const fingerprints = { data: ofData, message: ofMessage, none: keyFingerprint() };
  return {
    ...(keyOf && { keyOf }),
    fingerprintOf: fingerprintNamed(DEDUP_FINGERPRINT, fingerprints),
    // What differs in its attributes alone is not known to be the same by its data.
    formerFingerprintsOf: (message) => [ofMessage(message), ...(DEDUP_FINGERPRINT === 'message' ? [] : [ofData(message)])],
  };
}

function fingerprintNamed(text: string, named: Readonly<Record<string, (message: Message) => string>>): (message: Message) => string {
  try {
    if (text.startsWith('payload:')) return payloadFingerprint(...listed(text.slice('payload:'.length), ';'));
    const fingerprint = Object.hasOwn(named, text) ? named[text] : undefined;
    if (fingerprint) return fingerprint;
    throw invalid('it must be data, message, none or payload:PATH[;PATH…]');
  } catch (error) {
    throw invalid(`DEDUP_FINGERPRINT is ${JSON.stringify(text)}: ${textOf(error)}`);
  }
}

const listed = (list: string, separator: string): string[] => list.split(separator).map((part) => part.trim());

function keyNamed(text: string): KeyOf {
  const [, kind = text, list] = /^(attribute|payload):(.*)$/s.exec(text) ?? [];
  if (list !== undefined) return kind === 'attribute' ? attributeKey(...listed(list, ',')) : payloadKey(...listed(list, ';'));
  if (kind === 'message-id') return messageIdKey();
  if (kind === 'cloudevent') return cloudEventKey();
  if (kind === 'payload') return payloadKey();
  throw invalid(`it must be ${forms}`);
}

const invalid = (message: string) => new ToolkitError('INVALID_SETTINGS', message);

function attributeOf({ attributes }: Message, name: string): string {
  // A push without wrapper has its attributes as headers, which are in lower case.
  const known = Object.hasOwn(attributes, name) ? name : name.toLowerCase();
  const value = Object.hasOwn(attributes, known) ? attributes[known] : undefined;
  if (value === undefined) throw missing(`the attribute ${name} is missing`);
  return keyPart(value, name);
}
