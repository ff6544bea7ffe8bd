import { PubSub } from '@google-cloud/pubsub';
import type { Emulator } from '../emulator/server.ts';
import type { Config } from '../runtime/config.ts';
import { type LogLevel, lineLog, terminalLog } from '../runtime/log.ts';
import { databaseOf, findProject, openRuntime } from '../runtime/open.ts';
import { checkParts } from '../shared/core/guards.ts';
import type { Environment } from '../shared/core/options.ts';
import { closeFirestore, type FirestoreClient, loadFirestore } from '../shared/firestore/open.ts';
import { pubsubSettings } from '../shared/google/broker.ts';
import { publishingClient } from '../shared/google/pubsub-internals.ts';
import type { ConnectOptions, Toolkit } from './api.ts';
import { checkedConnect } from './options.ts';
import { configOfOptions, toolkitOf } from './toolkit.ts';

/** Starts the emulator that is asked for, finds the project, and connects. */
export async function openToolkit(unchecked: ConnectOptions, given: Environment = process.env): Promise<Toolkit> {
  const options = checkedConnect(unchecked);
  const own = options.emulator === true ? await (await import('../console/emulator.ts')).startEmulator() : undefined;
  const emulator = own ?? (typeof options.emulator === 'object' ? options.emulator : undefined);
  const environment = { ...given, ...emulator?.env };
  try {
    const projectId = options.projectId ?? (await findProject(environment, options.pubsub));
    const { toolkit, started } = (await loadConnect())(options, { ...environment, GOOGLE_CLOUD_PROJECT: projectId }, emulator, own?.close);
    await started;
    return toolkit;
  } catch (error) {
    await own?.close();
    throw error;
  }
}

/** Loads the clients. @returns connects synchronously; `started` resolves once the background work runs */
export async function loadConnect() {
  const createFirestore = await loadFirestore(true);
  return (options: ConnectOptions, environment: Environment, emulator?: Emulator, afterClose?: () => Promise<void>) => {
    const config = configOfOptions(options, environment);
    const pubsub = options.pubsub ?? new PubSub(pubsubSettings(config.projectId, config.emulators.pubsub));
    checkParts('connect', { pubsub }, { pubsub: publishingClient });
    let own: FirestoreClient | undefined;
    const database = () => {
      if (options.firestore) return options.firestore;
      own ??= createFirestore(databaseOf(config));
      return own;
    };
    const { meter, redis } = options;
    const log = options.log ?? ownLog(config);
    return toolkitOf(openRuntime(config, { log, meter, emulator, pubsub, database, redis }), {
      pubsub,
      firestore: database,
      environment,
      async close() {
        await Promise.all([own && closeFirestore(own), options.pubsub ?? pubsub.close()]);
        await afterClose?.();
      },
    });
  };
}

/** Readable lines on a terminal, JSON for Cloud Logging elsewhere. */
function ownLog({ settings, projectId }: Config) {
  const write = (text: string) => void process.stderr.write(text);
  const level = settings.LOG_LEVEL as LogLevel;
  return process.stderr.isTTY ? terminalLog(write, level) : lineLog(write, level, projectId);
}
