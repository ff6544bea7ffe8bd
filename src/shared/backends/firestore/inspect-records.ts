import type { Query } from '@google-cloud/firestore';
import type { DedupRecord } from '../../dedup/decide.ts';
import { longestNoteLeaseMs, type OpenRun } from '../../dedup/open-runs.ts';
import { redeliveryMs, retryingShards } from '../../dedup/retrying.ts';
import type { DuplicatesRow, OfConsumer, RecordQueries, RetryingRow } from '../store/inspection.ts';
import type { Listed } from '../store/rows.ts';
import {
  failedRowOf,
  retryingRowOf,
  runningRowOf,
  storedRetryRowOf,
  withOpenRuns,
} from '../store/run-rows.ts';
import { dueBy, retryOrderOf } from './due-order.ts';
import { ownedBy, type Reader, rowsOf } from './inspect-reader.ts';
import { idField } from './records.ts';

/** All fields except `result`. */
const recordFields = [
  'v',
  'rev',
  'state',
  'runId',
  'key',
  'seqRef',
  'attempts',
  'leaseMs',
  'ttlMs',
  'fingerprint',
  'messageId',
  'originId',
  'firstSeenAt',
  'startedAt',
  'renewedAt',
  'process',
  'failure',
  'wait',
  'givenUp',
  'retrying',
];

/**
 * A record that has never failed or waited has no `retrying`, and so no entry in the indexes of
 * this query.
 */
const retryingIn = (records: Query, shards: readonly number[], nowMs: number): Query =>
  records
    .where('state', 'in', ['failed', 'running'])
    .where('retrying.shard', 'in', shards)
    .where('retrying.untilAt', '>', new Date(nowMs))
    .orderBy('retrying.untilAt');

export function recordQueries(reader: Reader): RecordQueries {
  const { collection, documents, list, first, some, countIfIndexed, consumers, fetchNowMs } =
    reader;
  const records = collection('ptk-dedup');
  const selected = records.select(...recordFields);
  const byError = selected
    .where('state', '==', 'failed')
    .orderBy('failure.name')
    .orderBy('failure.code');
  const renewedAfter = (
    all: Query,
    state: DedupRecord['state'] | OpenRun['state'],
    afterMs: number,
  ) =>
    all.where('state', '==', state).where('renewedAt', '>', new Date(afterMs)).orderBy('renewedAt');

  const retryingOf = async (all: Query, of?: OfConsumer) => {
    const own = of ? all.where('retrying.consumer', '==', of.consumer) : all;
    return retryingIn(own, Object.values(retryingShards).flat(), await fetchNowMs());
  };

  async function retryingRuns(limit: number): ReturnType<RecordQueries['retryingRuns']> {
    const nowMs = await fetchNowMs();
    const queries = [
      retryingIn(selected, retryingShards.failed, nowMs),
      retryingIn(selected, retryingShards.waiting, nowMs),
      // These two find the records that lack `retrying`, and are the fallback while the index of
      // the first two is missing. A failure keeps the `renewedAt` of its claim.
      renewedAfter(selected, 'failed', nowMs - redeliveryMs),
      byError,
    ];
    const rows = new Map<string, RetryingRow>();
    let left = limit + 1;
    for (const query of queries) {
      if (left === 0) break;
      const found = await list(query.limit(left));
      left -= found.length;
      for (const document of found) {
        const [row] = rowsOf([document], retryingRowOf);
        if (row) rows.set(document.id, row);
      }
    }
    return {
      rows: [...rows.values()].slice(0, limit),
      isMore: rows.size > limit,
      isPartial: left === 0,
    };
  }

  return {
    records: withOpenRuns(async (keys) => {
      const refs = keys.map((key) => records.doc(key));
      return (await documents(refs, recordFields)).map(
        (document) => rowsOf([document], ({ id: _, ...stored }: Listed<DedupRecord>) => stored)[0],
      );
    }),
    async result(key) {
      const [document] = await documents([records.doc(key)], ['result']);
      return document?.exists ? { result: document.get('result') } : undefined;
    },
    recordConsumers: (limit, after) => consumers('ptk-dedup', limit, after),
    failedRuns: (limit) => some(byError, limit, failedRowOf),
    retryingRuns,
    retryingRunsOf: async (consumer, limit) =>
      some(await retryingOf(selected, { consumer }), limit, retryingRowOf),
    countRetrying: async (limit, of) => countIfIndexed(await retryingOf(records, of), limit),
    countStoredRetries: (owner, limit, dueByMs) =>
      countIfIndexed(dueBy(collection('ptk-retries'), owner, dueByMs), limit),
    async storedRetries(limit, after) {
      const query = collection('ptk-retries')
        .where('retryOrder', '>', after ? retryOrderOf(after, Number.MAX_SAFE_INTEGER) : '')
        .orderBy('retryOrder')
        .select(
          'v',
          'retryOrder',
          'consumer',
          'subscription',
          'dueAt',
          'waitsUntilMs',
          'failures',
          'queue',
          'isQueued',
          'isCopy',
          'message.messageId',
          'message.source',
          'message.attributes',
        );
      return first(query, limit, storedRetryRowOf);
    },
    async longRuns(limit) {
      const claims = await some(renewedAfter(selected, 'running', 0), limit, runningRowOf);
      if (claims.isMore) return claims;
      // Twice the lease allows for a worker's clock that is behind.
      const open = renewedAfter(selected, 'open', (await fetchNowMs()) - 2 * longestNoteLeaseMs);
      const notes = await some(open, limit - claims.rows.length, runningRowOf);
      return { rows: [...claims.rows, ...notes.rows], isMore: notes.isMore };
    },
    async countLongRuns(afterMs, limit, of) {
      const count = (runs: Query) => countIfIndexed(ownedBy(runs, of).orderBy(idField), limit);
      const notesAfterMs = Math.max(afterMs, (await fetchNowMs()) - longestNoteLeaseMs);
      const [claims, notes] = await Promise.all([
        count(renewedAfter(records, 'running', afterMs)),
        count(renewedAfter(records, 'open', notesAfterMs)),
      ]);
      if (!claims || !notes) return undefined;
      const sum = claims.count + notes.count;
      return { count: Math.min(sum, limit), isMore: claims.isMore || notes.isMore || sum > limit };
    },
    duplicates(afterMs, limit) {
      const hours = collection('ptk-duplicates')
        .where('hourAt', '>', new Date(afterMs))
        .orderBy('hourAt', 'desc');
      return some(hours, limit, ({ record }: Listed<DuplicatesRow>) => record);
    },
  };
}
