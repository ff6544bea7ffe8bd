import type { Transaction } from '@google-cloud/firestore';
import type { Delivered } from '../runtime/message.ts';
import { delivered } from '../runtime/message.ts';
import { type KnownSubscription, shortName } from '../runtime/resources.ts';
import { type Handler, type LayerParts, nack, type VerdictHandler } from '../shared/core/delivery.ts';
import { invalid } from '../shared/core/errors.ts';
import { checkHandler } from '../shared/core/guards.ts';
import type { DeadLetters } from '../shared/core/ports.ts';
import { system as machine } from '../shared/core/time.ts';
import { createDedup } from '../shared/dedup/dedup.ts';
import type { InboxContext } from '../shared/dedup/inbox.ts';
import { dedupOptions } from '../shared/dedup/options.ts';
import { createFifo, type FifoHandler } from '../shared/fifo/fifo.ts';
import { createInboxFifo } from '../shared/fifo/inbox-fifo.ts';
import type { FifoParts } from '../shared/fifo/options.ts';
import { firestoreFifoStore } from '../shared/firestore/fifo.ts';
import { firestoreFifoTransactions, firestoreInbox } from '../shared/firestore/transactions.ts';
import { createOutbox } from '../shared/outbox/outbox.ts';
import { startPull } from '../shared/transports/pull.ts';
import { checkFifoSubscription, checkSubscription, type SubscriptionFacts } from '../shared/transports/subscription.ts';
import type { SubscribeOptions } from './connect.ts';
import { deadLettersOf, noDeadLetters, noTopic } from './dead-letters.ts';
import type { Base } from './toolkit.ts';

/** A subscription whose messages are handled here. */
export type RunningSubscription = {
  readonly name: string;
  readonly consumer: string;
  readonly sweep: FifoHandler['sweep'];
  close(): Promise<void>;
};

type AnyHandler = (message: Delivered, context: never) => unknown;

/** How long an early message waits in this process for the one before it, before it is parked. */
const holdMs = 5_000;

/**
 * Handles the messages of a subscription: each once by its key, those of a stream in the order of their numbers. With `transaction` the handler's writes, the
 * record of its message and the position in its stream are one commit.
 */
export async function subscribe(
  base: Base,
  name: string,
  handle: AnyHandler,
  options: SubscribeOptions = {},
): Promise<RunningSubscription> {
  checkHandler('subscribe', handle);
  const { pubsub, system, log, meter, resources } = base;
  const known = await resources.subscription(name, options.topic);
  const consumer = options.consumer ?? shortName(name);
  const layer: LayerParts = { consumer, system, log, ...(meter && { meter }) };
  const deadLetterTopic = base.deadLetterTopic ?? known?.deadLetterTopic;
  if (deadLetterTopic !== undefined) await resources.topic(deadLetterTopic);
  const deadLetters = deadLettersOf(base, known?.deadLetterTopic);
  const dedup = { ...lasting(known), ...options.dedup };
  if (known) checkFits(base, name, known.facts, { ...defaults, ...dedup });
  const inOrder = createConsumer(base, { ...layer, deadLetters }, handle, { ...options, dedup });
  const pull = startPull({
    ...layer,
    // The client stamps what it receives by the machine's clock, whatever time an emulator keeps.
    system: machine,
    subscription: pubsub.subscription(name),
    handle: Object.assign(keepingLetters(base, deadLetters, inOrder), { sweep: inOrder.sweep }),
    deadLetters,
    options: { ...(options.concurrency !== undefined && { concurrency: options.concurrency }), ...options.pull },
  });
  return { name, consumer, sweep: inOrder.sweep, close: () => pull.close() };
}

