import type { DocumentSnapshot, Query } from '@google-cloud/firestore';
import { isReadable } from '../core/records.ts';
import { isDeadLetterId } from '../dead-letters/decide.ts';
import type { DeadLetterQueries, DeadLetterRow, GroupRange } from '../dead-letters/inspection.ts';
import type { DeadLetterRecord } from '../dead-letters/store.ts';
import { groupOrderOf, groupPrefixOf, matching } from './dead-letters.ts';
import { withoutOrders } from './due-order.ts';
import type { Reader } from './inspect-reader.ts';
import { storedOf } from './records.ts';

/** All fields except `message`. */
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
  'groupOrder',
];

export function deadLetterQueries({
  collection,
  documents,
  list,
  page,
  count,
}: Reader): DeadLetterQueries {
  const letters = collection('ptk-dead-letters');
  const rows = letters.select(...rowFields);
  const within = (query: Query, { group, untilOrderMs = Number.MAX_SAFE_INTEGER }: GroupRange) =>
    query
      .where('groupOrder', '>=', groupOrderOf(group, 0))
      .where('groupOrder', '<=', groupOrderOf(group, untilOrderMs))
      .orderBy('groupOrder');
  // A range of strings leaves out the records whose `groupOrder` is null.
  const lastBetween = async (from: string, before: string) => {
    const [document] = await list(
      rows
        .where('groupOrder', '>=', from)
        .where('groupOrder', '<', before)
        .orderBy('groupOrder', 'desc')
        .limit(1),
    );
    return document && rowOf(document);
  };
  return {
    async deadLetter(id) {
      const [document] = isDeadLetterId(id) ? await documents([letters.doc(id)], rowFields) : [];
      return document && rowOf(document);
    },
    deadLetters: (query, limit, after) => page(matching(rows, query), [], limit, after, rowOf),
    countDeadLetters: (query, limit) => count(matching(letters, query), limit),
    nextDeadLetterGroup(after, subscription) {
      const prefix = subscription === undefined ? '' : groupPrefixOf(subscription);
      return lastBetween(prefix, after ? groupOrderOf(after, 0) : `${prefix}~`);
    },
    latestOfDeadLetterGroup: (group) =>
      lastBetween(groupOrderOf(group, 0), groupOrderOf(group, Number.MAX_SAFE_INTEGER)),
    deadLettersOfGroup: (range, limit, after) =>
      page(within(rows, range), ['groupOrder'], limit, after, rowOf),
    countDeadLetterGroup: (range, limit) => count(within(letters, range), limit),
  };
}

function rowOf(document: DocumentSnapshot): DeadLetterRow | undefined {
  const stored = withoutOrders(storedOf<DeadLetterRecord>(document));
  if (!stored || !isReadable(stored.record)) return undefined;
  const { record, writtenAtMs } = stored;
  return { ...record, id: document.id, writtenAtMs, orderMs: Math.floor(record.deadAtMs) };
}
