import { invalid } from '../../shared/core/errors.ts';
import { fullTopicName } from '../../shared/core/message.ts';
import { hasSink } from '../../shared/core/names.ts';
import type { Environment } from '../../shared/core/options.ts';
import type { RecordStore } from '../../shared/core/ports.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import type { ReleaseTarget } from '../../shared/delay/tasks.ts';
import { foreverMs } from '../../shared/failures/dead-letters/decide-body.ts';
import { explicitPostgresOf, type PostgresAddress } from './decide-database.ts';
import { emulationOf } from './emulation.ts';
import {
  deployables,
  type Program,
  readSettings,
  type SettingName,
  type Settings,
  settings as table,
} from './settings.ts';

/** The differences between a deployed function and `connect`. */
type Preset = Readonly<typeof functionPreset>;

const functionPreset = {
  /** Defaults of numeric options, by the names of their variables. */
  defaults: {
    // The platform ends a request after an hour.
    DEDUP_MAX_RUN_MS: '3600000',
  } as Environment,
  /**
   * Whether it takes its numeric options from the environment, and rejects an invalid variable that
   * only other programs use.
   */
  ownsEnvironment: true,
  /**
   * Whether it is a deployed function. Its advice then names variables instead of options, and it
   * may be one stage of a chain.
   */
  isFunction: true,
  /** Whether it is a route, which honours every key, order and delay without further settings. */
  isRoute: false,
  /** Whether a store must respond when it is opened. */
  checksStores: true,
  /**
   * Whether the store of dedup records must also pass its self-test, which writes a probe record.
   */
  writesProbes: true,
  /**
   * Whether timers run the relay and other background work. A function has no CPU between requests.
   */
  hasTimers: false,
  /**
   * Whether its receivers can count on `tick`, and run the relay in their wake-ups. A function
   * stores a retry only if a task follows, and has a schedule of its own for the relay.
   */
  hasTicks: false,
  /**
   * Whether a receiver leaves the store and the Pub/Sub client unopened until a message needs them,
   * which shortens a cold start.
   */
  opensOnDemand: true,
  /**
   * Whether several subscriptions may push to one receiver. A message then keeps the name of its
   * own subscription, which is part of its default key.
   */
  sharesEndpoint: true,
  /**
   * Whether it needs no setup on an emulator: it creates topics, subscriptions and a queue, and
   * releases delayed messages itself.
   */
  setsUpEmulator: false,
  /** Whether dead letters are records in the store. */
  recordsDeadLetters: false,
  /** Where messages wait if they arrive faster than their stream is processed. */
  bursts: 'park' as 'park' | 'wait',
  /**
   * Whether a delayed message may go to any topic: true if the program chooses the topic, false if
   * a publisher does.
   */
  allowsAnyTarget: false,
  /**
   * Whether any error with one of the toolkit's codes has that code's effect, or only a
   * `ToolkitError`. A sink module may be unable to import it.
   */
  trustsErrorCodes: true,
  /**
   * Whether its release service is deployed on App Engine unless it has a URL, and accepts the
   * tokens of a Cloud Tasks emulator.
   */
  isDeployedRelease: true,
};

export const presets = {
  function: functionPreset,
  withStoredDeadLetters: { ...functionPreset, recordsDeadLetters: true },
  connect: {
    // A pulled message can wait in memory for its predecessor, which saves parking it.
    defaults: { FIFO_HOLD_MS: '5000' },
    ownsEnvironment: false,
    isFunction: false,
    isRoute: false,
    checksStores: false,
    writesProbes: false,
    hasTimers: true,
    hasTicks: true,
    opensOnDemand: false,
    sharesEndpoint: false,
    setsUpEmulator: true,
    recordsDeadLetters: true,
    bursts: 'wait',
    allowsAnyTarget: true,
    trustsErrorCodes: false,
    isDeployedRelease: false,
  },
} as const satisfies Record<string, Preset>;

/** The database that Terraform creates by default. */
export const terraformDatabase = 'pubsub-toolkit';

