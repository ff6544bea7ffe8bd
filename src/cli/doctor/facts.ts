import type { Attention } from '../../operator/reports/attention.ts';
import type { FunctionKind } from '../../operator/subscriptions/decide-function.ts';
import type { FieldSetting } from '../../shared/backends/google/admin.ts';
import type { SubscriptionUse } from '../../shared/backends/google/safe-resources.ts';
import type { DatabaseHealth } from '../../shared/backends/store/inspection.ts';
import type {
  FifoSubscriptionRules,
  SubscriptionFacts,
} from '../../shared/backends/transports/subscription.ts';
import type { OutOfOrder, Problem } from '../../shared/core/diagnosis.ts';
import type { QueueState } from '../../shared/core/ports.ts';
import type { Commands } from '../advice/printed-commands.ts';
import type { Scope } from './decide-scope.ts';

/** A service's response, or the reason why the call failed. */
export type Told<T> = { readonly value: T } | { readonly unchecked: string };

/** The project, database and emulators that doctor checks. */
export type DeploymentLocation = {
  readonly projectId: string;
  readonly database: string;
  readonly prefix: string;
  /** Address of each service that is an emulator. */
  readonly emulators: { readonly [Name in ServiceName]?: string };
  /** Folder of this package. */
  readonly folder: string;
  /** Set where Postgres takes the place of Firestore. */
  readonly postgres?: PostgresLocation;
};

/** Describes a Postgres database, without its password. */
export type PostgresLocation = {
  readonly schema: string;
  /** The advice of `firestoreHintOf`, for the end of a finding. */
  readonly hint: string;
  /** The database's URL, quoted for use in a shell command. */
  readonly target: string;
};

export type PostgresFacts =
  | { readonly health: DatabaseHealth }
  | { readonly unreachable: string }
  | { readonly lacksDriver: true };

export type ServiceName = 'pubsub' | 'firestore' | 'tasks';

/**
 * Whether a service can be reached. `silent`: nothing listens at an emulator's address. `slow`: the
 * port is open, but the call timed out. `stranger`: no valid credentials. `disabled`: the API is
 * off in this project. `missing`: there is no such database. `elsewhere`: the service was not
 * called, because it is real while other services are emulators.
 */
export type Reach =
  'answers' | 'silent' | 'slow' | 'stranger' | 'disabled' | 'missing' | 'elsewhere';

export type WrongSetting = { readonly name: string; readonly why: string };

/**
 * A Google client package, with the version that the user's program has installed and the range
 * that the toolkit supports.
 */
export type Client = { readonly name: string; readonly installed: string; readonly range: string };

export type Topic = {
  readonly name: string;
  /** Why the topic is needed, as a clause that ends a sentence. */
  readonly need: string;
  /** Whether the topic receives dead letters, and so needs a subscription that retains them. */
  readonly isForLetters: boolean;
  /** The short names of the topic's subscriptions; `undefined` if the topic does not exist. */
  readonly subscriptions: Told<readonly string[] | undefined>;
};

export type FoundSubscription = {
  readonly topic: string;
  /** The topic of the subscription's dead-letter policy; empty if there is no policy. */
  readonly deadLetterTopic: string;
  readonly facts: SubscriptionFacts;
  /** Whether Pub/Sub deletes the subscription when it is idle. */
  readonly expires?: boolean;
  /** Absent for a pull subscription. `account` is empty if pushes carry no token. */
  readonly push?: {
    readonly endpoint: string;
    readonly account: string;
    readonly audience: string;
    readonly dropsAttributes: boolean;
    readonly isUnwrapped?: boolean;
  };
};

/** The consumer settings against which a subscription is checked. */
export type Consuming = {
  readonly kind?: FunctionKind | undefined;
  readonly leaseMs: number;
  readonly ttlSeconds: number;
  /** The rules for ordered consumption; `undefined` unless the consumer is known to keep order. */
  readonly fifo: FifoSubscriptionRules | undefined;
};

