import type { Firestore } from '@google-cloud/firestore';
import type { PubSub, v1 } from '@google-cloud/pubsub';
import type { Client } from '@grpc/grpc-js';
import { invalid, textOf } from '../shared/core/errors.ts';
import type { Environment } from '../shared/core/options.ts';
import type { DeadLetters, Log, Publisher } from '../shared/core/ports.ts';
import { system, within } from '../shared/core/time.ts';
import { withWorkarounds } from '../shared/firestore/internals.ts';
import { firestoreSettings } from '../shared/firestore/settings.ts';
import { keepalive } from '../shared/google/grpc.ts';
import { pubsubPublisher } from '../shared/google/pubsub.ts';
import { restPublisher, restSubscription } from '../shared/google/pubsub-rest.ts';
import { type Rest, restOf } from '../shared/google/rest.ts';
import { loadClient } from '../shared/packages.ts';
import { deadLetterTopic, rejectedDeadLetters } from '../shared/transports/dead-letters.ts';
import type { ReadSubscription } from '../shared/transports/pubsub-client.ts';
import { type LogLevel, lineLog } from './log.ts';
import { type Deployable, readSettings, type Settings } from './settings.ts';

/** What every deployable has: its settings, a log, and a way to publish. */
export type Base = {
  readonly settings: Settings;
  readonly environment: Environment;
  readonly log: Log;
  /** Loads the client when it is first asked for: many a function publishes nothing but a rare dead letter. */
  readonly pubsub: () => Promise<PubSub>;
  /** The services that are called without Google's clients. Only dedup can do without them, and starts in half the time for it. */
  readonly rest: { readonly [Service in 'firestore' | 'pubsub']?: Rest | undefined };
  readonly publisher: Publisher;
  readonly deadLetters: DeadLetters;
  /** Only where there is a dead-letter topic. */
  readonly strays: DeadLetters | undefined;
};

/** gRPC would keep statistics of every call, for a service of diagnosis that nothing here serves. */
export const withoutChannelz: typeof keepalive = { 'grpc.enable_channelz': 0 };

const warmUpMs = 5_000;

/** The subscription that pushes here, where the settings name it. */
export function pushingSubscription({
  settings: { SUBSCRIPTION, GOOGLE_CLOUD_PROJECT },
  pubsub,
  rest,
}: Base): ReadSubscription | undefined {
  if (SUBSCRIPTION === '') return undefined;
  const name = SUBSCRIPTION.includes('/') ? SUBSCRIPTION : `projects/${GOOGLE_CLOUD_PROJECT}/subscriptions/${SUBSCRIPTION}`;
  return rest.pubsub && !/[%+]/.test(name)
    ? restSubscription(rest.pubsub, name)
    : { name, getMetadata: async () => (await pubsub()).subscription(name).getMetadata() };
}

export function connectBase(deployable: Deployable, environment: Environment): Base {
  const settings = readSettings(deployable, environment);
  const log = lineLog((line) => process.stdout.write(line), settings.LOG_LEVEL as LogLevel, settings.GOOGLE_CLOUD_PROJECT);
  let client: PubSub | undefined;
  const pubsub = async () => {
    if (client) return client;
    const made = await pubsubOf(settings, environment);
    client ??= made;
    return client;
  };
  // A client that cannot be loaded fails the publish as an outage does, and the next one tries again.
  const byClient = pubsubPublisher({
    isOpen: true,
    projectId: settings.GOOGLE_CLOUD_PROJECT,
    getClientAsync_: async () => (await pubsub()).getClientAsync_({ client: 'PublisherClient' }),
  });
  const rest = deployable === 'dedup' ? { firestore: restOf('firestore', environment), pubsub: restOf('pubsub', environment) } : {};
  const publisher = rest.pubsub ? restPublisher(rest.pubsub, settings.GOOGLE_CLOUD_PROJECT, byClient) : byClient;
  const deadLetters = settings.DEAD_LETTER_TOPIC ? deadLetterTopic(publisher, settings.DEAD_LETTER_TOPIC) : rejectedDeadLetters(log);
  const strays = settings.DEAD_LETTER_TOPIC ? deadLetters : undefined;
  return { settings, environment, log, pubsub, rest, publisher, deadLetters, strays };
}

/** Client options for the Pub/Sub emulator that an environment names. By itself the client reads only `process.env`. */
export const pubsubEmulatorIn = ({
  PUBSUB_EMULATOR_HOST: apiEndpoint,
}: Environment): { readonly apiEndpoint?: string; readonly emulatorMode?: true } =>
  apiEndpoint ? { apiEndpoint, emulatorMode: true } : {};

/** The same for Firestore. */
export const firestoreEmulatorIn = ({ FIRESTORE_EMULATOR_HOST: host }: Environment): { readonly host?: string; readonly ssl?: false } =>
  host ? { host, ssl: false } : {};

async function pubsubOf(settings: Settings, environment: Environment): Promise<PubSub> {
  const { PubSub } = await loadClient('pubsub', () => import('@google-cloud/pubsub'));
  return new PubSub({ projectId: settings.GOOGLE_CLOUD_PROJECT, ...keepalive, ...withoutChannelz, ...pubsubEmulatorIn(environment) });
}

/** A way to publish, and the client that is to be closed in the end. */
export async function connectPublisher(
  settings: Settings,
  environment: Environment = {},
): Promise<{ readonly pubsub: PubSub; readonly publisher: Publisher }> {
  const pubsub = await pubsubOf(settings, environment);
  return { pubsub, publisher: pubsubPublisher(pubsub) };
}

/** Opens the connection of a client that is made by Google's generator: it would wait for the first call. */
export async function connected(client: { initialize(): Promise<unknown> }): Promise<void> {
  const stub = (await client.initialize()) as Client;
  const untilMs = system.clock.nowMs() + warmUpMs;
  await new Promise<void>((resolve, reject) => stub.waitForReady(untilMs, (error) => (error ? reject(error) : resolve())));
}

/** What a first publish would wait for. */
export async function connectedToPublish(pubsub: PubSub): Promise<void> {
  await connected((await pubsub.getClientAsync_({ client: 'PublisherClient' })) as unknown as v1.PublisherClient);
}

/**
 * A Firestore client that has answered.
 * @throws INVALID_SETTINGS when the database cannot be reached
 */
export async function connectFirestore(
  settings: Settings,
  { isInbox = false, environment = {} }: { readonly isInbox?: boolean; readonly environment?: Environment } = {},
): Promise<Firestore> {
  const installed = () => import('@google-cloud/firestore');
  // A handler writes its own `FieldValue`s and references in an inbox's transaction, which takes none of another copy of the package.
  const { Firestore } = await (isInbox ? installed() : loadClient('firestore', installed));
  const db = withWorkarounds(
    new Firestore(
      firestoreSettings({
        projectId: settings.GOOGLE_CLOUD_PROJECT,
        databaseId: settings.FIRESTORE_DATABASE,
        ...withoutChannelz,
        ...firestoreEmulatorIn(environment),
      }),
    ),
  );
  const probe = db.collection(`${settings.COLLECTION_PREFIX}ptk-dedup`).doc('start').get();
  await reached('Firestore', probe, settings);
  return db;
}

/** @throws INVALID_SETTINGS when the service does not answer in time */
export async function reached(what: string, probe: Promise<unknown>, { PROBE_TIMEOUT_MS }: Settings): Promise<void> {
  await within(system.clock, Number(PROBE_TIMEOUT_MS), 'STORE_UNAVAILABLE', what, probe).catch((error: unknown) => {
    throw invalid(`${what} cannot be reached: ${textOf(error)}`);
  });
}
