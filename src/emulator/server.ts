import type { IncomingMessage, RequestListener } from 'node:http';
import { checkAddress, checkHost } from './callers.ts';
import { controlOf } from './control.ts';
import { createFaults, type FaultPlan } from './core/faults.ts';
import { type CallParts, prepareProtos } from './core/grpc.ts';
import { type Journal, noJournal, sqliteJournal } from './core/journal.ts';
import { createIdentity } from './core/oidc.ts';
import { realTime, type Time } from './core/time.ts';
import type { Emulator, Served } from './emulator.ts';
import { createFirestoreEmulator, type FirestoreOptions } from './firestore/service.ts';
import { type ListeningServer, listen } from './listen.ts';
import { createPubsubEmulator, type PubsubOptions } from './pubsub/service.ts';
import { createRest, isRest } from './rest/rest.ts';
import { createAppEngineFront } from './tasks/app-engine-front.ts';
import { createTasksEmulator, type TasksEmulator, type TasksOptions } from './tasks/service.ts';
import { unfinishedIn } from './unfinished.ts';

export type { Emulator };

export type EmulatorOptions = {
  /** Drives all three services; the machine's own clock when absent. */
  readonly time?: Time;
  readonly faults?: FaultPlan;
  /** The address to listen on: `127.0.0.1` when absent, `0.0.0.0` for other containers. Whoever reaches it may read and change everything. */
  readonly host?: string;
  /** Port 0 or none takes any free port. */
  readonly ports?: { readonly pubsub?: number; readonly firestore?: number; readonly tasks?: number };
  /** Where App Engine tasks go, as `http://127.0.0.1:8080`. Without it such a task is kept and tried again. */
  readonly appEngineUrl?: string;
  /** A folder that keeps all state, written before a call is answered; without it the state ends with the process. */
  readonly dataDir?: string;
  /** Names by which programs call its plain HTTP, beside those of this machine and of containers; web pages are refused. */
  readonly allowedHosts?: readonly string[];
  readonly pubsub?: Omit<PubsubOptions, keyof CallParts | 'identity'>;
  readonly firestore?: Omit<FirestoreOptions, keyof CallParts>;
  readonly tasks?: Omit<TasksOptions, keyof CallParts | 'identity' | 'appEngineUrl'>;
};

/** Extra HTTP routes on all three ports. Returns the listener for a request, or `undefined` to leave the request to the emulator. */
export type Routes = (request: IncomingMessage, emulator: Emulator, allowedHosts: readonly string[]) => RequestListener | undefined;

/** Starts the three services. The package's `startEmulator` calls this with the routes of the web console. */
export async function startEmulator<T extends Time = Time>(
  options: EmulatorOptions & { time?: T } = {},
  routes?: Routes,
): Promise<Emulator<T>> {
  const host = checkAddress(options.host ?? '127.0.0.1');
  const allowedHosts = [host, ...(options.allowedHosts?.map(checkHost) ?? [])];
  const appEngineUrl = options.appEngineUrl?.trim();
  if (appEngineUrl && !/^https?:$/.test(URL.parse(appEngineUrl)?.protocol ?? ''))
    throw new Error(`the URL of the App Engine app is "${appEngineUrl}"; it must be one such as http://127.0.0.1:8080`);
  await prepareProtos();
  const time: T = options.time ?? (realTime() as Time as T);
  const faults = createFaults(options.faults);
  const journal = options.dataDir === undefined ? noJournal : sqliteJournal(options.dataDir);
  const identity = createIdentity(time);
  const parts = { time, faults, journal };
  const createServices = () => ({
    pubsub: createPubsubEmulator({ ...options.pubsub, ...parts, identity }),
    firestore: createFirestoreEmulator({ ...options.firestore, ...parts }),
    tasks: createTasksEmulator({ ...options.tasks, ...parts, identity, appEngineUrl }),
  });
  const services = orClose(createServices, journal);
  let running: Emulator<T> | undefined;
  const control = controlOf(() => running);
  const controlled: RequestListener = (request, response) =>
    ((running && routes?.(request, running, allowedHosts)) ?? control)(request, response);
  const listening: ListeningServer[] = [];
  const served = async <Service extends { register: TasksEmulator['register'] }>(service: Service, port = 0): Promise<Served<Service>> => {
    const rest = createRest(service.register, identity);
    const onRequest: RequestListener = (request, response) => (isRest(request) ? rest : controlled)(request, response);
    const server = await listen(service.register, port, onRequest, allowedHosts, host);
    listening.push(server);
    return { ...service, address: server.address };
  };
  const stop = async () => {
    for (const service of Object.values(services)) service.close();
    time.close();
    await Promise.all(listening.map((server) => server.close()));
    journal.close();
  };
  try {
    const { ports = {} } = options;
    const pubsub = await served(services.pubsub, ports.pubsub);
    const firestore = await served(services.firestore, ports.firestore);
    const tasks = await served(services.tasks, ports.tasks);
    const front = appEngineUrl === undefined ? undefined : await createAppEngineFront({ target: appEngineUrl });
    const { promise: closed, resolve: noteClosed, reject: noteFailure } = Promise.withResolvers<void>();
    // The caller of `close()` gets the same error, so this rejection needs no handler.
    closed.catch(() => {});
    let closing: Promise<void> | undefined;
    running = {
      env: {
        PUBSUB_EMULATOR_HOST: pubsub.address,
        FIRESTORE_EMULATOR_HOST: firestore.address,
        CLOUD_TASKS_EMULATOR_HOST: tasks.address,
        METADATA_SERVER_DETECTION: 'none',
      },
      pubsub,
      firestore,
      tasks,
      appEngine: front && { url: front.url },
      time,
      faults,
      identity,
      unfinished: (query) => unfinishedIn({ ...services, time }, query),
      async reset(database) {
        if (database !== undefined) {
          services.firestore.reset(database);
        } else {
          for (const { reset } of Object.values(services)) reset();
          faults.reset();
        }
        await journal.saved();
      },
      closed,
      close() {
        closing ??= Promise.all([stop(), front?.close()]).then(() => {});
        closing.then(noteClosed, noteFailure);
        return closing;
      },
    };
    return running;
  } catch (error) {
    await stop();
    throw error;
  }
}

/** Releases the data folder if `create` rejects an option. */
function orClose<Made>(create: () => Made, journal: Journal): Made {
  try {
    return create();
  } catch (error) {
    journal.close();
    throw error;
  }
}
