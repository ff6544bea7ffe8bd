import type { Handler } from '../shared/core/delivery.ts';
import { checkedParts } from '../shared/core/guards.ts';
import type { Options } from '../shared/core/options.ts';
import type { KeyRules } from '../shared/dedup/identity.ts';
import type { InboxContext, InboxStore } from '../shared/dedup/inbox.ts';
import type { dedupOptions } from '../shared/dedup/options.ts';
import type { RetryFacts } from '../shared/dedup/run.ts';
import { runLimitOf } from '../shared/dedup/run-limit.ts';
import type { FifoHandler } from '../shared/fifo/fifo.ts';
import type { FifoParts } from '../shared/fifo/options.ts';
import { transactionalFifoWith } from '../shared/fifo/run/transactional.ts';
import type { FifoTransactions } from '../shared/fifo/store.ts';
import type { Outbox } from '../shared/outbox/outbox.ts';
import { requiredFifoParts } from './fifo.ts';
import { createInboxLayer, recordsOf } from './inbox.ts';
import { asPublicLayer } from './public-layer.ts';
import { streamPlanOf } from './retry-plans.ts';

export type InboxFifoParts<Transaction> = FifoParts &
  RetryFacts &
  KeyRules & {
    readonly transactions: FifoTransactions<Transaction>;
    /** Handles messages without a stream. */
    readonly inbox: InboxStore<Transaction>;
    /** Required only if handlers call `send`. */
    readonly outbox?: Outbox<Transaction>;
    /** Runs duplicates and conflicts too, and counts them. */
    readonly shadow?: boolean | undefined;
    readonly dedup?: Partial<Options<typeof dedupOptions>>;
  };

/**
 * Ordered, exactly-once effects: a handler's writes, the message's dedup record and the stream's
 * cursor commit together, for up to `commitEvery` consecutive messages. A crash leaves all of it or
 * nothing; the handler's code may run more than once. Handlers read before they write, as in
 * `createInbox`, which also handles messages without a stream.
 *
 * ```ts
 * const transactions = firestoreFifoTransactions(db, system.clock);
 * const fifo = createInboxFifo({ consumer: 'billing', store, transactions, inbox, system, log, deadLetters });
 * ```
 *
 * @throws INVALID_SETTINGS
 */
export function createInboxFifo<Transaction>(
  parts: InboxFifoParts<Transaction>,
): (handle: Handler<InboxContext<Transaction>>) => FifoHandler {
  parts = checkedParts('createInboxFifo', parts, { ...requiredFifoParts, inbox: 'inbox' });
  runLimitOf(parts, parts.dedup);
  const streamParts = { ...parts, records: recordsOf(parts.inbox) };
  const withKeys = transactionalFifoWith(streamParts);
  return (handle) => {
    const keys = createInboxLayer(
      { ...parts, store: parts.inbox, options: parts.dedup ?? {} },
      handle,
    );
    return asPublicLayer(withKeys(keys, streamPlanOf(streamParts, keys)));
  };
}
