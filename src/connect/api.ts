import type { Firestore, Transaction as FirestoreTransaction } from '@google-cloud/firestore';
import type { PubSub } from '@google-cloud/pubsub';
import type { Emulator } from '../emulator/server.ts';
import type { BatchContext, BatchTransactionContext } from '../runtime/batches.ts';
import type { Health } from '../runtime/health.ts';
import type { HttpHandler } from '../runtime/http.ts';
import type { Delivered, Outgoing, Parsed, Published } from '../runtime/message.ts';
import type { SentMessage } from '../runtime/send.ts';
import type { StandardSchema } from '../runtime/standard-schema.ts';
import type { Tick } from '../runtime/tick.ts';
import type { BatchOptions } from '../shared/batch/options.ts';
import type { Context } from '../shared/core/delivery.ts';
import type { Options } from '../shared/core/options.ts';
import type { Log, Meter, RecordStore, Recurrence } from '../shared/core/ports.ts';
import type { StoredDeadLetter } from '../shared/dead-letters/commands.ts';
import type { DeadLetterFilter } from '../shared/dead-letters/filter.ts';
import type { DedupRecord } from '../shared/dedup/decide.ts';
import type { InboxContext } from '../shared/dedup/inbox.ts';
import type { dedupOptions } from '../shared/dedup/options.ts';
import type { Delayed } from '../shared/delay/client.ts';
import type { DelayState } from '../shared/delay/ledger.ts';
import type { ReleaseTarget } from '../shared/delay/tasks.ts';
import type { CommandOutcome, Forced, StreamStatus } from '../shared/fifo/commands.ts';
import type { FifoParts, fifoOptions } from '../shared/fifo/options.ts';
import type { RedisClient } from '../shared/redis/client.ts';
import type { RetryNowResult } from '../shared/retries/decide-now.ts';
import type { Database } from '../shared/store/database.ts';
import type { pullOptions } from '../shared/transports/pull.ts';
import type { AdoptionOptions } from './adoption.ts';
import type { RetryOptions } from './retry-option.ts';
import type { PublishWithin, TopicOptions, TopicPublish } from './topic-api.ts';

/** Every option has a default: a variable of the environment, as the deployables have it, or a client that `connect` makes. */
export type ConnectOptions<Transaction = FirestoreTransaction> = {
  /** Else `GOOGLE_CLOUD_PROJECT`, or the project that Google's clients find. */
  readonly projectId?: string | undefined;
  /** `true`: an emulator in this process, which ends with the connection. Or one that runs, as `startEmulator` gives it. */
  readonly emulator?: boolean | Emulator | undefined;
  /** Clients of your own, which you close. */
  readonly pubsub?: PubSub | undefined;
  readonly firestore?: Firestore | undefined;
  /** `postgres(pool)` of `pubsub-toolkit/postgres`, in place of Firestore (`docs/postgres.md`). */
  readonly database?: Database<Transaction> | undefined;
  /** A connected client of the package `redis`, or what `ioredisClient` makes; dedup keys are kept there then. */
  readonly redis?: RedisClient | undefined;
  /** Where dedup keys are kept: the database (default), `redis`, `two-tier` (Redis in front, the database decides), or a store of your own. */
  readonly store?: 'firestore' | 'postgres' | 'redis' | 'two-tier' | RecordStore<DedupRecord> | undefined;
  readonly log?: Log | undefined;
  readonly meter?: Meter | undefined;
  /** `false`: no spans and no trace attributes, even if an OpenTelemetry SDK is registered (`docs/tracing.md`). */
  readonly trace?: boolean | undefined;
  /** A topic that gets a copy of each dead letter. With the keys in Redis alone it is their only place: without it they stay on their subscription. */
  readonly deadLetterTopic?: string | undefined;
  /** How long a dead letter stays in the store if nobody retries or discards it: 1 to 3650 days, 90 by default. */
  readonly deadLetterRetentionDays?: number | undefined;
  /**
   * Stores the message and stack of a handler's error with its failure, for the console and the commands. They may quote a payload, so by default only
   * class, codes and place are stored, unless `ERROR_DETAILS` is `on`.
   */
  readonly errorDetails?: boolean | undefined;
  /** Full names of the queues of Cloud Tasks that hold delayed messages. */
  readonly queues?: readonly string[] | undefined;
  /** Whom the tasks call: an App Engine service (default), or a URL where `release` is mounted, in the name of a service account. */
  readonly release?: ReleaseTarget | undefined;
  /** Creates missing topics, subscriptions and queues, and migrates the Postgres schema. On an emulator it is the default. */
  readonly create?: boolean | undefined;
  /** `false`: no background work. What transactions and dead publishers left is published by other processes, or by `flush`. */
  readonly relay?: boolean | undefined;
  /**
   * Whether the process has CPU between requests. `requests` runs no timers. `always` is for Cloud Run with instance-based billing, GKE and machines:
   * `subscribe` does not warn, and a transaction does not wait for its messages to be published (`docs/serverless.md`).
   */
  readonly cpu?: 'always' | 'requests' | undefined;
  /** `compact`: messages of streams take half the writes, where you use a key in one stream only (`docs/in-order.md`). */
  readonly numbering?: 'outbox' | 'compact' | undefined;
};

