// What the driver, the workers and the checker share. A case is plain data, and is sent to workers.

/** The toolkit's default lease for keys, streams and releases. */
export const leaseMs = 60_000;

/** With `redis` and `two-tier`, everything except the dedup records is in Firestore. */
export type StoreName = 'firestore' | 'redis' | 'two-tier' | 'postgres';

/** The body of a message, which tells every handler what to do. All times are manual time. */
export type Body = {
  /** The key, except for occurrences and for messages that a handler sends. */
  readonly id: string;
  readonly stream?: string;
  /** For a publisher that assigns its own sequence numbers. */
  readonly sequence?: number;
  readonly delayMs?: number;
  /** The message recurs, and must run `occurrences` times. */
  readonly everyMs?: number;
  /** The body does not fit into a task or a document. */
  readonly isLarge?: true;
  /** How long each call of a handler takes. */
  readonly workMs?: number;
  /** How the first calls in each subscription fail, after their transactional writes. */
  readonly failures?: readonly ('error' | 'statement' | 'retry')[];
  /**
   * `poison`: handlers return a dead letter. `retried`: they do so until an operator retries the
   * dead letter. `skipped`: they throw, and an operator skips the message.
   */
  readonly fate?: 'poison' | 'retried' | 'skipped';
};

/** The attributes that a publisher without the toolkit sets. */
export const attributesOf = ({ id, stream, sequence }: Body): Record<string, string> => ({
  'ptk-key': id,
  ...(stream && { 'ptk-stream': stream, 'ptk-seq': `${sequence}`, 'ptk-epoch': '1' }),
});

export const occurrences = 3;

/** One subscription, which every worker pulls. */
export type Subscription = {
  readonly name: string;
  readonly topic: string;
  readonly transaction?: true;
  readonly retry?: true;
  readonly batch?: true;
  readonly commitEvery?: number;
  readonly maxAttempts?: number;
  /** The handler also reads and rewrites a shared total, which only this level keeps correct. */
  readonly serializable?: true;
  /** The handler sends a message to `sentTopic`, in a stream if its own message has a stream. */
  readonly sends?: true;
};

export const sentTopic = 'sent';
export const sentIdOf = (sender: Subscription, id: string): string => `${sender.name}>${id}`;

const transactions = ['own transaction', 'ptk.transaction'] as const;
const publishes = [...transactions, 'publish', 'publish without toolkit', 'schedule'] as const;
type Command = 'cancel' | 'reschedule' | 'retry dead letters' | 'skip';

/**
 * One call by the application. A transaction gets one attempt, and writes a marker that shows
 * whether it has committed. Any other call is repeated until it succeeds, also by the next worker.
 */
export type Operation = {
  readonly id: string;
  readonly kind: (typeof publishes)[number] | Command;
  readonly topic: string;
  /** The messages to publish, or the message that a command changes. */
  readonly bodies: readonly Body[];
  /** The operation waits until the driver has started this wave. */
  readonly wave?: number;
  /** The pause before the operation. */
  readonly waitMs?: number;
  /** How long a transaction stays open after it has published. */
  readonly holdMs?: number;
  readonly rollsBack?: boolean;
  /** One call for each message, so that transactions lock streams in any order. */
  readonly isSplit?: boolean;
};

export const isTransaction = ({ kind }: Operation) => transactions.some((name) => name === kind);
export const isPublish = ({ kind }: Operation) => publishes.some((name) => name === kind);

export type Scenario = {
  readonly name: string;
  readonly stores: readonly StoreName[];
  readonly subscriptions: readonly Subscription[];
  /** Publishers run concurrently, and each runs its operations in order. */
  readonly publishers: readonly (readonly Operation[])[];
  readonly numbering?: 'compact';
  readonly listen?: false;
  /** If set, only a fault at one of these steps may repeat an effect. */
  readonly repeatsAt?: RegExp;
  /** The run fails unless its faults cut deferred runs short. */
  readonly isBusy?: true;
};

/** The end of a handler that the driver has held under a deferred claim. Its COMMIT follows. */
export const heldStep = 'end of a held deferred run';

/**
 * Faults of one Postgres connection. `before`: the statement never arrives. `after`: the statement
 * is applied, and its response is lost. A silent connection drops packets without closing.
 */
export const cuts = ['cut before', 'cut after', 'silent before', 'silent after'] as const;
export type Cut = (typeof cuts)[number];
export const isCut = (kind: string): kind is Cut => cuts.some((cut) => cut === kind);

export type Fault = {
  /** In a `partition` the worker runs and its requests time out, but those requests arrive later. */
  readonly kind:
    | 'kill'
    | 'kill and flush Redis'
    | 'freeze'
    | 'partition'
    | 'server kill'
    | 'failover'
    | Cut;
  /** The name of a step, such as `after UPDATE dedup`. Without a name, every step counts. */
  readonly step?: string;
  /** At which of these steps the fault happens, counted from 1. */
  readonly count: number;
};

/** A mistake of the application, which a negative control makes on purpose. */
export type Mistake =
  | 'an effect outside the transaction'
  | 'an effect after the ack'
  | 'a publish after the commit'
  | 'a publish outside the transaction'
  | 'a relay that misses late commits'
  | 'a new key for each attempt'
  | 'no stream'
  | 'no delay';

export type Case = {
  readonly scenario: Scenario;
  readonly store: StoreName;
  readonly fault?: Fault;
  readonly mistake?: Mistake;
  /** Delays each delivery or each ack in real time, as a slow machine does. */
  readonly latency?: { readonly method: 'StreamingPull' | 'Acknowledge'; readonly ms: number };
};

/** A case with resources of its own, so that no other case can finish its work. */
export type Deployment = Case & {
  /** The name of the project and of the Postgres schema. */
  readonly id: string;
  readonly journalPath: string;
  /** The URL of Postgres or Redis. */
  readonly url: string;
};

export const titleOf = ({ scenario, store, fault }: Case): string =>
  `${scenario.name} on ${store}, ${fault ? `${fault.kind}: ${fault.step} #${fault.count}` : 'no fault'}`;
