/**
 * Setup for the delay layer. The delay function and the release service run in this process behind
 * HTTP, with Google's clients. Pub/Sub, Firestore and Cloud Tasks are emulated on a manual clock.
 */

import { createServer, type RequestListener } from 'node:http';
import { PubSub, type v1 } from '@google-cloud/pubsub';
import express, { type Express } from 'express';
import { afterAll, expect, onTestFinished, vi } from 'vitest';
import { createApp } from '../../../appengine/app.ts';
import { httpFunction } from '../../../functions/http.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { type EmulatorOptions, startEmulator } from '../../../src/emulator/server.ts';
import { deadLetterTopic } from '../../../src/low-level/dead-letter-topic.ts';
import { calendar } from '../../../src/shared/backends/calendar.ts';
import { firestoreDelayLedger } from '../../../src/shared/backends/firestore/delays.ts';
import { firestorePayloadStore } from '../../../src/shared/backends/firestore/payloads.ts';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import { pubsubPublisher } from '../../../src/shared/backends/google/pubsub.ts';
import { cloudTasksScheduler } from '../../../src/shared/backends/google/tasks.ts';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import { createPush } from '../../../src/shared/backends/transports/push.ts';
import type { Clock } from '../../../src/shared/core/ports.ts';
import { system as real } from '../../../src/shared/core/time.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { createDelays } from '../../../src/shared/delay/client.ts';
import type { ReleaseParts } from '../../../src/shared/delay/dispatch.ts';
import { createRelease } from '../../../src/shared/delay/release.ts';
import { createRepair } from '../../../src/shared/delay/repair.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { firestoreClient } from '../../support/clients/targets.ts';
import { keptMeter } from '../../support/setups/memory-dedup-workers.ts';
import { type DelaySetup, delayOf } from '../../support/setups/tasks-without-entry.ts';
import { withoutPauses } from '../../support/time/clocks.ts';
import { hangMs } from '../../support/time/until.ts';

const projectId = 'ptk-delays';
const location = `projects/${projectId}/locations/local`;
export const second = 1_000;
export const minute = 60 * second;
export const hour = 60 * minute;
export const day = 24 * hour;

/** Disables expiry. By default, an unused subscription is deleted after 31 days. */
const unending = { expirationPolicy: {} };

type Queue = NonNullable<
  Parameters<ReturnType<typeof cloudTasksClient>['createQueue']>[0]
>['queue'];
export type StackParts = {
  /** How far the clock of the delay function and release service is ahead of the emulator's. */
  readonly skewMs?: number;
  readonly delay?: DelaySetup;
  readonly release?: Partial<ReleaseParts>;
  readonly queue?: Queue;
  /** Whether due messages are published back to their source topic. */
  readonly toSource?: boolean;
  /** Middleware that runs before the release service. */
  readonly parser?: express.RequestHandler;
};
export type Came = {
  readonly messageId: string;
  readonly data: Buffer;
  readonly attributes: Record<string, string>;
  readonly orderingKey: string;
  /** The publish time, by the emulator's clock. */
  readonly atMs: number;
};
export type DelayStack = Awaited<ReturnType<Awaited<ReturnType<typeof delayStacks>>['open']>>;

/** A clock with a constant offset of `skewMs`. */
const skewed = (clock: Clock, skewMs: number): Clock => ({
  nowMs: () => clock.nowMs() + skewMs,
  monotonicMs: clock.monotonicMs,
  after: clock.after,
});

