import type { Firestore, Transaction } from '@google-cloud/firestore';
import { instantOf } from '../shared/core/due.ts';
import { errorCodeOf, malformed, ToolkitError } from '../shared/core/errors.ts';
import { fittingKey, fullTopicName } from '../shared/core/message.ts';
import type { Publisher, System } from '../shared/core/ports.ts';
import { within } from '../shared/core/time.ts';
import type { DelaysWithin, WrittenEntry } from '../shared/delay/transactional.ts';
import { storeError } from '../shared/firestore/records.ts';
import { hasWritten } from '../shared/firestore/transactions.ts';
import { codeOf } from '../shared/google/grpc.ts';
import { createBatches } from '../shared/outbox/batches.ts';
import { numbered, type Unnumbered } from '../shared/outbox/decide.ts';
import { collectedIdOf, collectedIn, keyed, plain, type SequencedDraft, sequenced } from '../shared/outbox/outbox.ts';
import type { Sequencer } from '../shared/outbox/sequencer.ts';
import type { StreamStore } from '../shared/outbox/store.ts';
import type { Outgoing, Published } from './message.ts';
import { draftOf } from './message.ts';

/** What a message with a stream, a delay or a transaction needs. */
export type Outboxes = {
  readonly firestore: Firestore;
  readonly streams: StreamStore<Transaction>;
  readonly sequencer: Sequencer<Transaction>;
};

export type PublishingParts = {
  readonly projectId: string;
  readonly publisher: Publisher;
  readonly system: System;
  /** That of the sequencer. */
  readonly mode: 'outbox' | 'compact';
  readonly outboxes: () => Outboxes;
  /** Resolves once the topic is known to exist. @throws NOT_FOUND, SERVICE_UNAVAILABLE */
  readonly checkTopic?: (topic: string) => Promise<void>;
  /** Opened with the first delayed message. */
  readonly delays: () => Promise<DelaysWithin<Transaction>>;
};

/** When a message is due, by the name of the member that says so. */
type Delay = {
  readonly id: string;
  readonly when: { readonly inMs: number } | { readonly at: Date | string | number };
  readonly name: string;
};
/** `draft` is as it was given, with its key. */
type Prepared = { readonly draft: SequencedDraft; readonly unnumbered: Unnumbered; readonly delay: Delay | undefined };

/** How long a transaction of our own may take. */
const transactionMs = 15_000;

