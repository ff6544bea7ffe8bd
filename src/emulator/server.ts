import type { IncomingMessage, RequestListener } from 'node:http';
import { checkAddress, checkHost, type HostAdvice } from './callers.ts';
import { controlOf } from './control.ts';
import { checkRules, createFaults, type FaultPlan } from './core/faults.ts';
import { type CallParts, prepareProtos } from './core/grpc.ts';
import { type Journal, noJournal, sqliteJournal } from './core/journal.ts';
import { createIdentity } from './core/oidc.ts';
import { type Addresses, createPortSets, type Ports, variablesOf } from './core/port-sets.ts';
import { realTime, type Time } from './core/time.ts';
import type { Emulator } from './emulator.ts';
import { createFirestoreEmulator, type FirestoreOptions } from './firestore/service.ts';
import { type AccountDefinition, checkAccounts, createAccounts } from './iam/accounts.ts';
import { createAuthority, owner } from './iam/authority.ts';
import { guarded } from './iam/guard.ts';
import { listen } from './listen.ts';
import { modeOf, modeVariables } from './mode.ts';
import type { PushLimits } from './pubsub/push-limits.ts';
import { createPubsubEmulator, type PubsubOptions } from './pubsub/service.ts';
import { createRest, isRest } from './rest/rest.ts';
import { createAppEngineFront } from './tasks/app-engine-front.ts';
import { createTasksEmulator, type TasksOptions } from './tasks/service.ts';
import { unfinishedIn } from './unfinished.ts';

export type { Emulator };

export type EmulatorOptions = {
  /** The clock for all three services, such as `manualTime()`. Default: the system clock. */
  readonly time?: Time;
  /** The faults to inject from the start. */
  readonly faults?: FaultPlan;
  /**
   * The address to listen on. Default: `127.0.0.1`; use `0.0.0.0` for other containers. Anyone who
   * can reach it can read and change all data.
   */
  readonly host?: string;
  /** The port of each service. A missing port, or 0, selects a free port. */
  readonly ports?: Ports;
  /**
   * Enforces indexes and IAM as Google Cloud does, and returns no messages for some pulls. Default:
   * false.
   */
  readonly strict?: boolean;
  /**
   * Implies `strict`, and adds Firestore locks that wait, push back-off, slow start and Pub/Sub's
   * administrator quota. `env` then has `PTK_EMULATOR_MODE=production`. Default: false.
   */
  readonly production?: boolean;
  /** The accounts that a strict emulator starts with; `account` adds more. */
  readonly accounts?: readonly AccountDefinition[];
  /**
   * The URL that receives App Engine tasks, such as `http://127.0.0.1:8080`. Without it, these
   * tasks are kept and retried.
   */
  readonly appEngineUrl?: string;
  /**
   * A folder in which to persist all state. Each change is written before its response is sent. By
   * default, state is kept only in memory.
   */
  readonly dataDir?: string;
  /**
   * Host names to accept in plain HTTP requests, in addition to local and container names. Requests
   * from other websites are rejected.
   */
  readonly allowedHosts?: readonly string[];
  readonly pubsub?: Omit<PubsubOptions, keyof CallParts | 'identity' | 'production'>;
  readonly firestore?: Omit<FirestoreOptions, keyof CallParts | 'strict' | 'production'>;
  readonly tasks?: Omit<TasksOptions, keyof CallParts | 'identity' | 'appEngineUrl'>;
};

/**
 * Extra HTTP routes on all three ports. Returns the listener for a request, or `undefined` to leave
 * the request to the emulator.
 */
export type Routes = (
  request: IncomingMessage,
  emulator: Emulator,
  allowedHosts: readonly string[],
) => RequestListener | undefined;

/**
 * Starts the three services. The package's `startEmulator` calls this with the routes of the web
 * console.
 */