async function served(listener: RequestListener) {
  const server = createServer(listener);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  return {
    url: `http://127.0.0.1:${typeof address === 'object' ? address?.port : ''}`,
    close: () =>
      new Promise<void>((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

/**
 * Runs the delay function and the release service behind HTTP, with real clients, on one emulator
 * with a manual clock.
 */
export async function delayStacks(options: EmulatorOptions = {}) {
  const time = manualTime();
  const apps = new Map<string, Express>();
  const front = await served((request, response) => {
    const app = apps.get(String(request.headers['x-appengine-queuename']));
    if (app) app(request, response);
    else response.writeHead(404).end();
  });
  const emulator = await startEmulator({ ...options, time, appEngineUrl: front.url });
  const pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  const db = firestoreClient(emulator.firestore.address, projectId);
  const tasks = cloudTasksClient(projectId, emulator.env.CLOUD_TASKS_EMULATOR_HOST);
  const publisher = pubsubPublisher(pubsub);
  const subscriber = (await pubsub.getClientAsync_({
    client: 'SubscriberClient',
  })) as unknown as v1.SubscriberClient;
  const inboxes: (() => Promise<readonly Came[]>)[] = [];
  let opened = 0;
  afterAll(async () => {
    await Promise.all([pubsub.close(), db.terminate(), tasks.close()]);
    await emulator.close();
    await front.close();
  });

  /** Collects every message that is published to a topic from now on, in order. */
  const inbox = async (topic: string) => {
    await pubsub.topic(topic).get({ autoCreate: true });
    const subscription = `projects/${projectId}/subscriptions/${topic}-test`;
    await pubsub.topic(topic).createSubscription(`${topic}-test`, unending);
    const came: Came[] = [];
    const read = async (): Promise<readonly Came[]> => {
      while (emulator.pubsub.backlog(subscription) > 0) {
        const [{ receivedMessages }] = await subscriber.pull({ subscription, maxMessages: 1_000 });
        const ackIds = (receivedMessages ?? []).map(({ ackId }) => ackId ?? '');
        await subscriber.acknowledge({ subscription, ackIds });
        for (const { message } of receivedMessages ?? []) {
          const { seconds, nanos } = message?.publishTime ?? {};
          came.push({
            messageId: message?.messageId ?? '',
            data: Buffer.from(message?.data ?? ''),
            attributes: { ...message?.attributes },
            orderingKey: message?.orderingKey ?? '',
            atMs: Number(seconds) * 1_000 + Number(nanos) / 1_000_000,
          });
        }
      }
      return came;
    };
    inboxes.push(read);
    return read;
  };

  return { time, emulator, pubsub, db, tasks, publisher, inbox, open };

  async function open({
    skewMs = 0,
    toSource = false,
    parser,
    queue: settings,
    ...given
  }: StackParts = {}) {
    const run = ++opened;
    const prefix = `run${run}-`;
    const [source, dead] = [`${prefix}source`, `${prefix}dead`];
    const final = toSource ? source : `${prefix}final`;
    const finalTopic = `projects/${projectId}/topics/${final}`;
    const queueId = `${prefix}queue`;
    const queue = `${location}/queues/${queueId}`;
    const system = { ...real, clock: skewed(time, skewMs) };
    const meter = keptMeter();
    const ledger = firestoreDelayLedger(db, system.clock, prefix);
    const payloads = firestorePayloadStore(db, system.clock, prefix);
    const deadLetters = deadLetterTopic(publisher, dead);
    const scheduler = cloudTasksScheduler({
      client: tasks,
      release: {},
      system: { ...system, clock: withoutPauses(system.clock) },
    });
    const parts = {
      publisher,
      scheduler,
      queues: [queue],
      finalTopic,
      ledger,
      payloads,
      calendar,
      system,
      log: silentLog,
    };
    const topicOf = async (name: string) =>
      (await pubsub.subscription(name).getMetadata())[0].topic ?? undefined;

    let underWay = 0;
    const store = firestoreRecordStore<DedupRecord>(db, system.clock, `${prefix}ptk-dedup`);
    const push = createPush({
      handle: delayOf({ ...parts, store, topicOf, ...given.delay }),
      deadLetters,
      log: silentLog,
    });
    const handle = httpFunction({ push });
    const web = express();
    web.post('/', async (request, response) => {
      underWay += 1;
      await handle(request, response).finally(() => {
        underWay -= 1;
      });
    });
    const delayFunction = await served(web);

    const release = createRelease({ ...parts, store, deadLetters, meter, ...given.release });
    const app = createApp({ release, queues: [queue], log: silentLog, meter });
    apps.set(queueId, parser ? express().use(parser, app) : app);

    const [finals, letters] = [await inbox(final), await inbox(dead)];
    if (!toSource) await pubsub.createTopic(source);
    const pushConfig = { pushEndpoint: delayFunction.url };
    await pubsub
      .topic(source)
      .createSubscription(source, { ...unending, pushConfig, ackDeadlineSeconds: 600 });
    await tasks.createQueue({ parent: location, queue: { ...settings, name: queue } });
    onTestFinished(async () => {
      apps.delete(queueId);
      // Otherwise the queue would keep retrying its tasks while later tests advance the clock.
      if (pending().length > 0) await tasks.deleteQueue({ name: queue });
      await pubsub.subscription(source).delete();
      await delayFunction.close();
    });

    const pending = () =>
      emulator.tasks.pending().filter(({ name }) => name.startsWith(`${queue}/`));
    /** Resolves once all work that is currently due has finished. */
    const quiet = () =>
      vi.waitFor(
        async () => {
          await time.advance(0);
          expect({ dispatching: emulator.tasks.dispatching(), underWay }).toEqual({
            dispatching: 0,
            underWay: 0,
          });
          expect(emulator.pubsub.backlog(`projects/${projectId}/subscriptions/${source}`)).toBe(0);
        },
        { timeout: hangMs, interval: 2 },
      );
    return {
      source,
      finalTopic,
      dead,
      queue,
      queueId,
      system,
      meter,
      ledger,
      payloads,
      scheduler,
      app,
      pending,
      quiet,
      prefix,
      subscription: `projects/${projectId}/subscriptions/${source}`,
      functionUrl: delayFunction.url,
      delays: createDelays(
        given.delay?.targets ? { ...parts, targets: given.delay.targets } : parts,
      ),
      repair: createRepair(parts),
      underWay: () => underWay,
      /** The messages that have reached the final topic so far. */
      came: finals,
      letters,
      publish: (
        attributes: Record<string, string>,
        data: string | Buffer = 'x',
        orderingKey?: string,
      ) =>
        pubsub.topic(source, { messageOrdering: orderingKey !== undefined }).publishMessage({
          data: Buffer.from(data),
          attributes,
          ...(orderingKey !== undefined && { orderingKey }),
        }),
      /** Advances time in steps, and lets the work that is due at each step finish first. */
      async pass(ms: number): Promise<void> {
        const untilMs = time.nowMs() + ms;
        for (;;) {
          await quiet();
          // Reads the topics at each step, because unread messages are retained for only 7 days.
          await Promise.all(inboxes.map((read) => read()));
          const next = pending().find(({ dueAtMs }) => dueAtMs > time.nowMs());
          if (!next || next.dueAtMs > untilMs) break;
          await time.advance(next.dueAtMs - time.nowMs());
        }
        await time.advance(untilMs - time.nowMs());
        await quiet();
      },
      /**
       * Polls `check` in real time. Each poll advances the clock by `tickMs` to trigger
       * redeliveries, except during a request, so that no request times out.
       */
      until: (check: () => unknown, { tickMs = 0 } = {}) =>
        vi.waitFor(
          async () => {
            await time.advance(underWay === 0 ? tickMs : 0);
            await check();
          },
          { timeout: hangMs, interval: 2 },
        ),
    };
  }
}
