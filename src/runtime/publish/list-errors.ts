import { subjectOf } from '../../shared/core/error-subject.ts';
import { errorCodeOf, malformed, textOf } from '../../shared/core/errors.ts';
import { attribute } from '../../shared/core/message.ts';
import { ledgerKeyOf } from '../../shared/delay/ledger.ts';
import { isPermanentPublishError } from '../../shared/outbox/publishing.ts';
import type { Outgoing, Published } from '../context/message.ts';
import type { Prepared } from '../context/prepare.ts';

// The error of a call with several messages says which one failed, how many are stored, and whether
// the call can be repeated.

/** `key` is absent if the caller gave none. */
type Culprit = { readonly index: number; readonly key: unknown };

/** A copy with the same class and members, because calls that share a request share its error. */
function reworded(error: unknown, count: number, culprit: Culprit | undefined, fate: string) {
  if (count < 2 || !(error instanceof Error)) return error;
  const { index, key } = culprit ?? {};
  const named = typeof key === 'string' && key ? ` (key ${JSON.stringify(key.slice(0, 100))})` : '';
  const place = culprit ? `the message at index ${index} of the list${named}: ` : '';
  const text = `${place}${textOf(error).replace(/\.$/, '')}. ${fate}`;
  const copy = Object.setPrototypeOf(new Error(), Object.getPrototypeOf(error));
  const hidden = (value: unknown) => ({ value, writable: true, configurable: true });
  return Object.defineProperties(copy, {
    // Those of a `DOMException` are getters that work only on the original.
    name: hidden(error.name),
    code: hidden(Object(error).code),
    ...Object.getOwnPropertyDescriptors<object>(error),
    message: hidden(text),
    stack: hidden(error.stack?.replace(`: ${error.message}`, () => `: ${text}`)),
  });
}

const noneStored = (count: number) =>
  `None of the ${count} messages was stored, so repeating the call is safe`;

/** The error of a message that is refused before any of the `count` messages is stored. */
export const refusedInList = (error: unknown, count: number, index: number, key?: unknown) =>
  reworded(error, count, { index, key }, noneStored(count));

/** Maps a list before any of it is stored. */
export const mapList = <Given, Result>(
  list: readonly Given[],
  map: (one: Given, index: number) => Result,
  keyOf?: (one: Given) => unknown,
): Result[] =>
  Array.from(list, (one, index) => {
    try {
      return map(one, index);
    } catch (error) {
      throw refusedInList(error, list.length, index, keyOf?.(one));
    }
  });

/** A prepared message, and whether the caller has chosen its key. */
type Listed = Prepared & { readonly hasOwnKey?: boolean };

const ownKeyOf = (given: Outgoing | undefined) => given?.key ?? given?.attributes?.[attribute.key];

/** @throws MALFORMED_MESSAGE, MESSAGE_TOO_LARGE before anything is stored */
export function prepareList(
  given: readonly Outgoing[],
  prepare: (one: Outgoing) => Prepared,
): Listed[] {
  const ledgerKeys = new Set<string>();
  const addId = (id: string) => {
    const ledgerKey = ledgerKeyOf(id);
    if (ledgerKeys.has(ledgerKey))
      throw malformed(
        `two delayed messages in the same call have the id ${JSON.stringify(id.slice(0, 100))}; each needs a different id`,
      );
    ledgerKeys.add(ledgerKey);
  };
  const listed = (one: Outgoing): Listed => {
    const prepared = prepare(one);
    if (prepared.delay) addId(prepared.delay.id);
    return { ...prepared, hasOwnKey: prepared.unnumbered.key === ownKeyOf(one) };
  };
  return mapList(given, listed, ownKeyOf);
}

const culpritAt = (list: readonly Listed[], index: number): Culprit | undefined => {
  const one = list[index];
  return one && { index, key: one.hasOwnKey ? one.unnumbered.key : undefined };
};

/** Throws the error of a list of which nothing is stored. */
export function failList(error: unknown, list: readonly Listed[]): never {
  const index = list.findIndex(({ unnumbered }) => unnumbered.message.data === subjectOf(error));
  throw reworded(error, list.length, culpritAt(list, index), noneStored(list.length));
}

/**
 * The database's own errors stay as they are, because its client decides by them what to retry.
 * @param given if it rejects, its error has been reworded already
 */
export async function failInTransaction(
  error: unknown,
  given: readonly Listed[] | Promise<readonly Listed[]>,
): Promise<never> {
  if (!errorCodeOf(error)) throw error;
  const list = await given;
  if (subjectOf(error)) failList(error, list);
  const fate = `None of the ${list.length} messages is stored if the transaction rolls back, and then repeating it is safe`;
  throw reworded(error, list.length, undefined, fate);
}

export type PublishOutcome = PromiseSettledResult<Published>;

/**
 * The results of a list outside a transaction.
 * @throws its first retryable error, or else its first error: after a permanent one, the caller may
 * assume that the rest was published
 */
export function resultsOf(
  list: readonly Listed[],
  outcomes: readonly (PublishOutcome | undefined)[],
): Published[] {
  const stored = outcomes.flatMap((one) => (one?.status === 'fulfilled' ? [one.value] : []));
  if (stored.length === list.length) return stored;
  const failures = outcomes.flatMap((one, index) =>
    one?.status === 'fulfilled' ? [] : [{ index, error: one?.reason }],
  );
  const unsure = failures.filter(({ error }) => !isPermanentPublishError(error));
  const { index = 0, error } = unsure[0] ?? failures[0] ?? {};
  const perhaps = unsure.length > 0 ? `, and ${unsure.length} more may have been` : '';
  const repeat = list.every(({ hasOwnKey }) => hasOwnKey)
    ? 'Repeating the call with the same keys and bodies is safe'
    : 'Repeating the call is not safe: a message without a key would be delivered twice, so give each a key';
  const fate =
    stored.length + unsure.length === 0
      ? noneStored(list.length)
      : `${stored.length} of the ${list.length} messages ${stored.length === 1 ? 'was' : 'were'} stored${perhaps}. ${repeat}`;
  throw reworded(error, list.length, culpritAt(list, index), fate);
}
