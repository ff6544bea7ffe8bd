import type { Firestore } from '@google-cloud/firestore';
import { PubSub } from '@google-cloud/pubsub';
import { createClient } from 'redis';
import { startFaultyRedis } from '../../support/redis-faults.ts';
import { startRedisServer } from '../../support/redis-server.ts';
import { firestoreClient } from '../../support/targets.ts';
import { hangMs } from '../../support/until.ts';
import { startEmulatorProcess } from '../emulator-process.ts';
import { holds } from '../timing.ts';
import { effects } from './consumers.ts';
import { attributesOf, projectId, type RedisFault, type Task, type WorkerPlan } from './plan.ts';
import { openSink, type Sink } from './sink.ts';
import { createStores, type Stores } from './stores.ts';
import { startWorker, type Worker } from './worker-process.ts';

/** The services that all workers use, each a process of its own, and the sink here. */
export type Stage = {
  readonly sink: Sink;
  readonly stores: Stores;
  readonly db: Firestore;
  /** A topic and its subscription, both of this name. */
  open(name: string): Promise<void>;
  /** @returns the message ids */
  publish(topic: string, task: Task, copies?: number): Promise<string[]>;
  start(
    name: string,
    plan: Pick<WorkerPlan, 'subscriptions'> & Partial<WorkerPlan>,
  ): Promise<Worker>;
  /** Every effect of the cell, in its sink or its document. */
  made(task: Task): Promise<number>;
  /** What each of these Redis servers held is gone. */
  loseRedis(fault: RedisFault): Promise<void>;
  /**
   * Moves the time of Pub/Sub and of the stores. It stands still otherwise, apart from Redis's own.
   */
  advance(ms: number): Promise<void>;
  /** Waits until every message is acked. After a hang, returns how many are not. */
  unacked(): Promise<number>;
  close(): Promise<void>;
};

/** Only ends a hang. The full races take thousands of deliveries. */
const drainMs = 3 * hangMs;

export async function openStage(): Promise<Stage> {
  const emulator = await startEmulatorProcess('--time', 'manual');
  const { addresses } = emulator;
  const [sound, flushed, restarted, failedOver] = await Promise.all([
    startRedisServer(),
    startRedisServer(),
    startRedisServer(),
    startFaultyRedis(),
  ]);
  await failedOver.holdReplication();
  const redisUrls = {
    sound: sound.url,
    flushed: flushed.url,
    restarted: restarted.url,
    'failed over': failedOver.url,
  };
  const sink = await openSink();
  const pubsub = new PubSub({ projectId, apiEndpoint: addresses.pubsub, emulatorMode: true });
  const db = firestoreClient(addresses.firestore, projectId);
  const stores = createStores(db, redisUrls);
  const workers: Worker[] = [];

  return {
    sink,
    stores,
    db,
    async open(name) {
      await pubsub.createTopic(name);
      await pubsub.createSubscription(name, name, { ackDeadlineSeconds: 10 });
    },
    async publish(topic, task, copies = 1) {
      const message = { data: Buffer.from(task.cell), attributes: attributesOf(task) };
      return Promise.all(
        Array.from({ length: copies }, () => pubsub.topic(topic).publishMessage(message)),
      );
    },
    async start(name, plan) {
      const defaults = {
        stops: false,
        renewsAtStop: false,
        hasTrouble: false,
        keepsAcks: false,
        clockAheadMs: 0,
        sinkUrl: sink.url,
        redisUrls,
      };
      const env = {
        PUBSUB_EMULATOR_HOST: addresses.pubsub,
        FIRESTORE_EMULATOR_HOST: addresses.firestore,
      };
      const worker = await startWorker(name, { ...defaults, ...plan }, env);
      workers.push(worker);
      return worker;
    },
    async made({ cell, setup }) {
      if (setup !== 'inbox') return sink.made(cell);
      const made: unknown = (await db.collection(effects).doc(cell).get()).get('made');
      return typeof made === 'number' ? made : 0;
    },
    async loseRedis(fault) {
      if (fault === 'failed over') return failedOver.failOver();
      if (fault === 'flushed') {
        const client = await createClient({ url: flushed.url }).connect();
        await client.flushAll();
        return client.destroy();
      }
      await restarted.kill();
      await restarted.restart();
    },
    async advance(ms) {
      await emulator.advance(ms);
      await stores.ageRedis(ms);
    },
    async unacked() {
      await holds(drainMs, async () => (await emulator.backlog()) === 0);
      return emulator.backlog();
    },
    async close() {
      await Promise.all(workers.map((worker) => worker.kill()));
      stores.close();
      sink.close();
      await Promise.all([pubsub.close(), db.terminate()]);
      await Promise.all([
        sound.kill(),
        flushed.kill(),
        restarted.kill(),
        failedOver.close(),
        emulator.kill(),
      ]);
    },
  };
}
