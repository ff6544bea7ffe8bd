import { instantOf } from '../shared/core/due.ts';
import type { DelaysWithin, WrittenEntry } from '../shared/delay/transactional.ts';
import { numbered } from '../shared/outbox/decide.ts';
import { collectedIdOf, collectedIn } from '../shared/outbox/outbox.ts';
import type { Context } from './context.ts';
import type { Published } from './message.ts';
import { type Prepared, refuseSameId } from './prepare.ts';

/**
 * Writes prepared messages into a transaction.
 * @param startRelay starts the relay, which publishes the outbox entries after the commit
 * @param delays called at the first delayed message
 */
export function createTransactionWriter<Transaction>(
  context: Context<Transaction>,
  startRelay: () => Promise<unknown>,
  delays: () => Promise<DelaysWithin<Transaction>>,
) {
  const { resources, system } = context;
  /** Transactions in which something was published. A client may reuse the object when it retries. */
  const publishedIn = new WeakSet<object>();

  /** Writes sequence numbers, outbox entries and ledger entries, all in one transaction. */
  const publishWithin = async (transaction: Transaction, group: readonly Prepared[], isOwn: boolean) => {
    const { streams } = await context.store();
    const delayed = group.flatMap(({ delay }) => delay ?? []);
    refuseSameId(delayed);
    const later = delayed.length > 0 ? await delays() : undefined;
    const collection = collectedIn(transaction, { streams, system });
    const inOutbox = group.filter(({ unnumbered, delay }) => unnumbered.stream !== '' || !delay);
    const [looked = []] = await Promise.all([
      later?.look(
        transaction,
        delayed.map(({ id }) => id),
      ),
      collection.add(inOutbox.map(({ unnumbered }) => unnumbered)),
    ]);
    const entries = await collection.write();
    const published: Published[] = [];
    const written: WrittenEntry[] = [];
    for (const { unnumbered, delay } of group) {
      const { key, stream, topic } = unnumbered;
      const entry = stream === '' ? undefined : entries.get(collectedIdOf(unnumbered));
      const one = { key, ...(entry && { sequence: entry.seq }) };
      const found = delay && looked[written.length];
      if (!later || !delay || !found) {
        published.push(one);
        continue;
      }
      const dueAtMs = instantOf(delay.when, found.nowMs, delay.name);
      const message = entry ? numbered(unnumbered, entry, found.nowMs) : unnumbered.message;
      written.push(await later.write(transaction, found, { id: delay.id, dueAtMs, target: topic, key, message }, isOwn));
      published.push({ ...one, dueAt: new Date(dueAtMs) });
    }
    return { published, written };
  };

  /** `publish` must look up sequence numbers and ids, and Firestore reads nothing in a transaction after its first write. */
  const checkReadable = async (transaction: Transaction): Promise<void> => {
    if ((await context.store()).canRead?.(transaction) !== false) return;
    throw new Error(
      publishedIn.has(Object(transaction))
        ? 'publish was called before in this transaction: give it all messages in one call, before your writes'
        : 'this transaction has written already: publish comes after your reads and before your writes',
    );
  };

  return {
    /** For the toolkit's own transaction, whose caller creates the tasks of `written` after the commit. */
    writeOwn: (transaction: Transaction, group: readonly Prepared[]) => publishWithin(transaction, group, true),
    /** For a transaction of the user or of a handler. */
    async publish(transaction: Transaction, topic: string, group: readonly Prepared[]): Promise<Published[]> {
      await resources.topic(topic);
      await startRelay();
      await checkReadable(transaction);
      const { published } = await publishWithin(transaction, group, false);
      publishedIn.add(Object(transaction));
      return published;
    },
  };
}
