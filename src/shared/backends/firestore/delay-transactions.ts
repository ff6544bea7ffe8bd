import type { Firestore, Transaction } from '@google-cloud/firestore';
import type { Clock } from '../../core/ports.ts';
import { isActive } from '../../delay/decide.ts';
import { type DelayRecord, entryRetentionMs, ledgerKeyOf } from '../../delay/ledger.ts';
import type { DelayTransactions } from '../../delay/transactional.ts';
import { firestoreAttemptOf } from './attempts.ts';
import { waitingWithKey, withKeyHash } from './delays.ts';
import { withWorkarounds } from './internals.ts';
import { fieldsOf, recordOf } from './records.ts';

/** The ledger `ptk-delays` inside transactions. */
export function firestoreDelayTransactions(
  db: Firestore,
  clock: Pick<Clock, 'nowMs'>,
  prefix = '',
): DelayTransactions<Transaction> {
  withWorkarounds(db);
  const entries = db.collection(`${prefix}ptk-delays`);
  /** A query does not see the writes of its transaction. */
  const written = new WeakMap<object, Map<string, DelayRecord>>();
  return {
    async lookWithin(transaction, keys) {
      const attempt = firestoreAttemptOf(transaction);
      return (await attempt.read(keys.map((key) => entries.doc(key)))).map((snapshot) => {
        const nowMs = snapshot.readTime.toMillis();
        const record = attempt.written<DelayRecord>(snapshot.ref);
        if (!record) return { nowMs, stored: recordOf<DelayRecord>(snapshot) };
        return { nowMs, stored: { record, version: '', writtenAtMs: nowMs, nowMs } };
      });
    },
    async waitingWithKey(transaction, key) {
      const own = written.get(firestoreAttemptOf(transaction)) ?? new Map<string, DelayRecord>();
      const stored = (await waitingWithKey(entries, key)).filter(({ id }) => !own.has(id));
      return [...stored, ...own.values().filter((one) => one.key === key && isActive(one))];
    },
    async setWithin(transaction, record) {
      const attempt = firestoreAttemptOf(transaction);
      written.getOrInsert(attempt, new Map()).set(record.id, record);
      attempt.write({
        kind: 'set',
        ref: entries.doc(ledgerKeyOf(record.id)),
        fields: fieldsOf(withKeyHash(record), clock, entryRetentionMs(record)),
        value: record,
      });
    },
  };
}
