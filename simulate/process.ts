import type { Firestore, Transaction } from '@google-cloud/firestore';
import { createConsumer } from '../src/connect/subscribe.ts';
import { createPublishing } from '../src/runtime/publisher.ts';
import { createTaskCalls } from '../src/runtime/task-calls.ts';
import { calendar } from '../src/shared/calendar.ts';
import type { Context, VerdictHandler } from '../src/shared/core/delivery.ts';
import { ToolkitError } from '../src/shared/core/errors.ts';
import { attribute, type Message } from '../src/shared/core/message.ts';
import type { Log, Publisher, Scheduler } from '../src/shared/core/ports.ts';
import { pause } from '../src/shared/core/time.ts';
import type { DedupRecord } from '../src/shared/dedup/decide.ts';
import { twoTierRecordStore } from '../src/shared/dedup/two-tier.ts';
import { createDelays, type Delays } from '../src/shared/delay/client.ts';
import { createDelay } from '../src/shared/delay/on-message.ts';
import { delayOptions } from '../src/shared/delay/options.ts';
import { createRelease } from '../src/shared/delay/release.ts';
import { createDelaysWithin } from '../src/shared/delay/transactional.ts';
import type { FifoHandler } from '../src/shared/fifo/fifo.ts';
import { firestoreDelayLedger } from '../src/shared/firestore/delays.ts';
import { firestorePayloadStore } from '../src/shared/firestore/payloads.ts';
import { firestoreRecordStore } from '../src/shared/firestore/records.ts';
import { firestoreStreamStore } from '../src/shared/firestore/streams.ts';
import { firestoreDelayTransactions } from '../src/shared/firestore/task-marks.ts';
import type { RelayLease } from '../src/shared/outbox/decide.ts';
import { startRelay } from '../src/shared/outbox/relay.ts';
import { createSequencer } from '../src/shared/outbox/sequencer.ts';
import { deadLetterTopic } from '../src/shared/transports/dead-letters.ts';
import type { Worker } from './broker.ts';
import { type Documents, documentsClient } from './documents.ts';
import type { Machine } from './machine.ts';
import { minute, type Setup } from './plan.ts';
import type { SimulatedRedis } from './redis.ts';
import type { Released } from './released.ts';
import type { Releaser } from './tasks.ts';

export const projectId = 'shop';
export const consumer = 'billing';
const project = `projects/${projectId}`;
export const topics = { orders: `${project}/topics/orders`, delayed: `${project}/topics/delayed`, dead: `${project}/topics/dead` };
export const subscriptions = { billing: `${project}/subscriptions/billing`, delay: `${project}/subscriptions/delay` };
const queues = [`${project}/locations/europe-west1/queues/delays`];
/** Shorter than by default, so that both pass within a run. */
export const gapTimeoutMs = 2 * minute;
const maxRunMs = 10 * minute;

export type Services = {
  readonly documents: Documents;
  readonly redis: SimulatedRedis;
  readonly publisher: Publisher;
  readonly scheduler: Scheduler;
};

export type Program = {
  readonly machine: Machine;
  readonly firestore: Firestore;
  readonly publish: ReturnType<typeof createPublishing>;
  readonly delays: Delays;
  readonly billing: Worker;
  readonly delay: Worker;
  readonly releaser: Releaser;
  readonly sweep: FifoHandler['sweep'];
};

export type ProgramParts = {
  readonly machine: Machine;
  readonly services: Services;
  readonly setup: Setup;
  /** Whether it does what others left. */
  readonly isRelay: boolean;
  readonly log: Log;
  /** What billing does with a message, once it may. */
  readonly handle: (
    message: Pick<Message, 'attributes'>,
    context: Context & { readonly transaction?: Transaction },
    db: Firestore,
  ) => Promise<unknown>;
};

/** What both versions have under the same name. */
const today = {
  ...{ firestoreRecordStore, firestoreStreamStore, firestoreDelayLedger, firestorePayloadStore, twoTierRecordStore },
  ...{ createSequencer, startRelay, createDelay, createRelease, deadLetterTopic, ToolkitError },
};

/** The services as one machine reaches them. */
export function clientsOf({ machine, services, setup, log }: Omit<ProgramParts, 'isRelay' | 'handle'>, library = today) {
  const { system, call, here } = machine;
  const db = documentsClient(services.documents, { call, here, pause: (ms) => pause(system.clock, ms) });
  const publisher = machine.reach(services.publisher, 'SERVICE_UNAVAILABLE', library.ToolkitError);
  const scheduler = machine.reach(services.scheduler, 'SERVICE_UNAVAILABLE', library.ToolkitError);
  const inRedis = <Port extends object>(port: Port) => machine.reach(port, 'STORE_UNAVAILABLE', library.ToolkitError);
  const records = library.firestoreRecordStore<DedupRecord>(db, system.clock, 'ptk-dedup');
  const store = {
    firestore: () => records,
    redis: () => inRedis(services.redis.records),
    'two-tier': () => library.twoTierRecordStore<DedupRecord>({ fast: inRedis(services.redis.done), truth: records, system, log }),
  }[setup.store]();
  return { db, publisher, scheduler, records, store, deadLetters: library.deadLetterTopic(publisher, topics.dead) };
}

