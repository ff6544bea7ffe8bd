/**
 * Builds the key layer of `subscribe` with `transaction: true`. The test supplies the stores and
 * makes each delivery itself, so it sees every verdict and can force an interleaving.
 */

import type { Firestore } from '@google-cloud/firestore';
import { asPublicLayer } from '../../../src/low-level/public-layer.ts';
import { planOf } from '../../../src/low-level/retry-plans.ts';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import { firestoreBatchTransactions } from '../../../src/shared/backends/firestore/transactions.ts';
import type { Context, Handler } from '../../../src/shared/core/delivery.ts';
import type { Clock, RecordStore } from '../../../src/shared/core/ports.ts';
import { createTransactionalRun, strategyOf } from '../../../src/shared/dedup/commit.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { createKeyLayer } from '../../../src/shared/dedup/key-layer.ts';
import type { DedupParts } from '../../../src/shared/dedup/key-layer-parts.ts';
import { runLimitOf } from '../../../src/shared/dedup/run-limit.ts';
import type { HandlerTransactions } from '../../../src/shared/dedup/transactions.ts';
import { createExecutor, type ExecutorOptions } from '../../../src/shared/execution/executor.ts';

export type TransactionalHandler<Transaction> = Handler<
  Context & { readonly transaction: Transaction }
>;

/** The members of a `Store` that a message without a stream needs. */
export type KeyStores<Transaction> = {
  readonly records: RecordStore<DedupRecord>;
  readonly batchTransactions: HandlerTransactions<Transaction>;
};

export type TransactionalParts<Transaction> = Omit<DedupParts, 'store'> &
  KeyStores<Transaction> &
  Pick<ExecutorOptions, 'send'>;

export const firestoreKeyStores = (db: Firestore, clock: Clock) => ({
  records: firestoreRecordStore<DedupRecord>(db, clock, 'ptk-dedup'),
  batchTransactions: firestoreBatchTransactions(db, clock),
});

const withoutSend = () => Promise.reject(new Error('this test has no outbox'));

export function transactionalKeys<Transaction>(
  parts: TransactionalParts<Transaction>,
  handle: TransactionalHandler<Transaction>,
) {
  const { send = withoutSend } = parts;
  const limit = runLimitOf(parts, parts.options);
  const executor = createExecutor(parts, handle, { limit, send });
  return createKeyLayer({ ...parts, store: parts.records }, executor, {
    strategy: strategyOf(createTransactionalRun(parts, executor, parts.batchTransactions)),
    plan: planOf(parts.retry, parts.options?.maxAttempts ?? 0),
  });
}

/** Like the low-level `createDedup`, but the handler's writes commit with the dedup record. */
export const transactionalDedup =
  <Transaction>(parts: TransactionalParts<Transaction>) =>
  (handle: TransactionalHandler<Transaction>) =>
    asPublicLayer(transactionalKeys(parts, handle).deliver);
