import type { Handler } from '../core/delivery.ts';
import { checkedParts } from '../core/guards.ts';
import { runLimitOf } from '../dedup/dedup.ts';
import { createInboxLayer, type InboxContext, recordsOf } from '../dedup/inbox.ts';
import { asPublicLayer } from '../execution/executor.ts';
import { type FifoHandler, requiredFifoParts } from './fifo.ts';
import { type InboxFifoParts, transactionalFifoWith } from './run/transactional.ts';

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
  const withKeys = transactionalFifoWith({ ...parts, records: recordsOf(parts.inbox) });
  return (handle) =>
    asPublicLayer(
      withKeys(
        createInboxLayer({ ...parts, store: parts.inbox, options: parts.dedup ?? {} }, handle),
      ),
    );
}
