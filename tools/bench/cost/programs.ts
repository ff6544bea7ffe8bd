import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Way } from '../../../src/cli/plan/ways.ts';
import { openToolkit } from '../../../src/connect/open.ts';
import { firestoreClient, firestoreRecordStore } from '../../../src/entry/firestore.ts';
import {
  createDedup,
  createFifo,
  createPublisher,
  createSequencer,
  type DedupRecord,
  system,
} from '../../../src/entry/index.ts';
import { pubsubPublisher } from '../../../src/entry/pubsub.ts';
import { startPull } from '../../../src/entry/pull.ts';
import { firestoreFifoStore, firestoreStreamStore } from '../../../src/entry/streams.ts';
import { cloudTasksClient } from '../../../src/entry/tasks.ts';
import { attribute, type Message } from '../../../src/shared/core/message.ts';
import { readOptions } from '../../../src/shared/core/options.ts';
import { outboxOptions } from '../../../src/shared/outbox/options.ts';
import { keptDeadLetters, silentLog as log } from '../../../src/testing/doubles.ts';
import { connectedRedis } from '../../../test/support/databases/redis-client.ts';
import { startAppEngine, startFunction } from '../../../test/support/processes/deployables.ts';
import { createQueues, queues } from '../emulator/project.ts';
import { projectId, pubsubAt } from '../fifo/clients.ts';

export type Draft = {
  readonly key: string;
  readonly stream: string;
  readonly data: Buffer;
  readonly deliverAtMs?: number;
};

/** The publisher and subscriber of one configuration, as a user would write or deploy them. */
export type Program = {
  publish(...drafts: readonly Draft[]): Promise<unknown>;
  /** Makes the publisher perform the writes that it defers until its streams are idle. */
  flush(): Promise<unknown>;
  /** The key of each run of the handler so far. */
  handled(): readonly string[];
  close(): Promise<void>;
};

/**
 * The environment: an emulator's variables, `REDIS_URL` if the configuration needs Redis, and any
 * settings that differ from the defaults.
 */
export type Servers = Readonly<Record<string, string>>;

/**
 * Each name is used for a topic and its subscription: `final` for the handler, and `delayed` for
 * the delay function.
 */
export const names = { final: 'final', delayed: 'delayed' } as const;

export const firstTopicOf = ({ via, delay }: Way): string =>
  via === 'functions' && delay ? names.delayed : names.final;

export const startProgram = (way: Way, servers: Servers): Promise<Program> =>
  ({ connect: connected, library: byHand, functions: deployed })[way.via](way, servers);

/**
 * Several emulators run at once, so the address comes from the argument and not from `process.env`.
 */
function firestoreOf({ FIRESTORE_EMULATOR_HOST: host }: Servers) {
  if (!host) throw new Error('no emulator of Firestore is named');
  return firestoreClient({ projectId, host, ssl: false });
}

function notingHandler() {
  const keys: string[] = [];
  return {
    handled: () => keys,
    handle: async ({ attributes }: Pick<Message, 'attributes'>) => {
      const key = attributes[attribute.key] ?? '';
      keys.push(key);
    },
  };
}

async function connected(
  { store = 'firestore', order, commitEvery }: Way,
  servers: Servers,
): Promise<Program> {
  const redis = servers.REDIS_URL ? await connectedRedis(servers.REDIS_URL) : undefined;
  const firestore = firestoreOf(servers);
  const ptk = await openToolkit(
    { projectId, log, firestore, redis, store: store === 'inbox' ? 'firestore' : store },
    servers,
  );
  // Only `close` flushes a connection, so the compact publisher has a separate connection.
  const openCompact = () =>
    openToolkit({ projectId, log, firestore, numbering: 'compact', relay: false }, servers);
  let compact = order === 'compact' ? await openCompact() : undefined;
  const { handle, handled } = notingHandler();
  const options = { fifo: { ...(commitEvery && { commitEvery }) } };
  if (store === 'inbox')
    await ptk.subscribe(names.final, handle, { ...options, transaction: true });
  else await ptk.subscribe(names.final, handle, options);
  return {
    handled,
    publish: (...drafts) =>
      (compact ?? ptk).publish(
        names.final,
        drafts.map(({ key, data, stream, deliverAtMs }) => ({
          key,
          data,
          stream: order && stream,
          deliverAt: deliverAtMs,
        })),
      ),
    async flush() {
      compact = await compact?.close().then(openCompact);
    },
    async close() {
      await Promise.all([ptk.close(), compact?.close()]);
      // The relay may still be opening a Firestore listener.
      await pause(50);
      await firestore.terminate();
      redis?.destroy();
    },
  };
}

