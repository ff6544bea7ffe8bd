import type { Transaction } from '@google-cloud/firestore';
import { createTaskCalls } from '../../../../src/runtime/delays/task-calls.ts';
import { calendar } from '../../../../src/shared/backends/calendar.ts';
import { nack, type VerdictHandler } from '../../../../src/shared/core/delivery.ts';
import { pause } from '../../../../src/shared/core/time.ts';
import type { DedupRecord } from '../../../../src/shared/dedup/decide.ts';
import type { FifoHandler } from '../../../../src/shared/fifo/fifo.ts';
import type { RelayLease } from '../../../../src/shared/outbox/decide.ts';
import type { Machine } from '../../engine/machine.ts';
import type { Receiver } from '../../fakes/pubsub.ts';
import { connectOn } from '../../toolkit/connect.ts';
import type { Released } from '../../toolkit/released-versions.ts';
import {
  billingSubscriptions,
  consumer,
  gapTimeoutMs,
  queue,
  subscriptions,
  topics,
} from '../../toolkit/settings.ts';
import { minute } from './plan.ts';
import type { Program, ProgramParts } from './process.ts';

/**
 * A machine on which version 0.1.0 numbers, relays, delays, releases and consumes. That version has
 * no runtime, so this file assembles its layers as its functions did. Transactions and delays are
 * published through today's `connect`, which 0.1.0 does not have.
 */
export function startReleasedProgram(
  { host, services, setup, isRelay, handle }: ProgramParts,
  old: Released,
): Program {
  const { machine, firestore: db } = host;
  const { system, log } = host.ports;
  const { clock } = system;
  // Each version recognises only errors of its own class.
  const publisher = machine.reach(services.publisher, 'SERVICE_UNAVAILABLE', old.ToolkitError);
  const scheduler = machine.reach(
    services.queue.schedulerFor({}, machine.name),
    'SERVICE_UNAVAILABLE',
    old.ToolkitError,
  );
  const inRedis = <Port extends object>(port: Port) =>
    machine.reach(port, 'STORE_UNAVAILABLE', old.ToolkitError);
  const records = old.firestoreRecordStore<DedupRecord>(db, clock, 'ptk-dedup');
  const store = {
    firestore: () => records,
    redis: () => inRedis(services.redis.records),
    'two-tier': () =>
      old.twoTierRecordStore<DedupRecord>({
        fast: inRedis(services.redis.done),
        truth: records,
        system,
        log,
      }),
  }[setup.store]();
  const deadLetters = old.deadLetterTopic(publisher, topics.dead);

  const streams = old.firestoreStreamStore(db, clock);
  const outbox = {
    streams,
    leases: old.firestoreRecordStore<RelayLease>(db, clock, 'ptk-relays'),
    publisher,
    system,
    log,
  };
  const sequencer = old.createSequencer<Transaction>({ ...outbox, mode: 'outbox' });
  // The relay of 0.1.0 does not support compact streams.
  if (isRelay && !setup.isCompact) old.startRelay(outbox);

  const { transaction, commitEvery, onPoison, leaseMs, storeTimeoutMs, maxAttempts } = setup;
  const dedup = { leaseMs, storeTimeoutMs, maxAttempts };
  const layer = { consumer, system, log, deadLetters };
  const options = { ...dedup, commitEvery, gapTimeoutMs };
  const fifo = {
    ...layer,
    store: old.firestoreFifoStore(db, clock),
    gaps: { ledger: streams, publisher },
    onPoison,
    options,
  };
  const inbox = {
    dedup,
    inbox: old.firestoreInbox(db, clock, 'ptk-dedup'),
    transactions: old.firestoreFifoTransactions(db, clock),
  };
  const billing = transaction
    ? old.createInboxFifo({ ...fifo, ...inbox })(handle)
    : old.createFifo(fifo)(old.createDedup({ ...layer, store, options: dedup })(handle));
  void sweepEachMinute(machine, billing);

  const delaying = {
    publisher,
    scheduler,
    queues: [queue],
    system,
    log,
    calendar,
    deadLetters,
    finalTopic: topics.orders,
    targets: [topics.orders],
    ledger: old.firestoreDelayLedger(db, clock),
    payloads: old.firestorePayloadStore(db, clock),
  };

  /** As a transport does, this publishes a dead letter before it acks the delivery. */
  const receiverOf = (handler: VerdictHandler): Receiver => ({
    machine,
    async receive(message, answer) {
      let verdict = await handler(message, { signal: new AbortController().signal });
      if (verdict.kind === 'deadLetter')
        verdict =
          (await deadLetters.publish(message, verdict).catch(() => nack('failed'))) ?? verdict;
      answer(verdict.kind === 'nack' ? 'nack' : 'ack', verdict.reason);
    },
  });
  for (const name of billingSubscriptions(setup)) services.broker.attach(name, receiverOf(billing));
  services.broker.attach(
    subscriptions.delay,
    receiverOf(old.createDelay({ ...delaying, store: records, ledgerAll: setup.ledgerAll })),
  );

  const toolkit = connectOn(host, { relay: isRelay });
  return {
    machine,
    toolkit,
    publish({ stream, key = '', text = '', deliverAt }) {
      if (stream !== undefined && deliverAt === undefined)
        return sequencer.publish({ topic: topics.orders, stream, key, data: Buffer.from(text) });
      return toolkit.publish('orders', { stream, key, text, deliverAt });
    },
    release: createTaskCalls({
      release: old.createRelease({ ...delaying, store }),
      queues: [queue],
      log,
    }),
    subscriberTimers: 1,
  };
}

async function sweepEachMinute(machine: Machine, { sweep }: FifoHandler): Promise<never> {
  for (;;) {
    await pause(machine.system.clock, minute);
    await sweep().catch(() => {});
  }
}
