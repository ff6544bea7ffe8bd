import type { Firestore } from '@google-cloud/firestore';
import { PubSub } from '@google-cloud/pubsub';
import type { Emulator } from '../emulator/server.ts';
import type { Settings } from '../runtime/settings.ts';
import { invalid, textOf } from '../shared/core/errors.ts';
import type { Environment } from '../shared/core/options.ts';
import { firestoreClient } from '../shared/firestore/client.ts';
import { keepalive } from '../shared/google/grpc.ts';
import type { ConnectOptions } from './connect.ts';

/** The emulators that stand in for the services, as `host:port`; a service without one is Google Cloud's. */
export type Emulators = {
  readonly pubsub: string | undefined;
  readonly firestore: string | undefined;
  readonly tasks: string | undefined;
};

export const emulatorsOf = (emulator: Emulator | undefined, environment: Environment): Emulators =>
  emulator
    ? { pubsub: emulator.pubsub.address, firestore: emulator.firestore.address, tasks: emulator.tasks.address }
    : {
        pubsub: environment.PUBSUB_EMULATOR_HOST || undefined,
        firestore: environment.FIRESTORE_EMULATOR_HOST || undefined,
        tasks: environment.CLOUD_TASKS_EMULATOR_HOST || undefined,
      };

/** The project of whoever does not name one; an emulator takes any. @throws INVALID_SETTINGS */
export async function findProject({ pubsub }: ConnectOptions, emulators: Emulators, environment: Environment): Promise<string> {
  const named = environment.GOOGLE_CLOUD_PROJECT?.trim() || environment.GCLOUD_PROJECT?.trim();
  if (named) return named;
  const given = pubsub?.projectId;
  if (given && !given.includes('{')) return given;
  if (emulators.pubsub !== undefined) return 'local';
  const client = pubsub ?? new PubSub();
  try {
    return (await client.auth.getProjectId()) ?? '';
  } catch (error) {
    throw invalid(`no project is known: give connect projectId, or set GOOGLE_CLOUD_PROJECT (${textOf(error)})`);
  } finally {
    if (!pubsub) await client.close();
  }
}

export type Clients = {
  readonly pubsub: PubSub;
  /** Made when it is first asked for. @throws INVALID_SETTINGS */
  readonly firestore: () => Firestore;
  /** Closes those that were made here. */
  close(): Promise<void>;
};

/** The client opens a listen a moment after it was asked to. Where it is closed before that, it throws an error that no caller can catch. */
const listenOpensMs = 50;

export function openClients(options: ConnectOptions, settings: Settings, emulators: Emulators, isEmbedded: boolean): Clients {
  const projectId = settings.GOOGLE_CLOUD_PROJECT;
  const pubsub = options.pubsub ?? new PubSub({ projectId, ...keepalive, ...(emulators.pubsub && { apiEndpoint: emulators.pubsub }) });
  let firestore: Firestore | undefined;
  const open = (): Firestore => {
    const own = { projectId, databaseId: settings.FIRESTORE_DATABASE };
    if (!emulators.firestore) {
      // Records of a test would stand among those of the users.
      if (emulators.pubsub)
        throw invalid('Pub/Sub is an emulator and Firestore is not: set FIRESTORE_EMULATOR_HOST, or give connect firestore');
      return firestoreClient(own);
    }
    const emulated = { ...own, host: emulators.firestore, ssl: false };
    return isEmbedded ? withoutVariable('FIRESTORE_EMULATOR_HOST', () => firestoreClient(emulated)) : firestoreClient(own);
  };
  return {
    pubsub,
    firestore: () => {
      firestore ??= options.firestore ?? open();
      return firestore;
    },
    async close() {
      if (firestore && !options.firestore) {
        await new Promise((resolve) => setTimeout(resolve, listenOpensMs));
        await firestore.terminate();
      }
      if (!options.pubsub) await pubsub.close();
    },
  };
}

/** The client prefers the emulator of its variable to the one that it is given. */
function withoutVariable<T>(name: string, make: () => T): T {
  const value = process.env[name];
  delete process.env[name];
  try {
    return make();
  } finally {
    if (value !== undefined) process.env[name] = value;
  }
}