/** The library's publisher, with the clients and the topic that its subscriber needs too. */
async function openPublisher(way: Way, servers: Servers) {
  const db = firestoreOf(servers);
  const pubsub = pubsubAt(servers.PUBSUB_EMULATOR_HOST ?? '');
  await Promise.all(Object.values(names).map((name) => pubsub.createTopic(name)));
  const publisher = pubsubPublisher(pubsub);
  const topic = firstTopicOf(way);
  const options = readOptions(outboxOptions, {}, servers);
  const sequencer =
    way.order &&
    createSequencer({
      streams: firestoreStreamStore(db, system.clock),
      publisher,
      system,
      log,
      mode: way.order,
      options,
    });
  const unnumbered = createPublisher({ publisher, topic, system });
  return {
    db,
    pubsub,
    publish: (...drafts: readonly Draft[]) =>
      Promise.all(
        drafts.map(({ stream, ...draft }) =>
          sequencer ? sequencer.publish({ ...draft, stream, topic }) : unnumbered(draft),
        ),
      ),
    flush: async () => sequencer?.flush(),
    async closeAfter(...subscribers: readonly unknown[]) {
      await Promise.all([...subscribers, sequencer?.close()]);
      await Promise.all([db.terminate(), pubsub.close()]);
    },
  };
}

/** `fifo(dedup(handle))` on Firestore. */
async function byHand(way: Way, servers: Servers): Promise<Program> {
  const { db, pubsub, publish, flush, closeAfter } = await openPublisher(way, servers);
  const [subscription] = await pubsub.createSubscription(names.final, names.final);
  const parts = { consumer: names.final, deadLetters: keptDeadLetters(), system, log };
  const dedup = createDedup({
    ...parts,
    store: firestoreRecordStore<DedupRecord>(db, system.clock, 'ptk-dedup'),
  });
  const waiting = way.waits && ({ bursts: 'wait', options: { holdMs: 5_000 } } as const);
  const fifo = createFifo({ ...parts, ...waiting, store: firestoreFifoStore(db, system.clock) });
  const { handle, handled } = notingHandler();
  const pull = startPull({ ...parts, subscription, handle: fifo(dedup(handle)) });
  return { publish, flush, handled, close: () => closeAfter(pull.close()) };
}

const settingsOf = ({ store, delay, waits }: Way) => ({
  GOOGLE_CLOUD_PROJECT: projectId,
  LOG_LEVEL: 'error',
  CONSUMER: names.final,
  SINK: `module:${fileURLToPath(new URL('sink.ts', import.meta.url))}`,
  FINAL_TOPIC: names.final,
  TASK_QUEUES: queues.join(','),
  ...(store === 'inbox' ? { DEDUP_MODE: 'inbox' } : store && { STORE: store }),
  ...(waits && { FIFO_HOLD_MS: '5000', FIFO_HOLD_MESSAGES: '750' }),
  ...(delay === 'handler-less' && {
    DELAY_MODE: 'handler-less',
    RELEASE_ACCOUNT: `release@${projectId}.iam.gserviceaccount.com`,
  }),
});

/** Starts the built functions and the release service, each in its own process. */
async function deployed(way: Way, servers: Servers): Promise<Program> {
  const { pubsub, publish, flush, closeAfter } = await openPublisher(way, servers);
  const env = { ...servers, ...settingsOf(way) };
  const [consumer, delay, release] = await Promise.all([
    way.store && startFunction(way.order ? 'fifo' : 'dedup', env),
    way.delay && startFunction('delay', env),
    way.delay && way.delay !== 'handler-less' ? startAppEngine(env) : undefined,
  ]);
  const subscribe = (name: string, pushEndpoint = '') =>
    pubsub.createSubscription(name, name, { ackDeadlineSeconds: 60, pushConfig: { pushEndpoint } });
  const [final] = await subscribe(names.final, consumer?.url);
  if (delay) {
    const tasks = cloudTasksClient(projectId, servers.CLOUD_TASKS_EMULATOR_HOST);
    await Promise.all([subscribe(names.delayed, delay.url), createQueues(tasks)]);
    await tasks.close();
  }
  if (release)
    await fetch(`http://${servers.CLOUD_TASKS_EMULATOR_HOST}/app-engine`, {
      method: 'PUT',
      body: JSON.stringify({ url: release.url }),
    });
  const bare = notingHandler();
  if (!consumer)
    final.on('message', (message) => void bare.handle(message).then(() => message.ack()));
  return {
    publish,
    flush,
    handled: consumer
      ? () => consumer.log.flatMap(({ handled }) => (typeof handled === 'string' ? [handled] : []))
      : bare.handled,
    close: () => closeAfter(final.close(), consumer?.kill(), delay?.kill(), release?.kill()),
  };
}
