import { type DeadLetter, deadLetterWith } from '../../core/delivery.ts';
import { attempted, errorCodeOf, malformed } from '../../core/errors.ts';
import {
  checkedKey,
  dataFingerprintOf,
  dedupKeyOf,
  fingerprintOf,
  type KeyOf,
  type Message,
} from '../../core/message.ts';
import type { DeadLetters } from '../../core/ports.ts';
import type { KeyRules } from '../identity.ts';

type Fingerprint = (message: Message) => string;

/** A global symbol, so that key functions from another copy of this package are recognised. */
const suited = Symbol.for('pubsub-toolkit.fingerprint');

/**
 * Attaches the default fingerprint that `subscribe` uses with this key function. It matches the
 * deployed functions' default.
 */
export const withDefaultFingerprint = (fingerprint: Fingerprint, keyOf: KeyOf): KeyOf =>
  Object.defineProperty(keyOf, suited, { value: fingerprint });

export const defaultFingerprintFor = (keyOf: object | undefined): Fingerprint =>
  (keyOf && Reflect.get(keyOf, suited)) ?? dataFingerprintOf;

type GivenRules = {
  readonly key: KeyOf | undefined;
  readonly fingerprint: Fingerprint | undefined;
  readonly defaultFingerprint: Fingerprint;
};

/**
 * The rules for the options `key` and `fingerprint`. A function that throws would do so on every
 * delivery, so its message is a dead letter.
 */
export function keyRulesOf({ key, fingerprint, defaultFingerprint }: GivenRules): KeyRules {
  const guarded =
    <T>(name: string, rule: (message: Message) => T) =>
    (message: Message): T => {
      try {
        return rule(message);
      } catch (error) {
        // The text of a user's error may quote the payload.
        throw errorCodeOf(error)
          ? error
          : malformed(`${name} threw ${error instanceof Error ? error.name : 'no error'}`);
      }
    };
  const current = guarded('fingerprint', (message) => {
    const text = (fingerprint ?? defaultFingerprint)(message);
    if (typeof text !== 'string') throw malformed('the result of fingerprint is not a string');
    return text;
  });
  const keyOf = guarded('key', (message) => {
    const text = key?.(message);
    return text === undefined ? undefined : checkedKey(text, 'the result of key');
  });
  return {
    keyOf,
    fingerprintOf: current,
    // Copies of messages that were handled before `fingerprint` was set stay duplicates, unless it
    // compares more than the data.
    formerFingerprintsOf: (message) => [
      fingerprintOf(message),
      ...(ignoresAttributes(current, message)
        ? [dataFingerprintOf(message), defaultFingerprint(message)]
        : []),
    ],
  };
}

const ignoresAttributes = (fingerprint: Fingerprint, message: Message): boolean =>
  attempted(() => fingerprint({ ...message, attributes: {} }) === fingerprint(message)) === true;

/** The same rules, but a message that they do not fit gets the default key or fingerprint. */
export const lenient = ({
  keyOf,
  fingerprintOf: own,
  formerFingerprintsOf: former,
}: KeyRules): KeyRules => ({
  ...(keyOf && { keyOf: (message) => attempted(() => keyOf(message)) }),
  ...(own && {
    fingerprintOf: (message) => attempted(() => own(message)) ?? dataFingerprintOf(message),
  }),
  ...(former && { formerFingerprintsOf: (message) => attempted(() => former(message)) ?? [] }),
});

/**
 * Gives every dead letter the key of the consumer's rule. Streams and transactions name none, and
 * under the default key a retry would look for the message's attempts in the wrong record.
 */
export function keyingDeadLetters<Route extends DeadLetters>(
  route: Route,
  keyOf: KeyOf | undefined,
): Route {
  if (!keyOf) return route;
  const storedKeyOf = (message: Message) => attempted(() => dedupKeyOf(message, keyOf));
  const keyed = (message: Message, verdict: DeadLetter): DeadLetter => {
    const value = verdict.key ?? storedKeyOf(message);
    return value === undefined ? verdict : deadLetterWith(verdict, { key: value });
  };
  return {
    ...route,
    storedKeyOf,
    publish: (message: Message, verdict: DeadLetter) =>
      route.publish(message, keyed(message, verdict)),
  };
}
