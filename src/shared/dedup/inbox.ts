import type { Context, Handler, LayerParts, VerdictHandler } from '../core/delivery.ts';
import { failOwnCall, invalid } from '../core/errors.ts';
import { checkedParts, checkHandler } from '../core/guards.ts';
import type { Options } from '../core/options.ts';
import type { RecordStore, Stored } from '../core/ports.ts';
import type { WithBody } from '../core/publishing.ts';
import { versionOrAbsent } from '../core/records.ts';
import type { RetryPolicy } from '../core/retry-policy.ts';
import { asPublicLayer, createExecutor, type UserHandler } from '../execution/executor.ts';
import type { Sender } from '../execution/sends.ts';
import {
  derivedBy,
  type Outbox,
  type OutboxDraft,
  type Sent,
  sentInReplay,
} from '../outbox/outbox.ts';
import { createTransactionalRun, strategyOf } from './commit.ts';
import type { DedupRecord } from './decide.ts';
import { runLimitOf } from './dedup.ts';
import type { KeyRules } from './identity.ts';
import { createKeyLayer, type KeyLayer } from './key-layer.ts';
import type { dedupOptions } from './options.ts';
import type { Replay } from './outcomes.ts';
import type { RetryFacts } from './run.ts';
import { senderNameOf, sentKeyOf } from './senders.ts';
import type { HandlerTransactions, Transacted } from './transactions.ts';

type Work<Transaction> = (
  marker: Stored<DedupRecord> | undefined,
  transaction: Transaction,
) => Promise<DedupRecord | undefined>;
/** Commits a dedup record and the handler's writes in one transaction. */
export interface InboxStore<Transaction> {
  /**
   * Makes one transaction attempt: reads the dedup record, runs `work`, writes the record that it
   * returns, and commits. If `work` returns `undefined`, nothing is written.
   * @param isOwn true if `work` runs no user code, and so must not wait for one of the user's
   * connections
   * @param series the same object for each try of one transaction, which may then keep its priority
   * @returns `contended` if another transaction won or a read was aborted; nothing was written
   * @throws STORE_UNAVAILABLE, in which case the commit may have been applied; or the error from
   * `work` or one of its writes
   */
  transact(
    key: string,
    work: Work<Transaction>,
    keepMs: number,
    isOwn?: boolean,
    series?: object,
  ): Promise<Transacted>;
  get(key: string): Promise<Stored<DedupRecord> | undefined>;
  /**
   * Writes a record conditionally, as a record store does. Without it, such a write takes a
   * transaction.
   */
  readonly put?: RecordStore<DedupRecord>['put'];
  /**
   * Whether other handlers are using the store's connections. A transaction that waits for its turn
   * then does not time out.
   */
  isBusy?(): boolean;
}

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

export type InboxContext<Transaction> = Context & {
  /**
   * The open transaction, which the toolkit commits. On Firestore, do all reads before the first
   * write.
   */
  readonly transaction: Transaction;
  /**
   * Publishes a message if and only if this transaction commits. Its default key is derived from
   * the incoming key and the number of earlier `send` calls, so every attempt produces the same
   * keys.
   * @throws MALFORMED_MESSAGE, MESSAGE_TOO_LARGE; INVALID_SETTINGS if the inbox has no outbox
   */
  send(draft: WithBody<OutboxDraft>): Promise<Sent>;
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
  return createKeyLayer(
    { ...parts, shadow: parts.shadow ?? false, store: recordsOf(inbox) },
    executor,
    { strategy },
  );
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

/**
 * Collects what a low-level handler sends, with keys derived from the incoming key (protocol 0.13,
 * I4).
 */
export const outboxSender =
  <Transaction>({ outbox, consumer }: Pick<InboxParts<Transaction>, 'outbox' | 'consumer'>) =>
  (transaction: Transaction): Sender => {
    const outgoing = outbox?.within(transaction, consumer);
    return {
      async send(
        draft: WithBody<OutboxDraft>,
        { message, idempotencyKey, sentBefore, replayedFromMs },
      ) {
        if (!outgoing) throw invalid('a handler that sends needs an inbox with an outbox');
        const derived = {
          ...draft,
          key: sentKeyOf(idempotencyKey, sentBefore),
          [derivedBy]: senderNameOf(consumer, message),
        };
        const keyed = draft.key === undefined ? derived : draft;
        const sent =
          replayedFromMs === undefined ? keyed : { ...keyed, [sentInReplay]: replayedFromMs };
        return outgoing.send(sent).catch(failOwnCall);
      },
      write: async () => outgoing?.write(),
    };
  };
