import type { DocumentSnapshot, Firestore, Query, Transaction } from '@google-cloud/firestore';
import { ToolkitError } from '../../core/errors.ts';
import { keyHashOf, shardOf } from '../../core/message.ts';
import type { Clock } from '../../core/ports.ts';
import { isReadable, refuseUnreadable } from '../../core/records.ts';
import { streamIdOf, streamInId } from '../../core/stream-id.ts';
import {
  type Counter,
  type CounterState,
  carriedBy,
  counterFault,
  type Entry,
  type Numbering,
} from '../../outbox/decide.ts';
import {
  type DatedEntry,
  delayedIdOf,
  delayedKeepMs,
  entryIdOf,
  type PendingEntry,
  publishedEntry,
  type StreamStore,
  untilUnreadable,
} from '../../outbox/store.ts';
import { firestoreAttemptOf } from './attempts.ts';
import { carriedDueAt, carriedFields, carriedIn, mayBeCarried } from './carried.ts';
import { createContention } from './contention.ts';
import { watchingField } from './due-order.ts';
import { unlessConflict, withStoreErrors } from './errors.ts';
import { isTerminated, withWorkarounds } from './internals.ts';
import { rejectedEntries } from './outbox-states.ts';
import { runQuery } from './queries.ts';
import {
  attributesOf,
  fieldsOf,
  preciseMs,
  recordsIn,
  storedAttributes,
  storedOf,
} from './records.ts';
import { sharedCallsOf, slowWriteMs } from './shared-calls.ts';
import { instantOfCommit, streamClockOf } from './store-clock.ts';
import { committed, unchangedSince } from './versions.ts';

/** The page size for finding due streams, and so the most entries read from one stream. */
const duePage = 100;
/** A smaller clock difference has no effect on a relay. */
const clockErrorMs = 1_000;
/**
 * The fields to read from a pending entry. Fields that the query implies are omitted, because each
 * field has a cost.
 */
const pendingFields = [
  'v',
  'epoch',
  'seq',
  'key',
  'topic',
  'message',
  'keepBody',
  'fingerprint',
  'sender',
  'nextAttemptAt',
  'attempts',
];

const historyFields = [
  'v',
  'state',
  'stream',
  'epoch',
  'seq',
  'key',
  'topic',
  'messageId',
  'dueAt',
  'attributes',
  'message.attributes',
];

export const entriesOfEpoch = (outbox: Query, stream: string, epoch: number): Query =>
  outbox
    .where('stream', '==', stream)
    .where('state', 'in', ['pending', 'published', 'dead'])
    .where('epoch', '==', epoch);

/**
 * Stores stream counters in the collection `ptk-streams` and outbox entries in `ptk-outbox`, both
 * with the given prefix. The required composite indexes and index exemptions are defined in
 * `terraform/firestore.indexes.json`.
 *
 * @example
 * const outbox = createOutbox({ streams: firestoreStreamStore(db, system.clock), system });
 */
