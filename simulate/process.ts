import type { Firestore, Transaction } from '@google-cloud/firestore';
import type { Delivered } from '../src/connect/connect.ts';
import { createDelaysWithin } from '../src/connect/delays-within.ts';
import { createPublishing } from '../src/connect/publish.ts';
import { createConsumer } from '../src/connect/subscribe.ts';
import { firestoreDelayTransactions } from '../src/connect/task-marks.ts';
import { calendar } from '../src/shared/calendar.ts';
import type { Context } from '../src/shared/core/delivery.ts';
import type { DeadLetters, Log, Publisher, Scheduler } from '../src/shared/core/ports.ts';
import type { DedupRecord } from '../src/shared/dedup/decide.ts';
import { twoTierRecordStore } from '../src/shared/dedup/two-tier.ts';
import { createDelays, type Delays } from '../src/shared/delay/client.ts';
import { createDelay } from '../src/shared/delay/on-message.ts';
import { delayOptions } from '../src/shared/delay/options.ts';
import { createRelease } from '../src/shared/delay/release.ts';
import { createFifoCommands, type FifoCommands } from '../src/shared/fifo/commands.ts';
import type { FifoHandler } from '../src/shared/fifo/fifo.ts';
import { firestoreDelayLedger } from '../src/shared/firestore/delays.ts';
import { firestoreFifoStore } from '../src/shared/firestore/fifo.ts';
import { firestorePayloadStore } from '../src/shared/firestore/payloads.ts';
import { firestoreRecordStore } from '../src/shared/firestore/records.ts';
import { firestoreStreamStore } from '../src/shared/firestore/streams.ts';
import type { RelayLease } from '../src/shared/outbox/decide.ts';
import { startRelay } from '../src/shared/outbox/relay.ts';
import { createSequencer } from '../src/shared/outbox/sequencer.ts';
import { createTaskCalls } from '../src/shell/task-calls.ts';
import type { Worker } from './broker.ts';
import { type Documents, documentsClient } from './documents.ts';
import type { Machine } from './machine.ts';
import type { Setup } from './plan.ts';
import type { SimulatedRedis } from './redis.ts';
import type { Releaser } from './tasks.ts';

export const projectId = 'shop';
const queues = [`projects/${projectId}/locations/europe-west1/queues/delays`];
export const consumer = 'billing';

export type Services = {
  readonly documents: Documents;
  readonly redis: SimulatedRedis;
  readonly publisher: Publisher;
  readonly scheduler: Scheduler;
  readonly deadLetters: DeadLetters;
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
  readonly commands: FifoCommands;
};

export type ProgramParts = {
  readonly machine: Machine;
  readonly services: Services;
  readonly setup: Setup;
  /** Whether it does what others left. */
  readonly isRelay: boolean;
  readonly log: Log;
  /** What billing does with a message, once it may. */
  readonly handle: (message: Delivered, context: Context & { readonly transaction?: Transaction }, db: Firestore) => Promise<unknown>;
};

/** A process of a shop: it publishes, handles the messages of `orders`, delays, releases and relays, put together as `connect` and the deployables do. */
export function startProgram({ machine, services, setup, isRelay, log, handle }: ProgramParts): Program {
  const { system } = machine;
  const { clock } = system;
  const call = machine.call;
  const pause = (ms: number) => new Promise<void>((resolve) => void clock.after(ms, resolve));
  const db = documentsClient(services.documents, { call, pause, here: machine.here });
  const publisher = machine.reach(services.publisher, 'SERVICE_UNAVAILABLE');
  const scheduler = machine.reach(services.scheduler, 'SERVICE_UNAVAILABLE');
  const redis = {
    records: machine.reach(services.redis.records, 'STORE_UNAVAILABLE'),
    done: machine.reach(services.redis.done, 'STORE_UNAVAILABLE'),
  };
  const records = firestoreRecordStore<DedupRecord>(db, clock, 'ptk-dedup');
  const store = {
    firestore: () => records,
    redis: () => redis.records,
    'two-tier': () => twoTierRecordStore<DedupRecord>({ fast: redis.done, truth: records, system, log }),
  }[setup.store]();
  const deadLetters = machine.reach(services.deadLetters, 'SERVICE_UNAVAILABLE');

  const streams = firestoreStreamStore(db, clock);
  const outbox = { streams, leases: firestoreRecordStore<RelayLease>(db, clock, 'ptk-relays'), publisher, system, log };
  const outboxes = { firestore: db, streams, sequencer: createSequencer<Transaction>(outbox) };
  if (isRelay) startRelay(outbox);

  const delaying = {
    ...{ publisher, scheduler, queues, system, log, calendar, deadLetters },
    finalTopic: `projects/${projectId}/topics/orders`,
    targets: 'any' as const,
    ledger: firestoreDelayLedger(db, clock),
    payloads: firestorePayloadStore(db, clock),
  };
  const within = createDelaysWithin({
    ...delaying,
    transactions: firestoreDelayTransactions(db, clock),
    storeTimeoutMs: delayOptions.storeTimeoutMs.default,
  });
  if (isRelay) within.startTaskMaking();

  const { transaction, commitEvery, onPoison, leaseMs, storeTimeoutMs, maxAttempts } = setup;
  const common = { leaseMs, storeTimeoutMs, maxAttempts };
  const billing = createConsumer(
    { firestore: () => db, prefix: '', publisher, outboxes: () => outboxes, dedupStore: () => store },
    { consumer, system, log, deadLetters },
    (message, context: Context) => handle(message, context, db),
    { transaction: transaction as false, dedup: common, fifo: { ...common, commitEvery, onPoison } },
  );
  return {
    machine,
    firestore: db,
    publish: createPublishing({ projectId, publisher, system, outboxes: () => outboxes, delays: async () => within }),
    delays: createDelays(delaying),
    billing: { machine, handle: billing },
    delay: { machine, handle: createDelay({ ...delaying, store: records, ledgerAll: setup.ledgerAll }) },
    releaser: { machine, answer: createTaskCalls({ release: createRelease({ ...delaying, store }), queues, verify: undefined, log }) },
    sweep: billing.sweep,
    commands: createFifoCommands({
      consumer,
      store: firestoreFifoStore(db, clock),
      system,
      log,
      deadLetters,
      sweep: (stream) => billing.sweep(stream),
    }),
  };
}