/** How a subscription is handled; every option has a default. */
export type SubscribeOptions<Value = Parsed> = AdoptionOptions & {
  /** The topic that the subscription must be of; made by the name of the subscription where none is given. */
  readonly topic?: string | undefined;
  /** Validates each body, and makes `message.value` of it. A message that does not fit becomes a dead letter. */
  readonly schema?: StandardSchema<unknown, Value> | undefined;
  /** The handler's writes and the record that its message is done commit together: context has `transaction` and `send`. */
  readonly transaction?: boolean | undefined;
  /** Under whose name keys and positions are kept; by default the name of the subscription. */
  readonly consumer?: string | undefined;
  /** How many messages are handled at once. The process takes about twice as many, and leaves the rest to other workers. With `batch`: how many batches. */
  readonly concurrency?: number | undefined;
  /** Back-off and attempt limit, with and without a stream. Without it the subscription's policies apply (`docs/retries.md`). */
  readonly retry?: RetryOptions | undefined;
  /** Overrides `errorDetails` of `connect`. */
  readonly errorDetails?: boolean | undefined;
  readonly dedup?: Partial<Options<typeof dedupOptions>> | undefined;
  readonly fifo?: (Partial<Options<typeof fifoOptions>> & Partial<Pick<FifoParts, 'onPoison' | 'onNewEpoch' | 'startAt'>>) | undefined;
  readonly pull?: Partial<Options<typeof pullOptions>> | undefined;
};

/** How a push subscription is handled: the options of `subscribe`, without `pull`. */
export type ReceiveOptions<Value = Parsed> = Omit<SubscribeOptions<Value>, 'pull'> & PushOptions;

type PushOptions = {
  /**
   * The OIDC token that each push must have; by default that of `PUSH_AUDIENCE` and `PUSH_ACCOUNT`. `platform` states that the platform lets only
   * authenticated callers through. Outside an emulator one of the three is required.
   */
  readonly token?: { readonly audience: string; readonly account: string } | 'platform' | undefined;
  /** The URL at which the receiver is mounted, for wake-ups and to create the subscription. By default the subscription's push endpoint. */
  readonly endpoint?: string | undefined;
  /** How long closing waits for running handlers: 30 s by default, and 5 s in `ptk.close()`. */
  readonly closeTimeoutMs?: number | undefined;
};

/** `batch` changes the type of the handler, so it is no member of `SubscribeOptions`. */
export type AnySubscribeOptions = SubscribeOptions & PushOptions & { readonly batch?: BatchOptions | undefined };

/** A subscription that is being handled. */
export type Subscribed = {
  /** Starts no handler in this process until `resume`, and leaves the messages to other workers. Handlers that are running go on. */
  pause(): void;
  resume(): void;
  /** Takes no more messages, and waits for those that are being handled. */
  close(): Promise<void>;
};