export async function startEmulator<T extends Time = Time>(
  options: EmulatorOptions & { time?: T } = {},
  routes?: Routes,
  pushLimits?: PushLimits,
  hostAdvice?: HostAdvice,
): Promise<Emulator<T>> {
  const host = checkAddress(options.host ?? '127.0.0.1');
  // Allow the host with and without the final dot of a fully qualified name. The emulator strips
  // that dot from a request's host before comparing, but the console does not.
  const ownNames = new Set([host, host.replace(/\.$/, '')]);
  const allowedHosts = [...ownNames, ...(options.allowedHosts?.map(checkHost) ?? [])];
  const appEngineUrl = options.appEngineUrl?.trim();
  if (appEngineUrl && !/^https?:$/.test(URL.parse(appEngineUrl)?.protocol ?? ''))
    throw new Error(
      `the URL of the App Engine app is "${appEngineUrl}"; it must be a URL such as http://127.0.0.1:8080`,
    );
  const { strict, production } = modeOf(options);
  const { accounts: definitions = [] } = options;
  checkAccounts(definitions);
  await prepareProtos();
  const time: T = options.time ?? (realTime() as Time as T);
  const faults = createFaults(strict ? withEmptyPulls(options.faults) : options.faults);
  const journal = options.dataDir === undefined ? noJournal : sqliteJournal(options.dataDir);
  const identity = createIdentity(time);
  const parts = { time, faults, journal };
  const createServices = () => ({
    pubsub: createPubsubEmulator({ ...options.pubsub, ...parts, identity, production }, pushLimits),
    firestore: createFirestoreEmulator({ ...options.firestore, ...parts, strict, production }),
    tasks: createTasksEmulator({ ...options.tasks, ...parts, identity, appEngineUrl }),
  });
  const services = orClose(createServices, journal);
  let running: Emulator<T> | undefined;
  const authority = createAuthority({
    identity,
    bindingsOf: (resource) => [
      ...services.pubsub.bindings(resource),
      ...services.tasks.bindings(resource),
    ],
    topicOf: (subscription) =>
      services.pubsub.subscriptions().find(({ name }) => name === subscription)?.topic,
  });
  const ifStrict = <Part>(part: Part): Part => {
    if (strict) return part;
    throw new Error(
      'accounts and permissions need a strict emulator; start it with strict: true or --strict',
    );
  };
  const control = controlOf(
    () => running && { emulator: running, accounts: () => ifStrict(accounts) },
  );
  const controlled: RequestListener = (request, response) =>
    ((running && routes?.(request, running, allowedHosts)) ?? control)(request, response);
  const portSets = createPortSets((service, port, account) => {
    const register = strict
      ? guarded(services[service].register, authority, account)
      : services[service].register;
    const rest = createRest(register, identity);
    const onRequest: RequestListener = (request, response) =>
      (isRest(request) ? rest : controlled)(request, response);
    return listen(register, port, onRequest, allowedHosts, host, hostAdvice);
  });
  const envOf = (addresses: Addresses) => ({
    ...variablesOf(addresses),
    ...modeVariables(production),
  });
  const accounts = createAccounts(authority, (email, ports) =>
    portSets.open(email, ports).then(envOf),
  );
  const stop = async () => {
    for (const service of Object.values(services)) service.close();
    time.close();
    await portSets.close();
    journal.close();
  };
  try {
    const addresses = await portSets.open(owner, options.ports ?? {});
    for (const definition of definitions) await ifStrict(accounts).define(definition);
    const front =
      appEngineUrl === undefined ? undefined : await createAppEngineFront({ target: appEngineUrl });
    const closed = Promise.withResolvers<void>();
    // The caller of `close()` gets the same error, so this rejection needs no handler.
    closed.promise.catch(() => {});
    let closing: Promise<void> | undefined;
    running = {
      env: envOf(addresses),
      pubsub: { ...services.pubsub, address: addresses.pubsub },
      firestore: { ...services.firestore, address: addresses.firestore },
      tasks: { ...services.tasks, address: addresses.tasks },
      appEngine: front && { url: front.url },
      time,
      faults,
      identity,
      account: async (email, grants) => ifStrict(accounts).define({ email, grants }),
      permissionsUsed: () => ifStrict(authority).used(),
      permissionsDenied: () => ifStrict(authority).denied(),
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
      closed: closed.promise,
      close() {
        closing ??= Promise.all([stop(), front?.close()]).then(() => {});
        closing.then(closed.resolve, closed.reject);
        return closing;
      },
    };
    return running;
  } catch (error) {
    await stop();
    throw error;
  }
}

/** Adds a fault rule that makes one Pull in five return nothing, unless such a rule is given. */
function withEmptyPulls({ seed, rules }: FaultPlan = { seed: 1, rules: [] }): FaultPlan {
  const hasOwn = checkRules(rules).some(({ kind }) => kind === 'empty-pull');
  return { seed, rules: hasOwn ? rules : [...rules, { kind: 'empty-pull', probability: 0.2 }] };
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
