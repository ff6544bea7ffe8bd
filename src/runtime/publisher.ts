import { instantOf } from '../shared/core/due.ts';
import { malformed, ToolkitError } from '../shared/core/errors.ts';
import { lazy } from '../shared/core/lazy.ts';
import { fittingKey, fullTopicName } from '../shared/core/message.ts';
import { within } from '../shared/core/time.ts';
import type { DelaysWithin, LookedUp, WrittenEntry } from '../shared/delay/transactional.ts';
import { createBatches } from '../shared/outbox/batches.ts';
import { numbered, type Unnumbered } from '../shared/outbox/decide.ts';
import { collectedIdOf, collectedIn, keyed, plain, type SequencedDraft, sequenced } from '../shared/outbox/outbox.ts';
import { createSequencer } from '../shared/outbox/sequencer.ts';
import type { Context } from './context.ts';
import type { Outgoing, Published } from './message.ts';
import { draftOf } from './message.ts';
import { checkTopicName } from './resources.ts';

/** When a message is due. `name` is the member that says so, for errors. */
type Delay = {
  readonly id: string;
  readonly when: { readonly inMs: number } | { readonly at: Date | string | number };
  readonly name: string;
};
/** `draft` is the message as it was given, with its key. */
type Prepared = { readonly draft: SequencedDraft; readonly unnumbered: Unnumbered; readonly delay: Delay | undefined };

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
    config: { projectId, numbering: mode },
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
  /** Transactions in which something was published. A client may reuse the object when it retries. */
  const publishedIn = new WeakSet<object>();

  /** @throws MALFORMED_MESSAGE, MESSAGE_TOO_LARGE before anything is sent */
  const prepared = (topic: string, given: Outgoing, needsKey: boolean): Prepared => {
    const draft = { ...draftOf(given), topic: fullTopicName(topic, projectId) };
    if (needsKey) keyed(draft);
    const { stream } = given;
    // A delayed message gets a new sequence number each time that it is published.
    const rules = { system, ...(!isDelayed(given) && { mode }) };
    const unnumbered = stream === undefined ? plain(draft, rules) : sequenced({ ...draft, stream }, rules);
    const keyedDraft = { ...draft, stream: stream ?? '', key: unnumbered.key };
    const delay = isDelayed(given) ? delayOf(given, topic, unnumbered.key) : undefined;
    if (!delay) return { draft: keyedDraft, unnumbered, delay };
    // The ledger uses the store's clock. This due time is for a consumer that waits for the sequence number.
    const dueAtMs = instantOf(delay.when, clock.nowMs(), delay.name);
    return { draft: keyedDraft, unnumbered: { ...unnumbered, dueAtMs }, delay };
  };

  /** Writes sequence numbers, outbox entries and ledger entries, all in one transaction. @param own set if the transaction is the toolkit's */
  const publishWithin = async (transaction: Transaction, group: readonly Prepared[], own?: { readonly calledAtMs: number }) => {
    const { streams } = (await outbox()).store;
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
    if (own) refuseOvertaken(looked, clock.monotonicMs() - own.calledAtMs);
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
      written.push(await later.write(transaction, found, { id: delay.id, dueAtMs, target: topic, key, message }, own !== undefined));
      published.push({ ...one, dueAt: new Date(dueAtMs) });
    }
    return { published, written };
  };

  /** Writes delayed messages in a transaction of the toolkit's own. After its commit they are delivered even if this process dies. */
  const publishLater = async (group: readonly Prepared[], calledAtMs: number): Promise<Published[]> => {
    const { store } = await outbox();
    const later = await delays();
    const untilMs = clock.monotonicMs() + transactionMs;
    const work = store.transaction(async (transaction) => {
      // A frozen process retries too. By then another process may have published the message, and moved or cancelled it.
      if (clock.monotonicMs() >= untilMs) throw new ToolkitError('STORE_UNAVAILABLE', 'the transaction took too long');
      return publishWithin(transaction, group, { calledAtMs });
    });
    const { published, written } = await within(clock, transactionMs, 'STORE_UNAVAILABLE', store.name, work);
    await Promise.all(written.map((entry) => later.makeTask(entry)));
    return published;
  };

  const publishNumbered = async ({ draft }: Prepared): Promise<Published> => {
    const { key, sequence, messageId } = await (await outbox()).sequencer.publish(draft);
    return { key, sequence, ...(messageId !== undefined && { messageId }) };
  };

  /** `publish` must look up sequence numbers and ids, and Firestore reads nothing in a transaction after its first write. */
  const checkReadable = async (transaction: Transaction): Promise<void> => {
    if ((await outbox()).store.canRead?.(transaction) !== false) return;
    throw new Error(
      publishedIn.has(Object(transaction))
        ? 'publish was called before in this transaction: give it all messages in one call, before your writes'
        : 'this transaction has written already: publish comes after your reads and before your writes',
    );
  };

  const publish = async (topic: string, given: readonly Outgoing[], transaction: Transaction | undefined): Promise<Published[]> => {
    checkTopicName(topic);
    // Before the first await: the caller may reuse its buffers and objects as soon as the call returns.
    const group = given.map((one) => prepared(topic, one, Boolean(transaction)));
    const calledAtMs = clock.monotonicMs();
    await resources.topic(topic);
    if (transaction) {
      await checkReadable(transaction);
      const { published } = await publishWithin(transaction, group);
      publishedIn.add(Object(transaction));
      return published;
    }
    const byRoute: Record<Route, Prepared[]> = { atOnce: [], numbered: [], later: [] };
    for (const one of group) byRoute[routeOf(one)].push(one);
    // Every message is tried before the first error is thrown.
    const [atOnce, numbered, later] = await Promise.allSettled([
      Promise.all(byRoute.atOnce.map(({ unnumbered }) => publishAtOnce(unnumbered))),
      Promise.all(byRoute.numbered.map(publishNumbered)),
      byRoute.later.length > 0 ? publishLater(byRoute.later, calledAtMs) : [],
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

const isDelayed = ({ id, delayMs, deliverAt }: Outgoing): boolean => id !== undefined || delayMs !== undefined || deliverAt !== undefined;

function delayOf({ id, delayMs, deliverAt }: Outgoing, topic: string, key: string): Delay {
  if (delayMs !== undefined && deliverAt !== undefined) throw malformed('delayMs and deliverAt are both set');
  // One ledger entry for a key, however often its publisher retries.
  const own = id ?? fittingKey(`${topic}/${key}`);
  if (deliverAt !== undefined)
    return { id: own, when: { at: deliverAt instanceof Date ? new Date(deliverAt) : deliverAt }, name: 'deliverAt' };
  if (delayMs !== undefined && !(typeof delayMs === 'number' && delayMs >= 0))
    throw malformed(`delayMs is ${JSON.stringify(String(delayMs).slice(0, 40))}; it must be a number of ms from 0`);
  return { id: own, when: { inMs: delayMs ?? 0 }, name: 'delayMs' };
}

/** The caller of a publish that stalled before its transaction may have retried elsewhere, and then moved or cancelled the message. */
function refuseOvertaken(entries: readonly LookedUp[], elapsedMs: number): void {
  if (elapsedMs >= transactionMs && entries.some(({ nowMs, stored }) => stored && nowMs - stored.writtenAtMs < elapsedMs))
    throw new ToolkitError('STORE_UNAVAILABLE', 'the publish took too long, and its delayed message was changed meanwhile');
}

function refuseSameId(delays: readonly Delay[]): void {
  const seen = new Set<string>();
  for (const { id } of delays) {
    if (seen.has(id)) throw malformed(`two messages of one call are delayed under the id ${JSON.stringify(id.slice(0, 100))}`);
    seen.add(id);
  }
}