/**
 * A process of a shop: it publishes, handles the messages of `orders`, delays, releases and relays, put together as `connect` and the deployables do.
 * @param old 0.1.0, which then numbers, relays, delays, releases and consumes; what only `connect` offers stays today's
 */
export function startProgram(parts: ProgramParts, old: Released | undefined): Program {
  const { machine, setup, isRelay, log } = parts;
  const { system } = machine;
  const { clock } = system;
  const library = old ?? today;
  const { db, publisher, scheduler, records, store, deadLetters } = clientsOf(parts, library);

  const streams = library.firestoreStreamStore(db, clock);
  const outbox = { streams, leases: library.firestoreRecordStore<RelayLease>(db, clock, 'ptk-relays'), publisher, system, log };
  const mode = setup.isCompact && !old ? 'compact' : 'outbox';
  const sequencer = library.createSequencer<Transaction>({ ...outbox, mode });
  const outboxes = { firestore: db, streams: old ? firestoreStreamStore(db, clock) : streams, sequencer };
  if (isRelay) library.startRelay(outbox);

  const delaying = (version: typeof today) => ({
    ...{ publisher, scheduler, queues, system, log, calendar, deadLetters, finalTopic: topics.orders, targets: [topics.orders] },
    ledger: version.firestoreDelayLedger(db, clock),
    payloads: version.firestorePayloadStore(db, clock),
  });
  const within = createDelaysWithin({
    ...delaying(today),
    transactions: firestoreDelayTransactions(db, clock),
    release: {},
    schedulerFor: () => scheduler,
    storeTimeoutMs: delayOptions.storeTimeoutMs.default,
  });
  if (isRelay) within.startTaskMaking();

  const { transaction, commitEvery, onPoison, leaseMs, storeTimeoutMs, maxAttempts } = setup;
  const dedup = { leaseMs, storeTimeoutMs, maxAttempts };
  const fifo = { ...dedup, commitEvery, gapTimeoutMs };
  const layer = { consumer, system, log, deadLetters };
  const handle = (message: Pick<Message, 'attributes'>, context: Context) => parts.handle(message, context, db);
  /** As the fifo function of 0.1.0 puts it together. */
  const consumerOf = (version: Released): FifoHandler => {
    const rules = { ...layer, store: version.firestoreFifoStore(db, clock), gaps: { ledger: streams, publisher }, onPoison, options: fifo };
    if (!transaction) return version.createFifo(rules)(version.createDedup({ ...layer, store, options: dedup })(handle));
    const inbox = version.firestoreInbox(db, clock, 'ptk-dedup');
    return version.createInboxFifo({ ...rules, dedup, inbox, transactions: version.firestoreFifoTransactions(db, clock) })(handle);
  };
  const base = { firestore: () => db, prefix: '', publisher, outboxes: () => outboxes, dedupStore: () => store };
  const options = { transaction: transaction as false, dedup: { ...dedup, maxRunMs }, fifo: { ...fifo, onPoison } };
  const counting = old ? consumerOf(old) : createConsumer(base, layer, handle, options);
  // A dedup that counts attempts has a record of each run, so compact streams go to one that leaves that to them.
  const uncounted = { ...options, dedup: { ...options.dedup, maxAttempts: 0 } };
  const inStream = mode === 'compact' ? createConsumer(base, layer, handle, uncounted) : counting;
  const billing: VerdictHandler = (message, context) => (attribute.stream in message.attributes ? inStream : counting)(message, context);

  const worker = (handler: VerdictHandler): Worker => ({ machine, handle: handler, deadLetters });
  const release = library.createRelease({ ...delaying(library), store });
  return {
    machine,
    firestore: db,
    publish: createPublishing({ projectId, publisher, system, mode, outboxes: () => outboxes, delays: async () => within }),
    delays: createDelays(delaying(today)),
    billing: worker(billing),
    delay: worker(library.createDelay({ ...delaying(library), store: records, ledgerAll: setup.ledgerAll })),
    releaser: { machine, answer: createTaskCalls({ release, queues, verify: undefined, log }) },
    sweep: inStream.sweep,
  };
}