const all = Object.keys(table) as SettingName[];
const location = ['GOOGLE_CLOUD_PROJECT', 'FIRESTORE_DATABASE', 'COLLECTION_PREFIX'] as const;
const postgresLocation = ['DATABASE_URL', 'DATABASE_SCHEMA'] as const;
const command = [...location, ...postgresLocation, 'PROBE_TIMEOUT_MS'] as const;
const cloudSql = ['DATABASE_URL_SECRET', 'CLOUD_SQL_INSTANCE', 'CLOUD_SQL_IP_TYPE'] as const;
const deployable = [...command, ...cloudSql, 'DEAD_LETTER_TOPIC', 'LOG_LEVEL'] as const;
const keys = ['STORE', 'REDIS_URL', 'REDIS_CLUSTER', 'REDIS_CA_FILE'] as const;
const tasks = [
  'TASK_QUEUES',
  'FINAL_TOPIC',
  'RELEASE_SERVICE',
  'RELEASE_URL',
  'RELEASE_ACCOUNT',
] as const;
const dedup = [
  ...deployable,
  ...keys,
  'ERROR_DETAILS' as const,
  'TASK_QUEUES' as const,
  ...all.filter((name) => /^(CONSUMER|SUBSCRIPTION|SINK|DEDUP_)/.test(name)),
];
const fifo = [...dedup, ...all.filter((name) => name.startsWith('FIFO_'))];
/** It also releases what `connect` has delayed, and any process can retry such a dead letter. */
const release = {
  preset: presets.withStoredDeadLetters,
  variables: [...deployable, ...keys, ...tasks, 'DRAINING_QUEUES', 'RELEASE_TOKEN'],
} as const;

const commandWithoutProbes = {
  preset: { ...presets.function, writesProbes: false },
  variables: [...command, ...tasks],
};

/** The preset of each program, and the variables that have an effect on it. */
export const programs: Readonly<
  Record<Program, { readonly preset: Preset; readonly variables: readonly SettingName[] }>
> = {
  dedup: { preset: presets.withStoredDeadLetters, variables: dedup },
  fifo: { preset: presets.withStoredDeadLetters, variables: fifo },
  // A route has one subscription, so it can skip the sequence numbers that its filter excludes.
  route: {
    preset: { ...presets.withStoredDeadLetters, isRoute: true, sharesEndpoint: false },
    variables: fifo,
  },
  delay: {
    preset: presets.withStoredDeadLetters,
    variables: [
      ...deployable,
      ...tasks,
      'SUBSCRIPTION',
      'TARGET_TOPICS',
      'DELAY_LEDGER',
      'DELAY_MODE',
    ],
  },
  appengine: release,
  release: { ...release, variables: [...release.variables, 'DRAINING_RELEASE_URL'] },
  // It releases delayed messages too.
  relay: { preset: release.preset, variables: command },
  redrive: {
    preset: presets.withStoredDeadLetters,
    variables: [...command, ...keys, 'CONSUMER', 'DEDUP_KEY', 'DEAD_LETTER_TOPIC', 'FINAL_TOPIC'],
  },
  delayCommand: { preset: presets.function, variables: [...command, ...tasks] },
  restoredCommand: { preset: presets.function, variables: [...command, ...tasks] },
  subscriptionsCommand: commandWithoutProbes,
  eraseCommand: commandWithoutProbes,
  // An operator's skip must not lose the message.
  fifoCommand: {
    preset: presets.withStoredDeadLetters,
    variables: [...command, 'TASK_QUEUES', 'CONSUMER', 'DEAD_LETTER_TOPIC'],
  },
  statusCommand: {
    preset: { ...presets.withStoredDeadLetters, writesProbes: false },
    variables: [...command, ...keys, ...tasks, 'CONSUMER', 'DEAD_LETTER_TOPIC'],
  },
  // `doctor` reports an unreachable store and continues.
  doctor: {
    preset: { ...presets.function, checksStores: false, writesProbes: false },
    variables: all,
  },
  connect: {
    preset: presets.connect,
    variables: [
      ...location,
      ...tasks,
      'DRAINING_QUEUES',
      'RELEASE_TOKEN',
      'DEAD_LETTER_TOPIC',
      'LOG_LEVEL',
      'ERROR_DETAILS',
      'PUSH_AUDIENCE',
      'PUSH_ACCOUNT',
    ],
  },
  console: {
    preset: presets.connect,
    variables: [
      ...location,
      ...postgresLocation,
      ...keys,
      ...tasks,
      'CONSUMER',
      'DEAD_LETTER_TOPIC',
      'DEDUP_KEY',
    ],
  },
};