/** Sends each message its way: at once to its topic, by its stream's sequencer, through the ledger of delays, or with the user's transaction. */
export function createPublishing({ projectId, publisher, system, mode, outboxes, checkTopic, delays }: PublishingParts) {
  const { clock } = system;
  const publishAtOnce = createBatches(publisher);

  /** @throws MALFORMED_MESSAGE, MESSAGE_TOO_LARGE before anything is sent */
  const prepared = (topic: string, given: Outgoing, needsKey: boolean): Prepared => {
    const draft = { ...draftOf(given), topic: fullTopicName(topic, projectId) };
    if (needsKey) keyed(draft);
    const { stream } = given;
    // A delayed message gets a number each time that it is published.
    const rules = { system, ...(!isDelayed(given) && { mode }) };
    const unnumbered = stream === undefined ? plain(draft, rules) : sequenced({ ...draft, stream }, rules);
    const keyedDraft = { ...draft, stream: stream ?? '', key: unnumbered.key };
    const delay = isDelayed(given) ? delayOf(given, topic, unnumbered.key) : undefined;
    if (!delay) return { draft: keyedDraft, unnumbered, delay };
    // The ledger goes by the store's clock; this is what a consumer is told that waits for the number.
    const dueAtMs = instantOf(delay.when, clock.nowMs(), delay.name);
    return { draft: keyedDraft, unnumbered: { ...unnumbered, dueAtMs }, delay };
  };

  /** One commit for all: numbers, entries of the outbox and of the ledger. */
  const publishWithin = async (transaction: Transaction, group: readonly Prepared[], isOwn: boolean) => {
    const { streams } = outboxes();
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

  /** Delayed messages in a transaction of our own: once it has committed they come, whatever becomes of this process. */
  const publishLater = async (group: readonly Prepared[]): Promise<Published[]> => {
    const { firestore } = outboxes();
    const later = await delays();
    const untilMs = clock.monotonicMs() + transactionMs;
    const work = firestore
      .runTransaction(async (transaction) => {
        // The client tries again by itself, also for a process that was frozen: by then the message may have been published by another, and moved or cancelled.
        if (clock.monotonicMs() >= untilMs) throw new ToolkitError('STORE_UNAVAILABLE', 'the transaction took too long');
        return publishWithin(transaction, group, true);
      })
      .catch((error: unknown) => {
        throw errorCodeOf(error) || codeOf(error) === undefined ? error : storeError(error);
      });
    const { published, written } = await within(clock, transactionMs, 'STORE_UNAVAILABLE', 'Firestore', work);
    await Promise.all(written.map((entry) => later.makeTask(entry)));
    return published;
  };

  const publishNumbered = async ({ draft }: Prepared): Promise<Published> => {
    const { key, sequence, messageId } = await outboxes().sequencer.publish(draft);
    return { key, sequence, ...(messageId !== undefined && { messageId }) };
  };

  return async (topic: string, given: readonly Outgoing[], transaction: Transaction | undefined): Promise<Published[]> => {
    // Before the first await: the caller may reuse its buffers and objects as soon as the call returns.
    const group = given.map((one) => prepared(topic, one, Boolean(transaction)));
    if (checkTopic) await checkTopic(topic);
    if (transaction) {
      refuseLate(transaction);
      const { published } = await publishWithin(transaction, group, false);
      publishedIn.add(transaction);
      return published;
    }
    const byWay: Record<Way, Prepared[]> = { atOnce: [], numbered: [], later: [] };
    for (const one of group) byWay[wayOf(one)].push(one);
    // All are tried before the first error is thrown: what could go out went out.
    const [atOnce, numbered, later] = await Promise.allSettled([
      Promise.all(byWay.atOnce.map(({ unnumbered }) => publishAtOnce(unnumbered))),
      Promise.all(byWay.numbered.map(publishNumbered)),
      byWay.later.length > 0 ? publishLater(byWay.later) : [],
    ]);
    const ended = { atOnce: endedWith(atOnce), numbered: endedWith(numbered), later: endedWith(later) };
    return group.flatMap((one) => ended[wayOf(one)].shift() ?? []);
  };
}

type Way = 'atOnce' | 'numbered' | 'later';
const wayOf = ({ unnumbered, delay }: Prepared): Way => (delay ? 'later' : unnumbered.stream === '' ? 'atOnce' : 'numbered');

function endedWith(result: PromiseSettledResult<Published[]>): Published[] {
  if (result.status === 'rejected') throw result.reason;
  return [...result.value];
}

/** Transactions in which something was published; the client takes the same one for each try. */
const publishedIn = new WeakSet<Transaction>();

/** Firestore reads nothing in a transaction after its first write, and `publish` has to look up numbers and ids. */
function refuseLate(transaction: Transaction): void {
  if (!hasWritten(transaction)) return;
  throw new Error(
    publishedIn.has(transaction)
      ? 'publish was called before in this transaction: give it all messages in one call, before your writes'
      : 'this transaction has written already: publish comes after your reads and before your writes',
  );
}

const isDelayed = ({ id, delayMs, deliverAt }: Outgoing): boolean => id !== undefined || delayMs !== undefined || deliverAt !== undefined;

function delayOf({ id, delayMs, deliverAt }: Outgoing, topic: string, key: string): Delay {
  if (delayMs !== undefined && deliverAt !== undefined) throw malformed('delayMs and deliverAt are both set');
  // One message of a key, however often its publisher tries.
  const own = id ?? fittingKey(`${topic}/${key}`);
  if (deliverAt !== undefined)
    return { id: own, when: { at: deliverAt instanceof Date ? new Date(deliverAt) : deliverAt }, name: 'deliverAt' };
  if (delayMs !== undefined && !(typeof delayMs === 'number' && delayMs >= 0))
    throw malformed(`delayMs is ${JSON.stringify(String(delayMs).slice(0, 40))}; it must be a number of ms from 0`);
  return { id: own, when: { inMs: delayMs ?? 0 }, name: 'delayMs' };
}

function refuseSameId(delays: readonly Delay[]): void {
  const seen = new Set<string>();
  for (const { id } of delays) {
    if (seen.has(id)) throw malformed(`two messages of one call are delayed under the id ${JSON.stringify(id.slice(0, 100))}`);
    seen.add(id);
  }
}
