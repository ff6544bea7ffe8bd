import type { Query } from '@google-cloud/firestore';
import { isReadable } from '../../core/records.ts';
import { isDeadLetterId } from '../../failures/dead-letters/decide.ts';
import { withOrderOfRetry } from '../../failures/dead-letters/decide-order.ts';
import type {
  DeadLetterQueries,
  DeadLetterRow,
  GroupRange,
} from '../../failures/dead-letters/inspection.ts';
import type { DeadLetterRecord } from '../../failures/dead-letters/store.ts';
import type { Listed } from '../store/rows.ts';
import { groupOrderOf, groupPrefixOf, matching } from './dead-letters.ts';
import { withoutOrders } from './due-order.ts';
import { type Reader, rowsOf } from './inspect-reader.ts';

/** Of `message`, only what tells its order. */
const rowFields = [
  'v',
  'rev',
  'runId',
  'opId',
  'leaseMs',
  'state',
  'consumer',
  'subscription',
  'key',
  'stream',
  'epoch',
  'seq',
  'round',
  'reason',
  'detail',
  'attempts',
  'failure',
  'firstDeadAt',
  'deadAt',
  'retries',
  'starts',
  'dueAt',
  'keepMs',
  'topic',
  'imported',
  'batch',
  'closing',
  'groupOrder',
  'message.attributes',
  'message.orderingKey',
  'message.publishTime',
];

export function deadLetterQueries(reader: Reader): DeadLetterQueries {
  const { collection, documents, first, some, page, count } = reader;
  const letters = collection('ptk-dead-letters');
  const rows = letters.select(...rowFields);
  const within = (query: Query, { group, untilOrderMs = Number.MAX_SAFE_INTEGER }: GroupRange) =>
    query
      .where('groupOrder', '>=', groupOrderOf(group, 0))
      .where('groupOrder', '<=', groupOrderOf(group, untilOrderMs))
      .orderBy('groupOrder');
  // A range of strings leaves out the records whose `groupOrder` is null.
  const lastBetween = async (from: string, before: string) => {
    const range = rows.where('groupOrder', '>=', from).where('groupOrder', '<', before);
    return (await first(range.orderBy('groupOrder', 'desc'), 1, rowOf))[0];
  };
  return {
    deadLetter: async (id) =>
      rowsOf(await documents(isDeadLetterId(id) ? [letters.doc(id)] : [], rowFields), rowOf)[0],
    deadLetters: (query, limit, after) => page([matching(rows, query)], [], limit, after, rowOf),
    deadLettersOfStream: (query, limit) => some(matching(rows, query), limit, rowOf),
    countDeadLetters: (query, limit) => count(matching(letters, query), limit),
    nextDeadLetterGroup(after, subscription) {
      const prefix = subscription === undefined ? '' : groupPrefixOf(subscription);
      return lastBetween(prefix, after ? groupOrderOf(after, 0) : `${prefix}~`);
    },
    latestOfDeadLetterGroup: (group) =>
      lastBetween(groupOrderOf(group, 0), groupOrderOf(group, Number.MAX_SAFE_INTEGER)),
    deadLettersOfGroup: (range, limit, after) =>
      page([within(rows, range)], ['groupOrder'], limit, after, rowOf),
    countDeadLetterGroup: (range, limit) => count(within(letters, range), limit),
  };
}

function rowOf(found: Listed<DeadLetterRecord>): DeadLetterRow | undefined {
  const { id, record, writtenAtMs } = withoutOrders(found);
  if (!isReadable(record)) return undefined;
  return { ...withOrderOfRetry(record), id, writtenAtMs, orderMs: Math.floor(record.deadAtMs) };
}
