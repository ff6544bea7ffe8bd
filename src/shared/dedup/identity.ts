import { malformed } from '../core/errors.ts';
import {
  attribute,
  callUserFunction,
  dataFingerprintOf,
  dedupKeyOf,
  fingerprintOf,
  hash,
  isTombstone,
  type KeyOf,
  type Message,
  originIdOf,
  sequenceRefOf,
} from '../core/message.ts';
import type { KeyedWork } from './run.ts';

/** The rules that identify a message and its duplicates. */
export type KeyRules = {
  readonly keyOf?: KeyOf;
  /**
   * Returns the content that messages with the same key must share. Only a digest is stored.
   * Defaults to the exact bytes of the data.
   */
  readonly fingerprintOf?: (message: Message) => string;
  /**
   * Returns the fingerprints under your previous rules, so that handled messages remain duplicates
   * after you change `fingerprintOf`. Defaults to data plus user attributes, which a stored
   * record may have. Called only if the stored fingerprint differs.
   */
  readonly formerFingerprintsOf?: (message: Message) => readonly string[];
};

/**
 * Whether the message comes directly from a publisher that assigns each key only one sequence
 * number.
 */
export const isNumberedOnce = ({ attributes }: Message, key: string): boolean =>
  attributes[attribute.numberedOnce] === 'true' &&
  attributes[attribute.key] === key &&
  attributes[attribute.originId] === undefined;

/**
 * The key and fingerprint that a delivery claims. They are computed before the handler runs,
 * because the handler may change the message.
 * @throws KEY_MISSING, MALFORMED_MESSAGE
 */
export function claimedBy(
  message: Message,
  { keyOf, fingerprintOf: own, formerFingerprintsOf = ofFirstVersion }: KeyRules,
  original = message,
): KeyedWork {
  return {
    key: dedupKeyOf(original, keyOf),
    // Protection: a publisher retry with different attributes is a duplicate.
    fingerprint: own
      ? digestOf(callUserFunction('fingerprintOf', own, original))
      : dataFingerprintOf(message),
    formerFingerprints: () =>
      callUserFunction('formerFingerprintsOf', formerFingerprintsOf, message).map(digestOf),
    seqRef: sequenceRefOf(message) ?? null,
    messageId: message.messageId,
    originId: originIdOf(message),
  };
}

/**
 * `claimedBy`; `undefined` for a tombstone, and for a message that the rules reject, which is
 * reported when it has its turn.
 */
export function validWorkOf(message: Message, rules: KeyRules): KeyedWork | undefined {
  try {
    return isTombstone(message) ? undefined : claimedBy(message, rules);
  } catch {
    return undefined;
  }
}

const ofFirstVersion = (message: Message): readonly string[] => [fingerprintOf(message)];

const isDigest = /^[\da-f]{64}$/;

/** Fingerprints appear in dead letters and logs, so they must not contain payload data. */
function digestOf(fingerprint: string): string {
  if (typeof fingerprint !== 'string')
    throw malformed('the fingerprint made by fingerprintOf is not a string');
  return isDigest.test(fingerprint) ? fingerprint : hash(fingerprint);
}
