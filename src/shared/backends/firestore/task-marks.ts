import type { Firestore, Transaction } from '@google-cloud/firestore';
import type { Clock } from '../../core/ports.ts';
import { isReadable } from '../../core/records.ts';
import { type DelayRecord, entryRetentionMs, ledgerKeyOf } from '../../delay/ledger.ts';
import type { ReleaseTarget } from '../../delay/tasks.ts';
import type { DelayTransactions, TaskMark } from '../../delay/transactional.ts';
import { firestoreAttemptOf } from './attempts.ts';
import { withKeyHash } from './delays.ts';
import { watchingField } from './due-order.ts';
import { unlessConflict, withStoreErrors } from './errors.ts';
import { withWorkarounds } from './internals.ts';
import { oldestFirst } from './oldest-first.ts';
import { fieldsOf, recordOf } from './records.ts';
import { storeClock } from './store-clock.ts';
import { unchangedSince, versionSeen } from './versions.ts';

/**
 * The ledger `ptk-delays` inside transactions, with its marks in `ptk-untasked`.
 * @param prefix prepended to both collection names
 */
export function firestoreDelayTransactions(
  db: Firestore,
  clock: Pick<Clock, 'nowMs'>,
  prefix = '',
): DelayTransactions<Transaction> {
  withWorkarounds(db);
  const entryOf = (key: string) => db.collection(`${prefix}ptk-delays`).doc(key);
  const marks = db.collection(`${prefix}ptk-untasked`);
  const versions = new WeakMap<TaskMark, string>();
  const { nowMs: storeMs, asked } = storeClock(clock);
  const earliest = oldestFirst(clock);
  return {
    nowMs: storeMs,
    async lookWithin(transaction, keys) {
      const attempt = firestoreAttemptOf(transaction);
      return (await attempt.read(keys.map(entryOf))).map((snapshot, at) => {
        const nowMs = snapshot.readTime.toMillis();
        const record = attempt.written<DelayRecord>(entryOf(keys[at] ?? ''));
        if (!record) return { nowMs, stored: recordOf<DelayRecord>(snapshot) };
        return {
          nowMs,
          stored: { record, version: '', writtenAtMs: nowMs, nowMs },
          isUncommitted: true,
        };
      });
    },
    async setWithin(transaction, record, markId, dueAtMs, release) {
      const named = release && { release: releaseIn(release) };
      const key = ledgerKeyOf(record.id);
      const { write } = firestoreAttemptOf(transaction);
      write({
        kind: 'set',
        ref: entryOf(key),
        fields: fieldsOf(withKeyHash(record), clock, entryRetentionMs(record)),
        value: record,
      });
      // Protection: a transaction stores a mark for each task to be created.
      write({
        kind: 'create',
        ref: marks.doc(markId),
        fields: { v: 1, entry: key, dueAt: new Date(dueAtMs), attempts: 0, ...named },
      });
    },
    async marks(nowMs, limit) {
      const { docs } = await asked(() => earliest(marks, nowMs, limit));
      return docs.flatMap((document) => {
        const { v, entry, attempts, release: target } = document.data();
        if (!isReadable({ v })) return [];
        const mark = {
          id: document.id,
          entryKey: String(entry),
          attempts: Number(attempts),
          ...(target && { release: releaseIn(target) }),
        };
        versions.set(mark, versionSeen(db, document.updateTime));
        return [mark];
      });
    },
    async claim(mark, dueAtMs) {
      const unchanged = unchangedSince(db, versions.get(mark) ?? '');
      const change = { dueAt: new Date(dueAtMs), attempts: mark.attempts + 1 };
      return (
        (await unlessConflict(() => marks.doc(mark.id).update(change, unchanged))) !== undefined
      );
    },
    unmark: (id) => withStoreErrors(async () => void (await marks.doc(id).delete())),
    watch: watchingField(marks, 'dueAt'),
  };
}

/** A release target with exactly the fields that are stored: Firestore rejects `undefined`. */
const releaseIn = (target: ReleaseTarget): ReleaseTarget =>
  'url' in target
    ? { url: target.url ?? '', account: target.account ?? '' }
    : { service: target.service ?? '' };