/** The layers between a subscription and its handler: in order, and once. */
export function createConsumer(
  { firestore, prefix, publisher, outboxes, dedupStore }: Pick<Base, 'firestore' | 'prefix' | 'publisher' | 'outboxes' | 'dedupStore'>,
  parts: LayerParts & { readonly deadLetters: DeadLetters },
  handle: AnyHandler,
  { dedup = {}, fifo = {}, transaction }: Pick<SubscribeOptions, 'dedup' | 'fifo' | 'transaction'>,
): FifoHandler {
  const { system } = parts;
  const db = firestore();
  const { streams } = outboxes();
  const { onPoison, onNewEpoch, startAt, ...fifoNumbers } = fifo;
  const rules: FifoParts = {
    ...parts,
    store: firestoreFifoStore(db, system.clock, prefix),
    gaps: { ledger: streams, publisher },
    ...(onPoison && { onPoison }),
    ...(onNewEpoch && { onNewEpoch }),
    ...(startAt !== undefined && { startAt }),
    bursts: fifo.holdMessages === undefined ? 'wait' : 'park',
    options: { holdMs, ...fifoNumbers },
  };
  if (!transaction) return createFifo(rules)(createDedup({ ...parts, store: dedupStore(), options: dedup })(handlerOf(handle)));
  return createInboxFifo<Transaction>({
    ...rules,
    dedup,
    inbox: firestoreInbox(db, system.clock, `${prefix}ptk-dedup`),
    transactions: firestoreFifoTransactions(db, system.clock, prefix),
    outbox: createOutbox({ streams, system }),
  })(handlerOf<InboxContext<Transaction>>(handle));
}

/** A handler of plain JavaScript may throw at once, and return anything. */
const handlerOf =
  <C>(handle: AnyHandler): Handler<C & Parameters<Handler>[1]> =>
  async (message, context) =>
    handle(delivered(message), context as never);

const defaults = { leaseMs: dedupOptions.leaseMs.default, ttlSeconds: dedupOptions.ttlSeconds.default };
/** A dead letter is kept for so long, and may be sent again. */
const letterSeconds = 2_678_400;

/** A run may hold its message for as long as the ack deadline, and a record outlives every delivery of its message. */
function lasting(known: KnownSubscription | undefined): typeof defaults {
  if (!known) return defaults;
  const { ackDeadlineSeconds, retentionSeconds, topicRetentionSeconds = 0 } = known.facts;
  const lettersToo = known.deadLetterTopic === undefined ? 0 : retentionSeconds + letterSeconds;
  const ttlSeconds = Math.max(defaults.ttlSeconds, retentionSeconds, topicRetentionSeconds, lettersToo);
  return {
    leaseMs: Math.max(defaults.leaseMs, ackDeadlineSeconds * 1_000),
    ttlSeconds: Math.min(Math.ceil(ttlSeconds), dedupOptions.ttlSeconds.max),
  };
}

/** @throws INVALID_SETTINGS with every reason why messages would be lost, doubled or stand still */
function checkFits({ log, isEmulated }: Base, name: string, facts: SubscriptionFacts, rules: typeof defaults): void {
  const findings = [...checkSubscription(facts, rules), ...checkFifoSubscription(facts, { early: 'park', leaseMs: rules.leaseMs })];
  const refused = findings.flatMap(({ level, text }) => (level === 'refuse' ? [text] : []));
  if (refused.length > 0) throw invalid(`subscription ${name} does not fit: ${refused.join('; and ')}`);
  if (!isEmulated) for (const { text } of findings) log.warn({ subscription: name, reason: text }, 'subscription does not fit');
}

/** How long a message waits that has no dead-letter topic to go to: it would come again at once. */
const keptMs = 60_000;

const keepingLetters =
  ({ log }: Pick<Base, 'log'>, deadLetters: DeadLetters, handle: VerdictHandler): VerdictHandler =>
  async (message, context) => {
    const verdict = await handle(message, context);
    if (verdict.kind !== 'deadLetter' || deadLetters !== noDeadLetters) return verdict;
    const { reason, detail } = verdict;
    log.error(
      { messageId: message.messageId, reason, detail },
      `message kept on its subscription: it can never be handled, and ${noTopic}`,
    );
    return nack('failed', keptMs);
  };