/** What a program sets in code. It takes precedence over the environment. */
export type Overrides = {
  readonly store?: string | RecordStore<DedupRecord> | undefined;
  readonly redis?: unknown;
  readonly firestore?: unknown;
  /** Postgres, in place of Firestore. */
  readonly database?: unknown;
  /** Postgres at a URL, as `decideDatabase` has chosen it. */
  readonly postgres?: PostgresAddress | undefined;
  readonly deadLetterTopic?: string | undefined;
  readonly deadLetterRetentionDays?: number | undefined;
  readonly streamRetentionDays?: number | undefined;
  readonly errorDetails?: boolean | undefined;
  readonly queues?: readonly string[] | undefined;
  readonly release?: (ReleaseTarget & { readonly token?: 'platform' | undefined }) | undefined;
  readonly create?: boolean | undefined;
  readonly relay?: boolean | undefined;
  readonly registers?: boolean | undefined;
  readonly cpu?: 'always' | 'requests' | undefined;
  readonly isOnlyInstance?: boolean | undefined;
  readonly numbering?: 'outbox' | 'compact' | undefined;
};

export type Config = ReturnType<typeof configOf>;

/** Turns variables and options into the runtime's configuration. @throws INVALID_SETTINGS */
export function configOf(program: Program, environment: Environment, overrides: Overrides = {}) {
  const { preset, variables } = programs[program];
  if (preset.ownsEnvironment) readSettings(program, environment);
  const settings = readSettings(
    program,
    Object.fromEntries(variables.map((name) => [name, environment[name]])),
  );
  const { GOOGLE_CLOUD_PROJECT: projectId } = settings;
  const { PUSH_AUDIENCE: audience, PUSH_ACCOUNT: account } = settings;
  const { numbering = 'outbox' } = overrides;
  const emulation = emulationOf(environment, preset.setsUpEmulator);
  const { emulators, isEmulated, isLocal, takesShortcuts } = emulation;
  const given = overrides.queues?.length ? overrides.queues : listOf(settings.TASK_QUEUES);
  // The queues of these functions only wake them, and take no delayed message.
  const queues = hasSink(program) ? [] : given;
  // `connect` takes its database from its options alone.
  const postgres =
    overrides.postgres ??
    (overrides.database || program === 'connect' ? undefined : explicitPostgresOf(environment));
  const database: 'firestore' | 'postgres' =
    overrides.database || postgres ? 'postgres' : 'firestore';
  const isPostgres = database === 'postgres';
  const hasQueue = isLocal
    ? emulators.tasks !== undefined && (!isPostgres || queues.length > 0)
    : queues.length > 0;
  const named = overrides.store ?? defaultStoreOf(overrides, settings);
  const keyStore = named === 'firestore' || named === 'postgres' ? 'database' : named;
  const lacksDatabase =
    program === 'dedup' && !isPostgres && (keyStore === 'redis' || settings.DEDUP_MODE === 'off');
  const taskQueues =
    queues.length === 0 && isLocal ? [`projects/${projectId}/locations/local/queues/ptk`] : queues;
  return {
    preset,
    settings,
    /** Whether it records itself in the registry. Commands and the console never do. */
    registers: overrides.registers ?? ['connect', ...deployables].includes(program),
    service: { program, ...serviceNameOf(environment) },
    projectId,
    ...emulation,
    /** The variables of numeric options, for `readOptions`. */
    tuning: { ...preset.defaults, ...(preset.ownsEnvironment && environment) } as Environment,
    database,
    /** Set if the runtime connects to Postgres itself. */
    postgres,
    /** Where dedup records are kept. */
    keyStore,
    hasRedis: Boolean(overrides.redis),
    /** Whether that is Redis only because `connect` was given a client. */
    isRedisImplied: Boolean(overrides.redis) && overrides.store === undefined,
    /** A program that uses a separate key store may have no database. */
    hasDatabase:
      isPostgres ||
      Boolean(overrides.firestore) ||
      overrides.store === 'firestore' ||
      overrides.store === 'two-tier' ||
      (!overrides.redis && typeof overrides.store !== 'object' && !lacksDatabase),
    /** It is known to have none, so it does not look for one. */
    lacksDatabase,
    deadLetterTopic: overrides.deadLetterTopic ?? (settings.DEAD_LETTER_TOPIC || undefined),
    deadLetters: {
      /**
       * Whether they are always stored. With keys outside the database, `storesDeadLetters` of the
       * context decides.
       */
      records:
        preset.recordsDeadLetters &&
        !lacksDatabase &&
        (keyStore === 'database' || keyStore === 'two-tier'),
      keepMs: Math.min((overrides.deadLetterRetentionDays ?? Infinity) * 86_400_000, foreverMs),
    },
    /** Whether a stored failure has the message and stack of its error. */
    errorDetails: overrides.errorDetails ?? settings.ERROR_DETAILS === 'on',
    mayCreate: overrides.create ?? isLocal,
    /**
     * Whether this process finishes, in the background, what transactions and other processes left.
     */
    relays: preset.hasTimers && overrides.relay !== false,
    numbering,
    /**
     * Whether no other process can take its keys, as in `dev`. Its leases may then be shorter than
     * the ack deadline, so that a restart continues sooner.
     */
    isOnlyInstance: overrides.isOnlyInstance === true,
    /** After how many idle days counters and cursors are deleted; by default never. */
    streamRetentionDays: overrides.streamRetentionDays,
    platform: platformOf(environment, overrides, takesShortcuts),
    push: {
      token: audience && account ? { audience, account } : undefined,
      certsUrl: isEmulated
        ? `http://${emulators.tasks ?? emulators.pubsub}/oauth2/v3/certs`
        : undefined,
    },
    /** The queues of the tasks that wake a receiver. */
    wakeUps: hasSink(program)
      ? {
          queues: given,
          hasQueue: given.length > 0 && settings.SUBSCRIPTION !== '' && !lacksDatabase,
        }
      : { queues: taskQueues, hasQueue },
    delays: delaysOf(
      { preset, settings, environment, overrides, emulation, isPostgres },
      { named: queues, used: taskQueues, hasQueue },
    ),
  };
}