export function firestoreStreamStore(
  db: Firestore,
  clock: Pick<Clock, 'nowMs'>,
  prefix = '',
): StreamStore<Transaction> {
  withWorkarounds(db);
  const { nowMs: storeMs, aheadMs, asked } = streamClockOf(db, clock);
  const calls = sharedCallsOf(db, clock);
  const contention = createContention();
  const outbox = db.collection(`${prefix}ptk-outbox`);
  const pendingOnes = outbox.where('state', '==', 'pending');
  const counters = db.collection(`${prefix}ptk-streams`);
  const counterOf = (stream: string) => counters.doc(streamIdOf(stream));
  const entryOf = (stream: string, key: string) => outbox.doc(entryIdOf({ stream, key }));
  const refsOf = (stream: string, group: readonly { readonly key: string }[]) =>
    [counterOf(stream), ...group.map(({ key }) => entryOf(stream, key))] as const;
  const fieldsOfEntry = (
    entry: Omit<Entry, 'nextAttemptAtMs'>,
    keepMs: number | 'forever' = 'forever',
  ) => ({
    ...fieldsOf(withAttributes(entry, storedAttributes), clock, keepMs),
    shard: shardOf(entry.stream || entry.key),
    keyHash: keyHashOf(entry.key),
  });
  const fieldsOfPublished = (entry: Entry, messageId: string | null, keepMs: number) =>
    fieldsOfEntry(publishedEntry(entry, messageId), keepMs);
  /** The fields of an entry written in a transaction. */
  const fieldsOfNew = ({ nextAttemptAtMs, ...entry }: Entry) =>
    entry.dueAtMs === undefined
      ? { ...fieldsOfEntry(entry), nextAttemptAt: instantOfCommit(db, nextAttemptAtMs) }
      : fieldsOfEntry(entry, delayedKeepMs(entry.dueAtMs, clock.nowMs()));
  const found = async (stream: string, query: Query) => {
    const { docs } = await asked(() => runQuery(query));
    const entries = entriesIn(docs).map(
      (one): PendingEntry => ({
        ...one,
        entry: { ...one.entry, state: 'pending', stream, messageId: null },
      }),
    );
    return { entries, last: docs.at(-1) };
  };

  const markPublished: StreamStore['markPublished'] = async (marks, keepMs) => {
    if (marks.length === 0) return;
    const batch = db.batch();
    for (const { id, entry, messageId, version } of marks) {
      const fields = fieldsOfPublished(entry, messageId, keepMs);
      // Use `set`, not `update`: if this entry is gone, the other entries must still be marked.
      if (version === undefined) batch.set(outbox.doc(id), fields);
      // A second copy of the Firestore client would not know our `FieldValue.delete()`, so the
      // field becomes null.
      else
        batch.update(
          outbox.doc(id),
          { ...fields, nextAttemptAt: null },
          unchangedSince(db, version),
        );
    }
    if (marks.every(({ version }) => version === undefined))
      await withStoreErrors(() => calls.commit(batch));
    else if (!(await unlessConflict(() => committed(batch, db))) && marks.length > 1)
      await Promise.all(marks.map((mark) => markPublished([mark], keepMs)));
  };

  return {
    nowMs: storeMs,
    isClosed: () => isTerminated(db),

    look: async (stream, group) =>
      lookOf(await asked(() => calls.read(refsOf(stream, group))), group),

    async append(stream, { counter, expected, entries, keepMs }) {
      const batch = db.batch();
      const fields = {
        ...counter,
        ...(counter.carried && { carried: carriedFields(counter.carried) }),
      };
      // Protection: a counter assigns each sequence number once.
      if (expected === 'absent') batch.create(counterOf(stream), fields);
      else batch.update(counterOf(stream), fields, unchangedSince(db, expected));
      const stored = (entry: Entry) =>
        keepMs === undefined ? fieldsOfEntry(entry) : fieldsOfPublished(entry, null, keepMs);
      for (const entry of entries) batch.create(entryOf(stream, entry.key), stored(entry));
      // Without an entry, nothing would tell a publisher that a resent commit has conflicted with
      // its own first copy.
      const isAlone = entries.length === 0 || contention.isLikely(stream);
      const sentAtMs = clock.nowMs();
      const versions = await unlessConflict(async () =>
        isAlone ? committed(batch, db) : calls.commit(batch),
      );
      if (versions && clock.nowMs() - sentAtMs < slowWriteMs) contention.eased(stream);
      else contention.seen(stream);
      return versions && { counter, version: versions[0] ?? '' };
    },

    callsIn: (transaction) => firestoreAttemptOf(transaction).calls,

    async lookWithin(transaction, stream, group) {
      contention.seen(stream);
      const attempt = firestoreAttemptOf(transaction);
      const { state, entries } = lookOf(await attempt.read(refsOf(stream, group)), group);
      const counter = attempt.written<Counter>(counterOf(stream));
      if (!counter) return { state, entries };
      return {
        state:
          'counter' in state
            ? { ...state, counter: { ...state.counter, ...counter } }
            : { counter, version: '' },
        entries: group.map(
          ({ key }, at) => attempt.written<Entry>(entryOf(stream, key)) ?? entries[at],
        ),
      };
    },

    async appendWithin(transaction, stream, { counter, expected, entries }: Numbering) {
      const { write } = firestoreAttemptOf(transaction);
      const unchanged = () => unchangedSince(db, expected);
      write({
        kind: expected === 'absent' ? 'create' : 'update',
        ref: counterOf(stream),
        fields: { ...counter },
        value: counter,
        unchanged,
      });
      for (const entry of entries) {
        const id = entry.dueAtMs === undefined ? entryIdOf(entry) : delayedIdOf(entry);
        write({ kind: 'create', ref: outbox.doc(id), fields: fieldsOfNew(entry), value: entry });
      }
    },

    async setWithin(transaction, id, entry) {
      // `create` would need a read, or fail the user's transaction if a key is reused after it has
      // expired.
      firestoreAttemptOf(transaction).write({
        kind: 'set',
        ref: outbox.doc(id),
        fields: fieldsOfNew(entry),
      });
    },

    markPublished,

    async find(stream, epoch, seq) {
      const { docs } = await asked(() =>
        runQuery(entriesOfEpoch(outbox, stream, epoch).where('seq', '==', seq).limit(1)),
      );
      const entry = entriesIn(docs)[0]?.entry;
      if (entry) refuseUnreadable(entry, `the entry for sequence number ${seq}`);
      if (entry && !mayBeCarried(entry)) return entry;
      const carried = carriedIn(await asked(() => counterOf(stream).get()));
      return carried.find((one) => one.epoch === epoch && one.seq === seq) ?? entry;
    },

    async history({ stream, epoch, from, to }, limit) {
      // The counter first: a relay that takes its group makes the entries pending in the same
      // commit.
      const carried = carriedIn(await asked(() => counterOf(stream).get()));
      const inRange = entriesOfEpoch(outbox, stream, epoch)
        .where('seq', '>=', from)
        .where('seq', '<=', to)
        .orderBy('seq');
      const page = inRange.select(...historyFields).limit(limit);
      const { docs } = await asked(() => runQuery(page));
      return docs.flatMap((document): DatedEntry[] => {
        const stored = entriesIn([document])[0]?.entry;
        if (!stored) return [];
        refuseUnreadable(stored, `the entry for sequence number ${stored.seq}`);
        const entry =
          carried.find((one) => one.epoch === epoch && one.seq === stored.seq) ?? stored;
        const { createTime, updateTime } = document;
        return [{ entry, createdAtMs: preciseMs(createTime), writtenAtMs: preciseMs(updateTime) }];
      });
    },

    // No entry has this id.
    readClock: async () => preciseMs((await asked(() => outbox.doc('clock').get())).readTime),

    async *dueCounters(nowMs) {
      const behindMs = storeMs() - nowMs;
      let last: DocumentSnapshot | undefined;
      for (let atMs = nowMs; ; atMs = storeMs() - behindMs) {
        const aheadBeforeMs = aheadMs();
        const due = counters
          .where(carriedDueAt, '<=', new Date(atMs))
          .orderBy(carriedDueAt)
          .select(carriedDueAt)
          .limit(duePage);
        const { docs } = await asked(() => runQuery(last ? due.startAfter(last) : due));
        yield* docs.flatMap(({ id }) => streamInId(id) ?? []);
        last = docs.at(-1) ?? last;
        if (docs.length < duePage && aheadMs() - aheadBeforeMs < clockErrorMs) return;
      }
    },

    watchCounters: watchingField(counters, carriedDueAt),

    // Uses a transaction, because a write conditional on the counter's version might lose to a busy
    // publisher every time.
    unload: (stream, nowMs) =>
      withStoreErrors(() =>
        db.runTransaction(async (transaction) => {
          const snapshot = await transaction.get(counterOf(stream));
          const carried = carriedBy(stateOf(snapshot));
          if (!carried || carried.dueAtMs > nowMs) return;
          for (const entry of carried.entries)
            transaction.set(entryOf(stream, entry.key), fieldsOfEntry(entry));
          transaction.update(counterOf(stream), { rev: snapshot.get('rev') + 1, carried: null });
        }),
      ),

    async *dueStreams(nowMs, after) {
      // If ordered by time alone, all entries of a stuck stream would be read before the next
      // stream is found.
      const inOrder = pendingOnes.orderBy('stream').orderBy('nextAttemptAt');
      const dueAt = (atMs: number) =>
        inOrder.where('nextAttemptAt', '<=', new Date(atMs)).select('stream', 'nextAttemptAt');
      const behindMs = storeMs() - nowMs;
      for (let last = after, atMs = nowMs; ; atMs = storeMs() - behindMs) {
        const aheadBeforeMs = aheadMs();
        // Start after all entries of the last stream.
        const page = dueAt(atMs)
          .where('stream', last === undefined ? '>=' : '>', last ?? '')
          .limit(duePage);
        const { docs } = await asked(() => runQuery(page));
        const streams = docs.map((document) => String(document.get('stream')));
        yield* new Set(streams);
        last = streams.at(-1) ?? last;
        // If the response showed that the local clock is behind, query again with the corrected
        // time.
        if (streams.length < duePage && aheadMs() - aheadBeforeMs < clockErrorMs) return;
      }
    },

    async pending(stream, limit) {
      const inOrder = pendingOnes
        .where('stream', '==', stream)
        .orderBy('epoch')
        .orderBy('seq')
        .limit(limit);
      const { entries } = await found(stream, inOrder.select(...pendingFields));
      return untilUnreadable(entries);
    },

    async dueUnordered(nowMs, limit, accepts = () => true) {
      const due = pendingOnes
        .where('stream', '==', '')
        .where('nextAttemptAt', '<=', new Date(nowMs))
        .orderBy('nextAttemptAt');
      const page = due.limit(limit).select(...pendingFields);
      const readable: PendingEntry[] = [];
      let later: PendingEntry | undefined;
      for (let query = page; readable.length < limit;) {
        const { entries, last } = await found('', query);
        readable.push(
          ...entries.filter((pending) => isReadable(pending.entry) && accepts(pending)),
        );
        later ??= entries.find((pending) => !isReadable(pending.entry) && accepts(pending));
        if (entries.length < limit || !last) break;
        query = page.startAfter(last);
      }
      // Throw only when nothing else is due.
      if (later && readable.length === 0)
        refuseUnreadable(later.entry, 'an entry without a stream');
      return readable.slice(0, limit);
    },

    async pendingUnordered(ids) {
      const documents = await asked(() => db.getAll(...ids.map((id) => outbox.doc(id))));
      return entriesIn(documents).filter(
        ({ entry }) => entry.state === 'pending' && isReadable(entry),
      );
    },

    async claimUnordered(entries, nextAttemptAtMs) {
      const batch = db.batch();
      const claimed = entries.map(({ id, entry, version }) => {
        const attempts = entry.attempts + 1;
        batch.update(
          outbox.doc(id),
          { attempts, nextAttemptAt: new Date(nextAttemptAtMs) },
          unchangedSince(db, version),
        );
        return { id, entry: { ...entry, attempts, nextAttemptAtMs } };
      });
      const versions = await unlessConflict(() => committed(batch, db));
      return versions && claimed.map((one, index) => ({ ...one, version: versions[index] ?? '' }));
    },

    async note({ id, version }, change) {
      // Queries for due entries match only timestamps, and null finds the bodies of dead entries.
      const fields =
        'state' in change
          ? { ...change, nextAttemptAt: 'message' in change ? 'never' : null }
          : fieldsOf(change, clock, 'forever');
      await unlessConflict(() => outbox.doc(id).update(fields, unchangedSince(db, version)));
    },

    async rejected(limit) {
      const list = async (query: Query) => (await asked(() => runQuery(query))).docs;
      const docs = await rejectedEntries(outbox, list, limit);
      return entriesIn(docs).filter(({ entry }) => isReadable(entry));
    },

    // Published and dead entries have no such timestamp.
    watch: watchingField(outbox, 'nextAttemptAt'),
  };
}