export type Subscription = {
  readonly name: string;
  /** The subscription as Pub/Sub describes it. `value` is `undefined` if it does not exist. */
  readonly found: Told<FoundSubscription | undefined>;
  /**
   * The topic that a `connect` service has recorded for this subscription. Such a service checks
   * the subscription against its own options, which doctor does not know.
   */
  readonly registeredTopic?: string | undefined;
  /** The settings of the function that receives the pushes. Overrides `Facts.consuming`. */
  readonly consuming?: Consuming;
  /** What a missing subscription is for, unless a library's subscriber. */
  readonly use?: SubscriptionUse;
};

export type Index = {
  readonly collection: string;
  readonly fields: readonly string[];
  readonly isThere: Told<boolean>;
};

/**
 * The TTL policies and single-field indexes that the toolkit ships, and those that the database
 * has.
 */
export type Fields = {
  readonly wanted: readonly FieldSetting[];
  readonly found: Told<readonly FieldSetting[]>;
};

/** A Cloud Tasks queue whose tasks wake a function when one of its stored retries is due. */
export type RetryQueue = { readonly name: string; readonly state: Told<QueueState> };

export type Facts = {
  readonly place: DeploymentLocation;
  readonly settings: readonly WrongSetting[];
  readonly clients: readonly Client[];
  /**
   * Whether each service can be reached. Cloud Tasks is called only if the settings name a queue.
   */
  readonly services: {
    readonly pubsub: Told<Reach>;
    readonly firestore?: Told<Reach>;
    readonly tasks?: Told<Reach>;
  };
  /**
   * The state of the Postgres database. If set, `services.firestore`, `indexes` and `fields` do not
   * apply.
   */
  readonly postgres?: PostgresFacts;
  readonly topics: readonly Topic[];
  readonly subscriptions: readonly Subscription[];
  /** The consumer that the shell's variables describe. */
  readonly consuming: Consuming;
  readonly indexes: readonly Index[];
  /** The TTL policies and single-field indexes; absent if Firestore was not reached. */
  readonly fields?: Fields;
  readonly attention: Told<Attention>;
  readonly without: Scope['without'];
  /** The queues that drop a task after `maxAttempts` attempts. */
  readonly attemptLimits?: readonly { readonly queue: string; readonly maxAttempts: number }[];
  /** The queues that never drop a task. */
  readonly unlimitedQueues?: readonly string[];
  readonly heldWork?: readonly (Finding & { readonly heldTopics: readonly string[] })[];
  readonly retryQueues?: readonly RetryQueue[];
  readonly usesRedis: boolean;
};

/**
 * A problem that doctor reports. A finding about stuck messages also names their stream or key, and
 * has their diagnosis.
 */
export type Finding = Partial<Problem> & {
  /** Set for dead letters whose retry would change the message order. */
  readonly outOfOrder?: OutOfOrder;
  readonly level: 'error' | 'warning';
  readonly what: string;
  readonly why: string;
  /** The shell command that fixes the problem or, if there is no fix, shows the problem. */
  readonly command: string;
  readonly otherCommands?: Commands['otherCommands'];
  /** Lines with the last error and the advice. */
  readonly details?: readonly string[];
  /**
   * The diagnosed problems that this finding summarises. The finding's own stream, key and
   * diagnosis are those of the first problem.
   */
  readonly problems?: readonly Problem[];
  readonly retries?: { readonly cause: string; readonly count: number };
  readonly blockedStreams?: {
    readonly cause: string;
    readonly reason: string;
    readonly count: number;
  };
  readonly deadLetters?: {
    readonly reason: string;
    readonly count: number;
    readonly isMore: boolean;
  };
};

/**
 * A check that could not be made, and must not count as passed. `command` helps to check by hand.
 */
export type Unchecked = {
  readonly what: string;
  readonly why: string;
  readonly details?: readonly string[];
  readonly command?: string;
};

/** A check that passed. */
export type Checked = { readonly what: string; readonly found: string };

/** The outcome of one or more checks. */
export type CheckResult = {
  readonly findings?: readonly Finding[];
  readonly notChecked?: readonly Unchecked[];
  readonly checked?: readonly Checked[];
  /** Warnings that do not change the exit code. */
  readonly notes?: readonly Finding[];
};