/** A push subscription that is being handled. While it is paused or closed, it nacks each push. */
export type Receiver = Subscribed & {
  /** For `node:http` and Express: `app.post('/pubsub', receiver.listener)`. */
  readonly listener: HttpHandler;
  /** For a web `Request`: `app.post('/pubsub', (c) => receiver.fetch(c.req.raw))`. */
  readonly fetch: (request: Request) => Promise<Response>;
  /**
   * For a function that is called with a CloudEvent, whose platform has verified the caller. The function must be deployed with retries.
   * @throws SERVICE_UNAVAILABLE if the message must be redelivered; MALFORMED_MESSAGE for an event that is not of Pub/Sub
   */
  readonly event: (event: object, context?: unknown) => Promise<void>;
};

/** What a handler of `subscribe` is given beside the message. */
export type HandlerContext = Context & { readonly attempt: number; readonly idempotencyKey: string };

/** A handler whose writes commit with the record that its message is done. */
export type TransactionHandler<Transaction = FirestoreTransaction, Value = Parsed> = (
  message: Delivered<Value>,
  context: Omit<InboxContext<Transaction>, 'send'> &
    HandlerContext & {
      /** `publish` in this transaction, under a key that is the same in every run: the incoming message's, and the number of earlier calls. */
      send(message: SentMessage): Promise<Published>;
    },
) => unknown;

/** The forms of `subscribe`. `Default` is the type of `message.value` without a schema, and `Preset` names the options that a typed topic sets. */
export type Subscribe<Transaction = FirestoreTransaction, Default = Parsed, Preset extends keyof SubscribeOptions = never> = Handling<
  Transaction,
  Default,
  Preset,
  unknown,
  Subscribed
>;

/** The forms of `receive`, which are those of `subscribe`. */
export type Receive<Transaction = FirestoreTransaction, Default = Parsed, Preset extends keyof SubscribeOptions = never> = Handling<
  Transaction,
  Default,
  Preset | 'pull',
  PushOptions,
  Receiver
>;

type Handling<Transaction, Default, Preset extends keyof SubscribeOptions, More, Result> = {
  <Value = Default>(
    subscription: string,
    handle: (message: Delivered<NoInfer<Value>>, context: HandlerContext) => unknown,
    options?: Omit<SubscribeOptions<Value>, Preset> & More & { readonly transaction?: false | undefined; readonly batch?: undefined },
  ): Promise<Result>;
  <Value = Default>(
    subscription: string,
    handle: TransactionHandler<Transaction, NoInfer<Value>>,
    options: Omit<SubscribeOptions<Value>, Preset> & More & { readonly transaction: true; readonly batch?: undefined },
  ): Promise<Result>;
  /** Handles up to `batch.size` messages in one call (`docs/batches.md`). */
  <Value = Default>(
    subscription: string,
    handle: (messages: Delivered<NoInfer<Value>>[], context: BatchContext) => unknown,
    options: Omit<SubscribeOptions<Value>, Preset> & More & { readonly transaction?: false | undefined; readonly batch: BatchOptions },
  ): Promise<Result>;
  <Value = Default>(
    subscription: string,
    handle: (messages: Delivered<NoInfer<Value>>[], context: BatchTransactionContext<Transaction>) => unknown,
    options: Omit<SubscribeOptions<Value>, Preset> & More & { readonly transaction: true; readonly batch: BatchOptions },
  ): Promise<Result>;
  /** For options whose `transaction` is known only at run time. */
  <Value = Default>(
    subscription: string,
    handle: (message: Delivered<NoInfer<Value>>, context: HandlerContext) => unknown,
    options: Omit<SubscribeOptions<Value>, Preset> & More & { readonly batch?: undefined },
  ): Promise<Result>;
};

