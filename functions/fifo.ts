import type { Firestore } from '@google-cloud/firestore';
import { type Base, connectBase, connectFirestore, pushingSubscription } from '../src/runtime/clients.ts';
import { askFirestore } from '../src/runtime/readiness.ts';
import type { Environment } from '../src/shared/core/options.ts';
import { readOptions } from '../src/shared/core/options.ts';
import { system } from '../src/shared/core/time.ts';
import { createFifo, type FifoHandler } from '../src/shared/fifo/fifo.ts';
import { createInboxFifo } from '../src/shared/fifo/inbox-fifo.ts';
import { type FifoParts, fifoOptions } from '../src/shared/fifo/options.ts';
import { firestoreFifoStore } from '../src/shared/firestore/fifo.ts';
import { firestoreRecordStore } from '../src/shared/firestore/records.ts';
import { firestoreStreamStore } from '../src/shared/firestore/streams.ts';
import { firestoreFifoTransactions } from '../src/shared/firestore/transactions.ts';
import { otelMeter } from '../src/shared/otel.ts';
import type { RelayLease } from '../src/shared/outbox/decide.ts';
import { outboxOptions } from '../src/shared/outbox/options.ts';
import { createRelay } from '../src/shared/outbox/relay.ts';
import { checkedFifoSubscription } from '../src/shared/transports/subscription.ts';
import { dedupedSink, inboxSink } from './dedup.ts';
import { type HttpFunction, handlerFunction } from './http.ts';

/**
 * Runs the sink in order and once: `fifo(dedup(sink))`, or with `DEDUP_MODE=inbox` both in the sink's own transaction. `POST /relay` publishes the
 * messages of publishers that died, `POST /sweep` runs the parked messages of processes that died.
 */
export async function startFifo(environment: Environment, folder: string): Promise<HttpFunction> {
  const base = connectBase('fifo', environment);
  const { settings, log, publisher } = base;
  const options = readOptions(fifoOptions, {}, environment);
  const relayOptions = readOptions(outboxOptions, {}, environment);
  const db = await connectFirestore(settings, { isInbox: settings.DEDUP_MODE === 'inbox' });
  const prefix = settings.COLLECTION_PREFIX;
  const early = settings.FIFO_EARLY === 'nack' ? 'nack' : 'park';
  const subscription = pushingSubscription(base);
  if (subscription) await checkedFifoSubscription(subscription, { early, leaseMs: options.leaseMs, log });
  const streams = firestoreStreamStore(db, system.clock, prefix);
  const onPoison = {
    block: 'block',
    'dead-letter': 'deadLetter',
    divert: { divert: { publisher, topic: settings.FIFO_LANE_TOPIC } },
  } as const;
  const rules: FifoParts = {
    ...base,
    consumer: settings.CONSUMER,
    store: firestoreFifoStore(db, system.clock, prefix),
    system,
    meter: otelMeter(),
    options,
    early,
    onPoison: onPoison[settings.FIFO_ON_POISON as keyof typeof onPoison],
    onNewEpoch: settings.FIFO_ON_NEW_EPOCH === 'follow' ? 'follow' : 'block',
    startAt: settings.FIFO_START_AT === 'first-seen' ? 'firstSeen' : Number(settings.FIFO_START_AT),
    gaps: { ledger: streams, publisher, onMissing: settings.FIFO_ON_GAP === 'skip' ? 'skip' : 'report' },
  };
  const sink = settings.DEDUP_MODE === 'inbox' ? undefined : await dedupedSink(base, folder);
  const fifo = sink ? createFifo(rules)(sink) : await inTransactions(base, folder, rules, db);
  const relay = createRelay({
    streams,
    leases: firestoreRecordStore<RelayLease>(db, system.clock, `${prefix}ptk-relays`),
    publisher,
    system,
    log,
    options: relayOptions,
  });
  const asks = [askFirestore(db, settings), ...(sink?.asks ?? [])];
  return handlerFunction(base, fifo, asks, { '/relay': relay, '/sweep': fifo.sweep });
}

/** Effects, records and the position of a stream in one commit. */
async function inTransactions(base: Base, folder: string, rules: FifoParts, db: Firestore): Promise<FifoHandler> {
  const { parts, options, inbox, outbox, sink } = await inboxSink(base, folder, db);
  const transactions = firestoreFifoTransactions(db, system.clock, base.settings.COLLECTION_PREFIX);
  return createInboxFifo({ ...rules, ...parts, dedup: options, inbox, outbox, transactions })(sink);
}
