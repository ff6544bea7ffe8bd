import type { Handler, LayerParts, VerdictHandler } from '../shared/core/delivery.ts';
import { checkedParts, checkHandler } from '../shared/core/guards.ts';
import type { Options } from '../shared/core/options.ts';
import type { RecordStore } from '../shared/core/ports.ts';
import { versionOrAbsent } from '../shared/core/records.ts';
import type { RetryPolicy } from '../shared/core/retry-policy.ts';
import { createTransactionalRun, strategyOf } from '../shared/dedup/commit.ts';
import type { DedupRecord } from '../shared/dedup/decide.ts';
import type { KeyRules } from '../shared/dedup/identity.ts';
import {
  type InboxContext,
  type InboxStore,
  outboxSender,
  type Work,
} from '../shared/dedup/inbox.ts';
import { createKeyLayer, type KeyLayer } from '../shared/dedup/key-layer.ts';
import type { dedupOptions } from '../shared/dedup/options.ts';
import type { RetryFacts } from '../shared/dedup/run.ts';
import { runLimitOf } from '../shared/dedup/run-limit.ts';
import type { HandlerTransactions } from '../shared/dedup/transactions.ts';
import type { Replay } from '../shared/dedup/verdicts.ts';
import { createExecutor, type UserHandler } from '../shared/execution/executor.ts';
import type { Outbox } from '../shared/outbox/outbox.ts';
import { asPublicLayer } from './public-layer.ts';
import { keyPlanOf } from './retry-plans.ts';

export type InboxParts<Transaction> = LayerParts &
  RetryFacts &
  KeyRules & {
    readonly store: InboxStore<Transaction>;
    /** Required if the handler calls `send`. */
    readonly outbox?: Outbox<Transaction>;
    /** Runs duplicates and conflicts too, and counts them. */
    readonly shadow?: boolean | undefined;
    /**
     * Called for each duplicate with the first run's result. Results are stored only if this is
     * set.
     */
    readonly replay?: Replay;
    /** The back-off and attempt limit. */
    readonly retry?: RetryPolicy | undefined;
    readonly options?: Partial<Options<typeof dedupOptions>>;
  };

/**
 * Creates a transactional inbox (protocol 2). The handler's writes commit together with the dedup
 * record, so they take effect exactly once even if the process crashes. Concurrent duplicates may
 * both run the handler, but only one commits.
 *
 * ```ts
 * const inbox = createInbox({ consumer: 'billing', store: firestoreInbox(db, system.clock, 'ptk-dedup'), system, log });
 * const handle = inbox(async (message, { transaction }) => transaction.set(db.doc(`bills/${message.messageId}`), { paid: true }));
 * ```
 */
export function createInbox<Transaction>(
  parts: InboxParts<Transaction>,
): (handle: Handler<InboxContext<Transaction>>) => VerdictHandler {
  parts = checkedParts('createInbox', parts, { store: 'inbox' });
  runLimitOf(parts, parts.options);
  return (handle) => asPublicLayer(createInboxLayer(parts, handle).deliver);
}

/** The key layer on an inbox store. */
export function createInboxLayer<Transaction>(
  parts: InboxParts<Transaction>,
  handle: UserHandler,
): KeyLayer {
  checkHandler('inbox', handle, true);
  const executor = createExecutor(parts, handle, {
    limit: runLimitOf(parts, parts.options),
    senderOf: outboxSender(parts),
  });
  const { store: inbox } = parts;
  const transactions: HandlerTransactions<Transaction> = {
    allowsRenewals: false,
    isBusy: () => inbox.isBusy?.() ?? false,
    transact([id = ''], work, keepMs = 0, _lock, series) {
      const recordOf: Work<Transaction> = async (marker, transaction) => {
        const writes = await work([marker], transaction);
        // In shadow mode a duplicate changes no record, but the store commits only with one.
        return writes && (writes.records[0]?.record ?? marker?.record);
      };
      return inbox.transact(id, recordOf, keepMs, false, series);
    },
  };
  const strategy = {
    ...strategyOf(createTransactionalRun(parts, executor, transactions)),
    readsRecord: true,
  };
  const keyParts = { ...parts, shadow: parts.shadow ?? false, store: recordsOf(inbox) };
  return createKeyLayer(keyParts, executor, { strategy, plan: keyPlanOf(keyParts) });
}

/** An inbox store as a record store. */
export const recordsOf = <Transaction>(
  inbox: InboxStore<Transaction>,
): RecordStore<DedupRecord> => ({
  get: (key) => inbox.get(key),
  async put(key, record, expected, keepMs) {
    if (inbox.put) return inbox.put(key, record, expected, keepMs);
    await inbox.transact(
      key,
      async (marker) => (versionOrAbsent(marker) === expected ? record : undefined),
      record.ttlMs,
      true,
    );
    // A transaction reports no version. The caller recognises its own write in the stored record.
    return { conflict: await inbox.get(key) };
  },
});
