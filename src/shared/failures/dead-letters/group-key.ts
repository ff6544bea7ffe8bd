import { malformed } from '../../core/errors.ts';
import { tryParseJson } from '../../core/json.ts';
import { hash } from '../../core/message.ts';
import { isKnownReason } from '../redrive/reasons.ts';
import type { GroupKey } from './inspection.ts';
import type { DeadLetterRecord } from './store.ts';

type Grouped = Pick<DeadLetterRecord, 'subscription' | 'consumer' | 'reason' | 'failure'>;

export const groupOf = ({ subscription, consumer, reason, failure }: Grouped): GroupKey => ({
  subscription,
  consumer,
  reason,
  errorName: failure?.name ?? '',
  errorCode: failure?.code ?? '',
});

export const groupValues = ({
  subscription,
  consumer,
  reason,
  errorName,
  errorCode,
}: GroupKey): readonly string[] => [subscription, consumer, reason, errorName, errorCode];

/** A group as one string, for links and indexes (**wire**). */
export const encodeGroup = (group: GroupKey): string => JSON.stringify(groupValues(group));

type Caused = Pick<DeadLetterRecord, 'reason' | 'detail' | 'failure'>;

/**
 * The part of a detail that tells causes apart. The toolkit's own details mostly hold the numbers
 * and hashes of one message.
 */
export function causeDetailOf({ reason, detail }: Pick<Caused, 'reason' | 'detail'>): string {
  if (!isKnownReason(reason) || reason === 'refused') return detail;
  return reason === 'malformed' || reason === 'unknown' ? detail.replace(/\b\d+\b/g, 'N') : '';
}

/** Tells apart the dead letters with one `GroupKey`, whatever their errors' texts. */
export const siteIdOf = (letter: Caused): string =>
  hash(
    JSON.stringify([
      letter.failure?.causes ?? [],
      letter.failure?.place ?? '',
      causeDetailOf(letter),
    ]),
  ).slice(0, 16);

/**
 * Also tells apart the texts of errors, if they are stored. A word with a digit is taken for an id.
 * No index has a cause.
 */
export function causeIdOf(letter: Caused): string {
  const words = letter.failure?.message?.split(/\s+/).map((word) => (/\d/.test(word) ? 'N' : word));
  // Never the site's id, which would also select the dead letters with a text.
  return hash(JSON.stringify([siteIdOf(letter), words ?? null])).slice(0, 16);
}

/** The values of `cause` that select a dead letter. */
export const causeIdsOf = (letter: Caused): readonly string[] => [
  causeIdOf(letter),
  siteIdOf(letter),
];

/** Without `cause`, all dead letters with the key. */
export type CauseKey = GroupKey & { readonly cause?: string | undefined };

export const hasCause = (letter: Caused, cause: string | undefined): boolean =>
  cause === undefined || causeIdsOf(letter).includes(cause);

/** The ids of a key and of its causes share these digits, so that a search can skip other keys. */
export const sharedIdDigits = 2;

/** What the command line calls a group. A key without a cause adds nothing for it to the id. */
export function shortIdOf({ cause, ...group }: CauseKey): string {
  const ofKey = hash(encodeGroup(group));
  const id = cause === undefined ? ofKey : ofKey.slice(0, sharedIdDigits) + hash(ofKey + cause);
  return id.slice(0, 12);
}

/** @throws MALFORMED_MESSAGE for a string that `encodeGroup` did not return */
export function decodeGroup(text: string): GroupKey {
  const values = tryParseJson(text);
  if (
    !Array.isArray(values) ||
    values.length !== 5 ||
    !values.every((value) => typeof value === 'string')
  )
    throw malformed('there is no such group of dead letters');
  const [subscription = '', consumer = '', reason = '', errorName = '', errorCode = ''] = values;
  return { subscription, consumer, reason, errorName, errorCode };
}
