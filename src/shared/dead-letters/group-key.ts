import { malformed } from '../core/errors.ts';
import { tryParseJson } from '../core/json.ts';
import { hash } from '../core/message.ts';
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

/** What the command line calls a group. */
export const shortIdOf = (group: GroupKey): string => hash(encodeGroup(group)).slice(0, 12);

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
