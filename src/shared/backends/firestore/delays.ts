import type { DocumentSnapshot, Firestore, Query } from '@google-cloud/firestore';
import { encodeName, keyHashOf, shards } from '../../core/message.ts';
import type { Clock } from '../../core/ports.ts';
import { isReadable } from '../../core/records.ts';
import { isActive } from '../../delay/decide.ts';
import type { WaitingEntry } from '../../delay/decide-due.ts';
import type { WaitingEntries } from '../../delay/due-entries.ts';
import type { DelayLedger, DelayRecord, DelayState, LedgerPageCursor } from '../../delay/ledger.ts';
import { type LatenessStore, latenessKeepMs, readHistogram } from '../../delay/status.ts';
import type { TaskMarks } from '../../failures/retries/delay-leftovers.ts';
import { withStoreErrors } from './errors.ts';
import { hourlyCounts } from './hourly-counts.ts';
import { listenable, withWorkarounds } from './internals.ts';
import { type QueryResult, runQuery } from './queries.ts';
import { firestoreRecordStore, idField, recordsIn, storedOf } from './records.ts';
import { sharedCallsOf } from './shared-calls.ts';
import { storeClock } from './store-clock.ts';

export const withKeyHash = (record: DelayRecord): DelayRecord & { readonly keyHash: string } => ({
  ...record,
  keyHash: keyHashOf(record.key),
});

const everyShard = Array.from({ length: shards }, (_, shard) => shard);

export const inStateByDueTime = (delays: Query, state: DelayState): Query =>
  delays.where('state', '==', state).where('shard', 'in', everyShard).orderBy('dueAt');

/** Ended entries count towards this limit, because no index has both the key and the state. */
const entriesPerKey = 100;

export const waitingWithKey = (delays: Query, key: string): Promise<DelayRecord[]> =>
  withStoreErrors(async () => {
    const ofKey = delays.where('keyHash', '==', keyHashOf(key)).limit(entriesPerKey);
    return recordsIn<DelayRecord>(await runQuery(ofKey))
      .map(({ record }) => record)
      .filter((record) => record.key === key && isActive(record));
  });

const inRange = (delays: Query, state: DelayState, limit: number, after?: LedgerPageCursor) => {
  const ordered = inStateByDueTime(delays, state).orderBy(idField).limit(limit);
  return after ? ordered.startAfter(new Date(after.dueAtMs), after.key) : ordered;
};

/**
 * Stores the delay ledger in the collection `ptk-delays`, with the given prefix. The due-time index
 * is sharded: each shard accepts about 500 new entries a second, which would otherwise be the total
 * limit.
 * @example
 * const ledger = firestoreDelayLedger(firestoreClient(), system.clock);
 */
export function firestoreDelayLedger(
  db: Firestore,
  clock: Pick<Clock, 'nowMs'>,
  prefix = '',
): DelayLedger {
  const collection = db.collection(`${prefix}ptk-delays`);
  const records = firestoreRecordStore<DelayRecord>(db, clock, collection.path, undefined, true);
  const calls = sharedCallsOf(db, clock);
  return {
    waitingWithKey: (key) => waitingWithKey(collection, key),
    get: records.get,
    put: (key, record, ...how) => records.put(key, withKeyHash(record), ...how),
    look: (key) =>
      withStoreErrors(async () => {
        const [snapshot] = (await calls.read([collection.doc(key)])) as [DocumentSnapshot];
        return { nowMs: snapshot.readTime.toMillis(), stored: storedOf<DelayRecord>(snapshot) };
      }),
    inState: (state, limit, after) =>
      withStoreErrors(async () => {
        const found = recordsIn<DelayRecord>(
          await runQuery(inRange(collection, state, limit, after)),
        );
        return found.map(({ id, ...stored }) => ({ key: id, stored }));
      }),
    count: (state, dueBeforeMs) =>
      withStoreErrors(async () => {
        const all = inStateByDueTime(collection, state);
        const counted =
          dueBeforeMs === undefined ? all : all.where('dueAt', '<', new Date(dueBeforeMs));
        return (await counted.count().get()).data().count;
      }),
  };
}

export function firestoreWaitingEntries(
  db: Firestore,
  clock: Pick<Clock, 'nowMs'>,
  prefix = '',
): WaitingEntries {
  const delays = db.collection(`${prefix}ptk-delays`);
  const { nowMs, aheadMs, asked } = storeClock(clock);
  const entriesIn = (found: QueryResult): WaitingEntry[] =>
    recordsIn<DelayRecord>(found).map(({ id, record, writtenAtMs }) => ({
      ...record,
      key: id,
      writtenAtMs,
    }));
  return {
    nowMs,
    async list({ state, limit, after }, onlyDue) {
      const read = async (untilMs?: number) => {
        const bounded =
          untilMs === undefined ? delays : delays.where('dueAt', '<=', new Date(untilMs));
        const query = inRange(bounded, state, limit, after);
        return asked(() =>
          runQuery(query.select('v', 'state', 'dueAt', 'target', 'queue', 'runId', 'leaseMs')),
        );
      };
      if (!onlyDue) return entriesIn(await read());
      // Each entry costs a read, so the query does not look ahead.
      const assumedAheadMs = aheadMs();
      let found = await read(nowMs());
      // A response shows how far this machine's clock is behind.
      if (aheadMs() > assumedAheadMs) found = await read(nowMs());
      return entriesIn(found).filter(({ dueAtMs }) => dueAtMs <= found.readTime.toMillis());
    },
    watch: ({ state, limit, after }, onNext, onError) =>
      listenable(inRange(delays, state, limit, after)).onSnapshot(
        (found) => onNext(entriesIn(found)),
        onError,
      ),
  };
}

export function firestoreTaskMarks(db: Firestore, prefix = ''): TaskMarks {
  const marks = db.collection(`${prefix}ptk-untasked`);
  return {
    due: (atMs, limit) =>
      withStoreErrors(async () => {
        const { docs } = await runQuery(
          marks.where('dueAt', '<=', new Date(atMs)).orderBy('dueAt').limit(limit),
        );
        return docs.map((mark) => ({ id: mark.id, entryKey: String(mark.get('entry')) }));
      }),
    remove: (id) => withStoreErrors(async () => void (await marks.doc(id).delete())),
  };
}

/**
 * Stores lateness counts in the collection `ptk-lateness`, with the given prefix. The caller
 * creates and closes the client.
 * @example
 * const lateness = createLateness({ store: firestoreLatenessStore(firestoreClient()), system, log });
 */
export function firestoreLatenessStore(db: Firestore, prefix = ''): LatenessStore {
  withWorkarounds(db);
  const collection = db.collection(`${prefix}ptk-lateness`);
  const put = hourlyCounts((id, fields) => collection.doc(id).set(fields), latenessKeepMs);
  return {
    put: (hour) =>
      withStoreErrors(async () =>
        put({ ...hour, counter: encodeName(hour.counter, 'the counter') }),
      ),
    since: (fromMs) =>
      withStoreErrors(async () => {
        const { docs } = await runQuery(collection.where('hourAt', '>=', new Date(fromMs)));
        return docs
          .filter((document) => isReadable({ v: document.get('v') }))
          .map((document) => readHistogram(document.get('counts')));
      }),
  };
}
