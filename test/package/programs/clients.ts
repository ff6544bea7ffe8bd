import { Firestore, type Transaction } from '@google-cloud/firestore';
import { PubSub } from '@google-cloud/pubsub';
import { CloudTasksClient } from '@google-cloud/tasks';
import * as ptk from 'pubsub-toolkit';
import * as calendar from 'pubsub-toolkit/calendar';
import * as delays from 'pubsub-toolkit/delays';
import * as emulator from 'pubsub-toolkit/emulator';
import * as express from 'pubsub-toolkit/express';
import * as firestore from 'pubsub-toolkit/firestore';
import * as ioredis from 'pubsub-toolkit/ioredis';
import * as keys from 'pubsub-toolkit/keys';
import * as otel from 'pubsub-toolkit/otel';
import { keepalive, pubsubPublisher } from 'pubsub-toolkit/pubsub';
import { startPull } from 'pubsub-toolkit/pull';
import * as push from 'pubsub-toolkit/push';
import * as redis from 'pubsub-toolkit/redis';
import * as streams from 'pubsub-toolkit/streams';
import {
  checkedFifoSubscription,
  checkedSubscription,
  subscriptionOf,
} from 'pubsub-toolkit/subscription';
import { cloudTasksClient, cloudTasksScheduler } from 'pubsub-toolkit/tasks';
import * as testing from 'pubsub-toolkit/testing';
import * as twoTier from 'pubsub-toolkit/two-tier';

/**
 * Never run; compiling this file checks that users can pass their Google clients and get results
 * with those clients' types.
 */
export const entries = [
  calendar,
  emulator,
  express,
  ioredis,
  keys,
  otel,
  push,
  redis,
  testing,
  twoTier,
];

const { system } = ptk;
const { clock } = system;
const log: ptk.Log = { debug() {}, info() {}, warn() {}, error() {} };
const deadLetters = ptk.rejectedDeadLetters(log);
const projectId = 'shop';

export async function useClients(
  db = new Firestore(firestore.firestoreSettings({ projectId })),
  pubsub = new PubSub({ projectId, ...keepalive }),
  client = new CloudTasksClient({ projectId, ...keepalive }),
) {
  const made: { db: Firestore; client: CloudTasksClient } = {
    db: firestore.firestoreClient({ projectId }),
    client: cloudTasksClient(projectId, undefined),
  };
  const connected = await ptk.connect({ projectId, pubsub, firestore: db });
  await db.runTransaction((transaction) =>
    connected.publish('orders', { key: 'order-17', json: { id: 17 } }, { transaction }),
  );
  await connected.subscribe(
    'ledger',
    (message, { transaction }) => transaction.create(db.doc('a/d'), message.json()),
    {
      transaction: true,
    },
  );
  const publisher = pubsubPublisher(pubsub);
  const subscription = pubsub.subscription('orders');
  await checkedSubscription(subscription, { log });
  await checkedFifoSubscription(subscription, { early: 'park', leaseMs: 60_000, log });
  await subscriptionOf(subscription);

  const store = firestore.firestoreRecordStore<ptk.DedupRecord>(db, clock, 'ptk-dedup');
  const dedup = ptk.createDedup({ consumer: 'billing', store, system, log });
  const pull = startPull({
    subscription,
    handle: dedup(() => firestore.createOnce(db.doc('a/b'), { a: 1 })),
    deadLetters,
    system,
    log,
  });

  const scheduler = cloudTasksScheduler({ client, release: { service: 'release' }, system });
  const later = delays.createDelays({
    ledger: delays.firestoreDelayLedger(db, clock),
    payloads: delays.firestorePayloadStore(db, clock),
    calendar: calendar.calendar,
    scheduler,
    queues: ['q'],
    finalTopic: 'due',
    publisher,
    system,
    log,
  });

  const streamStore = streams.firestoreStreamStore(db, clock);
  const outbox = ptk.createOutbox({ streams: streamStore, system });
  await db.runTransaction((transaction) =>
    outbox.add(transaction, { topic: 'orders', key: 'order-17', json: { id: 17 } }),
  );
  const fifo = ptk.createFifo({
    store: streams.firestoreFifoStore(db, clock),
    consumer: 'shipping',
    deadLetters,
    system,
    log,
  });
  const write = async (_: ptk.Message, { transaction }: ptk.TransactionContext<Transaction>) => {
    const seen = await transaction.get(db.doc('a/c'));
    transaction.set(db.doc('a/b'), { seen: seen.exists });
  };
  await connected.subscribe('shipping', write, { transaction: true });
  return { made, pull, later, fifo };
}
