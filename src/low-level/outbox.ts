import { checkParts } from '../shared/core/guards.ts';
import { resolvingRollback, toleratingRollback } from '../shared/core/rolled-back.ts';
import {
  type Outbox,
  type OutboxParts,
  prepareUnsequenced,
  requireKey,
  toDraftList,
  writeWithin,
} from '../shared/outbox/outbox.ts';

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
  const add: Outbox<Transaction>['add'] = async (transaction, drafts) => {
    const group = toDraftList(drafts).map((draft) => prepareUnsequenced(requireKey(draft), parts));
    await resolvingRollback<unknown>(writeWithin(transaction, parts, group), () => undefined);
  };
  return { add: toleratingRollback(add) };
}