export const withAttributes = <E extends Partial<Entry>>(
  entry: E,
  change: typeof attributesOf,
): E => ({
  ...entry,
  ...(entry.attributes && { attributes: change(entry.attributes) }),
  ...(entry.message?.attributes && {
    message: { ...entry.message, attributes: change(entry.message.attributes) },
  }),
});

const entriesIn = (docs: readonly DocumentSnapshot[]): PendingEntry[] =>
  recordsIn<Entry>({ docs }).map(({ id, record, version }) => ({
    id,
    entry: withAttributes(record, attributesOf),
    version,
  }));

/** @throws RECORD_UNREADABLE */
function stateOf(snapshot: DocumentSnapshot | undefined): CounterState {
  const stored = snapshot && storedOf<Counter>(snapshot);
  if (!stored) return { absentAtMs: snapshot?.readTime.toMillis() ?? 0 };
  const fault = counterFault(stored.record);
  if (fault !== undefined)
    throw new ToolkitError(
      'RECORD_UNREADABLE',
      `the document ${snapshot.ref.path} is not a valid stream counter: ${fault}`,
    );
  const { record, version } = stored;
  const entries = carriedIn(snapshot);
  const carried = entries[0] ? { dueAtMs: entries[0].nextAttemptAtMs, entries } : null;
  return { counter: 'carried' in record ? { ...record, carried } : record, version };
}

/** An entry that the counter carries is pending, whatever its own document says. */
function lookOf(
  [counter, ...entries]: readonly DocumentSnapshot[],
  group: readonly Pick<Entry, 'key'>[],
) {
  const state = stateOf(counter);
  const carried = new Map(carriedBy(state)?.entries.map((entry) => [entry.key, entry]));
  return {
    state,
    entries: entries.map(
      (snapshot, at) => carried.get(group[at]?.key ?? '') ?? entriesIn([snapshot])[0]?.entry,
    ),
  };
}