/** @throws INVALID_SETTINGS if either default could lose the keys of an existing program */
function defaultStoreOf({ redis, database, firestore }: Overrides, { STORE }: Settings): string {
  if (!redis) return STORE;
  if (!database && !firestore) return 'redis';
  throw invalid(
    `connect: with redis beside ${database ? 'database' : 'firestore'}, set store. store: 'two-tier' keeps the keys in the database, with Redis as a cache. store: 'redis' keeps them only in Redis, and does not read those in the database. A program that has already run with these options writes store: 'redis' to keep its keys`,
  );
}

interface ConfigSources {
  readonly preset: Preset;
  readonly settings: Settings;
  readonly environment: Environment;
  readonly overrides: Overrides;
  readonly emulation: ReturnType<typeof emulationOf>;
  readonly isPostgres: boolean;
}

/** `named` come from a variable or an option. `used` adds the default queue of local development. */
interface DelayQueues {
  readonly named: readonly string[];
  readonly used: readonly string[];
  readonly hasQueue: boolean;
}

/** Where delayed messages wait, and which service releases them. */
function delaysOf(sources: ConfigSources, { named, used, hasQueue }: DelayQueues) {
  const { preset, settings, environment, overrides, emulation, isPostgres } = sources;
  const { emulators, isEmulated, takesShortcuts } = emulation;
  const { GOOGLE_CLOUD_PROJECT: projectId, FINAL_TOPIC } = settings;
  const full = (topic: string) => fullTopicName(topic, projectId);
  const { release, releaseToken } = releaseOf(settings, overrides);
  const checksRelease = !preset.isDeployedRelease && !takesShortcuts && !environment.GAE_SERVICE;
  return {
    queues: used,
    /** The queues set by a variable or an option. */
    namedQueues: named,
    /** Whether it can create Cloud Tasks for its own messages. */
    hasQueue,
    /** Whether a delayed message waits in the database, for a timer or a tick. */
    needsNoTask: (preset.hasTimers || isPostgres) && !hasQueue,
    /** These get no new tasks, but their old tasks are still released. */
    drainingQueues: listOf(settings.DRAINING_QUEUES),
    finalTopic: FINAL_TOPIC && full(FINAL_TOPIC),
    targets: preset.allowsAnyTarget ? ('any' as const) : listOf(settings.TARGET_TOPICS).map(full),
    release,
    releaseToken,
    /**
     * Whether the release service leaves the check of tokens to the platform. Our App Engine app
     * is public, and shares its Terraform settings with the release function.
     */
    trustsPlatform:
      releaseToken === 'platform' &&
      ('url' in release || settings.DRAINING_RELEASE_URL !== '') &&
      !environment.GAE_SERVICE,
    /**
     * App Engine removes its own headers from outside requests, so there they prove that a task
     * is calling.
     */
    isOnAppEngine: preset.isDeployedRelease || Boolean(environment.GAE_SERVICE),
    /** Whether its release service is deployed elsewhere on Google Cloud. */
    checksRelease,
    /** Whether, in addition, this program's database was not set explicitly. */
    mayMissRelease:
      checksRelease && !isPostgres && !environment.FIRESTORE_DATABASE && !overrides.firestore,
    /** The URL of the public keys for task tokens, if they are not Google's. */
    certsUrl:
      (preset.isDeployedRelease || isEmulated) && emulators.tasks
        ? `http://${emulators.tasks}/oauth2/v3/certs`
        : undefined,
  };
}