/** What `topic` returns: `publish` takes the schema's input, and handlers get its output. */
export type Topic<Input = Parsed, Output = Input, Transaction = FirestoreTransaction> = {
  readonly name: string;
  readonly publish: TopicPublish<Input, Transaction>;
  readonly subscribe: Subscribe<Transaction, Output, 'topic' | 'schema'>;
  readonly receive: Receive<Transaction, Output, 'topic' | 'schema'>;
};

type When = Date | string | number | { readonly delayMs: number } | { readonly deliverAt: Date | string | number };
type DelayedOne = Delayed & { readonly dueAt: Date };
type NamedStream = StreamStatus & { readonly subscription: string };

/** What `connect` returns. `Transaction` is the database's own transaction. */
export type Toolkit<Transaction = FirestoreTransaction> = {
  readonly projectId: string;
  /** The clients in use. With `database`, reading `firestore` throws. */
  readonly pubsub: PubSub;
  readonly firestore: Firestore;
  /**
   * Resolves once the messages are in their topic, or in the database, from where they go there whatever becomes of this process. After an error publish
   * again, with the same keys.
   *
   * With a `transaction` they are published exactly if it commits. Each message then needs a key. A transaction takes any number of calls, before or
   * after its own reads and writes; sequence numbers follow the order of the calls.
   *
   * @throws MALFORMED_MESSAGE, MESSAGE_TOO_LARGE, KEY_CONFLICT; REFUSED for a message that breaks the topic's schema; NOT_FOUND for a topic or queue that is not there; SERVICE_UNAVAILABLE, STORE_UNAVAILABLE
   */
  publish(topic: string, message: Outgoing, how?: PublishWithin<Transaction>): Promise<Published>;
  publish(topic: string, messages: readonly Outgoing[], how?: PublishWithin<Transaction>): Promise<Published[]>;
  /**
   * Handles each message once, and those of a stream in order, until it is closed.
   * @throws NOT_FOUND for a subscription that is not there; INVALID_SETTINGS for one that does not fit
   */
  subscribe: Subscribe<Transaction>;
  /**
   * `subscribe` for a push subscription, and for a process that has CPU only during requests (`docs/serverless.md`).
   * @throws INVALID_SETTINGS if nothing says who may push, and for a subscription that does not fit
   */
  receive: Receive<Transaction>;
  /**
   * Runs a transaction of the database, and resolves once the messages that it published are in their topics, or have their tasks if they are delayed.
   * After a conflict `work` runs again.
   * @throws the error of `work` or of the database; SERVICE_UNAVAILABLE or REFUSED with `committed: true` and `result` if only the publishing failed
   */
  transaction<T>(work: (transaction: Transaction) => T | Promise<T>): Promise<T>;
  /**
   * One pass of all background work: the outbox, missing tasks, and the due retries and parked messages of this connection's subscriptions. It begins
   * new work for 30 s. Any number of processes may tick at once.
   * @throws STORE_UNAVAILABLE, SERVICE_UNAVAILABLE
   */
  tick(): Promise<Tick>;
  /** Answers a schedule with a `tick`: `app.post('/work', ptk.work)`. It accepts the callers that the release or any receiver accepts. */
  readonly work: HttpHandler;
  /**
   * A topic whose messages are JSON values of one type (`docs/types.md`).
   * @throws INVALID_SETTINGS
   */
  topic<Input = Parsed, Output = Input>(name: string, options?: TopicOptions<Input, Output>): Topic<Input, Output, Transaction>;
  readonly delays: {
    /** `cancelled`: it is never published, and never was. `tooLate`: it was published, or is about to be. */
    cancel(id: string): Promise<'cancelled' | 'tooLate'>;
    /** Moves what is delayed to another instant, or a time from now. */
    reschedule(id: string, when: When): Promise<'rescheduled' | 'tooLate' | 'cancelled' | 'unknown'>;
    get(id: string): Promise<DelayedOne | undefined>;
    /** Those that wait, the earliest first; or those in another state. */
    list(state?: DelayState): AsyncIterable<DelayedOne>;
    /** Publishes a message again and again, until it is cancelled by its id. */
    schedule(
      topic: string,
      message: Outgoing,
      when: { readonly cron: string; readonly timeZone?: string } | Extract<Recurrence, { everyMs: number }>,
    ): Promise<DelayedOne>;
  };
  /**
   * Runs the next attempt of a retrying message without a stream now; it does not wait for it. For a stream use `streams.resume`, and for a dead letter
   * `deadLetters.retry`. With `attempts`, it is refused if the message has had another number of attempts.
   * @throws STORE_UNAVAILABLE, and then the call may be repeated
   */
  retryNow(subscription: string, key: string, how?: { readonly attempts?: number | undefined }): Promise<RetryNowResult>;
  /** What operators do to streams; each call but `blocked` names the subscription first. */
  readonly streams: {
    /** Those that stand still, of every subscription of this connection. */
    blocked(): Promise<NamedStream[]>;
    status(subscription: string, stream: string): Promise<NamedStream>;
    /** Skips the next sequence number; its message becomes a dead letter. With Redis alone that needs a dead-letter topic. */
    skip(subscription: string, stream: string, sequence: number, how?: Forced): Promise<CommandOutcome>;
    /** Lets a stream go on with the number at which it stopped. */
    resume(subscription: string, stream: string, how?: Forced): Promise<CommandOutcome>;
    reset(
      subscription: string,
      stream: string,
      position: { readonly epoch?: number; readonly to?: number } & Forced,
    ): Promise<CommandOutcome>;
    /** Has the numbers from one on handled again, as a seek of the subscription after this brings them. */
    replay(subscription: string, stream: string, from: number, how?: Forced): Promise<CommandOutcome>;
  };
  /**
   * The messages that could not be handled, of every consumer on this database.
   * @throws INVALID_SETTINGS for an invalid filter, or with the keys in Redis alone; STORE_UNAVAILABLE, and then the call may be repeated
   */
  readonly deadLetters: {
    /** In no particular order; read page by page. */
    list(filter?: DeadLetterFilter): AsyncIterable<StoredDeadLetter<Delivered>>;
    count(filter?: DeadLetterFilter): Promise<number>;
    /**
     * Has each message run once more, for its consumer alone, by any process that is subscribed. If it fails, it is a dead letter again.
     * @returns how many retries were requested; it does not wait for them
     */
    retry(idOrFilter: string | DeadLetterFilter): Promise<number>;
    /** Deletes dead letters for good; `{}` selects all. @returns how many */
    discard(idOrFilter: string | DeadLetterFilter): Promise<number>;
  };
  /** Answers the tasks that release delayed messages: `app.post('/tasks/release', ptk.release)`, or `ptk.release.fetch(request)`. */
  release: HttpHandler;
  /**
   * Resolves once what this connection has committed is in its topic, or has its task if it is delayed. Call it after a transaction where the process
   * may lose its CPU, as on Cloud Run after a response. It also works with `relay: false`.
   * @throws SERVICE_UNAVAILABLE, STORE_UNAVAILABLE, also after 45 s without progress: the messages stay stored, for a relay; REFUSED for a message that it finds its topic refuses
   */
  flush(): Promise<void>;
  /** Whether each subscription of this connection is receiving. It calls no service and never rejects, so a liveness probe may use it. */
  health(): Promise<Health>;
  /**
   * For tests on the toolkit's emulator: resolves once everything that is due has been handled by the connections of this process, including what their
   * handlers publish. It does not wait for messages that are not due, paused subscriptions, blocked streams, or subscriptions that this process does not pull.
   * @throws INVALID_SETTINGS on Google Cloud and on Google's emulators; SERVICE_UNAVAILABLE after `timeoutMs` (60 s by default), with what is still busy
   */
  settled(options?: { readonly timeoutMs?: number | undefined }): Promise<void>;
  /** Ends the subscriptions, flushes (it gives up after 8 s without progress), and closes the clients that it made. What an embedded emulator holds is gone. */
  close(): Promise<void>;
};

export type { FirestoreTransaction };
