import { ToolkitError } from '../shared/core/errors.ts';
import { lazy } from '../shared/core/lazy.ts';
import { within } from '../shared/core/time.ts';
import type { DelaysWithin } from '../shared/delay/transactional.ts';
import { createBatches } from '../shared/outbox/batches.ts';
import { createSequencer } from '../shared/outbox/sequencer.ts';
import type { Context } from './context.ts';
import type { Outgoing, Published } from './message.ts';
import { type Prepared, prepared } from './prepare.ts';
import { checkTopicName } from './resources.ts';
import { createTransactionWriter } from './transaction-writer.ts';

/** How long the toolkit's own transaction may take. */
const transactionMs = 15_000;

/**
 * Routes each message: straight to its topic, through its stream's sequencer, through the delay ledger, or into the user's transaction.
 * @param startRelay starts the relay, which publishes what a transaction or a failed publish leaves in the outbox
 * @param delays called at the first delayed message
 */
export function createPublishing<Transaction>(
  context: Context<Transaction>,
  startRelay: () => Promise<void>,
  delays: () => Promise<DelaysWithin<Transaction>>,
) {
  const {
    config: { numbering: mode },
    publisher,
    resources,
    system,
    log,
  } = context;
  const { clock } = system;
  const publishAtOnce = createBatches(publisher);
  const outbox = lazy(async () => {
    const store = await context.store();
    await startRelay();
    return { store, sequencer: createSequencer({ streams: store.streams, leases: store.relayLeases, publisher, system, log, mode }) };
  });
  const writer = createTransactionWriter(context, outbox, delays);

  /** Writes delayed messages in a transaction of the toolkit's own. After its commit they are delivered even if this process dies. */
  const publishLater = async (group: readonly Prepared[]): Promise<Published[]> => {
    const { store } = await outbox();
    const later = await delays();
    const untilMs = clock.monotonicMs() + transactionMs;
    const work = store.transaction(async (transaction) => {
      // A frozen process retries too. By then another process may have published the message, and moved or cancelled it.
      if (clock.monotonicMs() >= untilMs) throw new ToolkitError('STORE_UNAVAILABLE', 'the transaction took too long');
      return writer.writeOwn(transaction, group);
    });
    const { published, written } = await within(clock, transactionMs, 'STORE_UNAVAILABLE', store.name, work);
    await Promise.all(written.map((entry) => later.makeTask(entry)));
    return published;
  };

  const publishNumbered = async ({ draft }: Prepared): Promise<Published> => {
    const { key, sequence, messageId } = await (await outbox()).sequencer.publish(draft);
    return { key, sequence, ...(messageId !== undefined && { messageId }) };
  };

  const publish = async (topic: string, given: readonly Outgoing[], transaction: Transaction | undefined): Promise<Published[]> => {
    checkTopicName(topic);
    // Before the first await: the caller may reuse its buffers and objects as soon as the call returns.
    const group = given.map((one) => prepared(context, topic, one, Boolean(transaction)));
    if (transaction) return writer.publish(transaction, topic, group);
    await resources.topic(topic);
    const byRoute: Record<Route, Prepared[]> = { atOnce: [], numbered: [], later: [] };
    for (const one of group) byRoute[routeOf(one)].push(one);
    // Every message is tried before the first error is thrown.
    const [atOnce, numbered, later] = await Promise.allSettled([
      Promise.all(byRoute.atOnce.map(({ unnumbered }) => publishAtOnce(unnumbered))),
      Promise.all(byRoute.numbered.map(publishNumbered)),
      byRoute.later.length > 0 ? publishLater(byRoute.later) : [],
    ]);
    const results = { atOnce: publishedOf(atOnce), numbered: publishedOf(numbered), later: publishedOf(later) };
    return group.flatMap((one) => results[routeOf(one)].shift() ?? []);
  };
  return { publish, close: async () => (await outbox.opened())?.sequencer.close() };
}

type Route = 'atOnce' | 'numbered' | 'later';
const routeOf = ({ unnumbered, delay }: Prepared): Route => (delay ? 'later' : unnumbered.stream === '' ? 'atOnce' : 'numbered');

function publishedOf(result: PromiseSettledResult<Published[]>): Published[] {
  if (result.status === 'rejected') throw result.reason;
  return [...result.value];
}