/** An option with only `token` keeps the target of the variables. */
function releaseOf(settings: Settings, { release: given }: Overrides) {
  const { token, ...target } = given ?? {};
  const ofVariables = settings.RELEASE_URL
    ? { url: settings.RELEASE_URL, account: settings.RELEASE_ACCOUNT }
    : { service: settings.RELEASE_SERVICE || undefined };
  const isNamed = given && (!token || Object.values(target).some(Boolean));
  const release: ReleaseTarget = isNamed ? target : ofVariables;
  return { release, releaseToken: token ?? settings.RELEASE_TOKEN };
}

/**
 * No variable shows whether a Cloud Run service has instance-based billing, so only the option
 * `cpu` can.
 */
function platformOf(
  { K_SERVICE, K_REVISION, FUNCTION_TARGET, CLOUD_RUN_WORKER_POOL }: Environment,
  { cpu }: Overrides,
  assumesCpu: boolean,
) {
  const isThrottled =
    cpu === undefined ? Boolean(K_SERVICE || FUNCTION_TARGET) : cpu === 'requests';
  return {
    cpu,
    /** The Cloud Run service and revision, if the environment provides them. */
    deployment: [K_SERVICE || CLOUD_RUN_WORKER_POOL, K_REVISION]
      .filter(Boolean)
      .join(', revision '),
    isFunction: Boolean(FUNCTION_TARGET),
    /** The process has CPU only during requests, as far as is known. */
    isThrottled,
    /** Other platforms also freeze processes, but cannot be detected. */
    mayThrottle: isThrottled || (cpu === undefined && !assumesCpu),
    /** SIGKILL follows SIGTERM after 10 s. */
    killsSoon: Boolean(K_SERVICE || FUNCTION_TARGET || CLOUD_RUN_WORKER_POOL),
  };
}

/** The service name and revision on Cloud Run, Cloud Functions and App Engine; empty elsewhere. */
const serviceNameOf = (environment: Environment) => ({
  name:
    environment.K_SERVICE ||
    environment.CLOUD_RUN_WORKER_POOL ||
    environment.CLOUD_RUN_JOB ||
    environment.GAE_SERVICE ||
    '',
  revision:
    environment.K_REVISION || environment.CLOUD_RUN_REVISION || environment.GAE_VERSION || '',
});

const listOf = (text: string): readonly string[] => text.split(',').filter((item) => item !== '');
