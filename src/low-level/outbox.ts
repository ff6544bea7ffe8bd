import { checkParts } from '../shared/core/guards.ts';
import { createRuntimeOutbox, type Outbox, type OutboxParts } from '../shared/outbox/outbox.ts';

/**
 * Creates a transactional outbox. It uses the same counters and entries as the sequencer, but
 * publishes no sequence numbers.
 *
 * @example
 * const outbox = createOutbox({ streams: firestoreStreamStore(db, system.clock), system });
 * await db.runTransaction(async (transaction) => {
 *   await outbox.add(transaction, { topic: 'orders', key: 'order-17', json: { id: 17 } });
 *   transaction.update(order, { state: 'paid' });
 * });
 */
export function createOutbox<Transaction>(parts: OutboxParts<Transaction>): Outbox<Transaction> {
  checkParts('createOutbox', parts, { streams: 'streams', system: 'system' });
  return createRuntimeOutbox<Transaction>(parts);
}
