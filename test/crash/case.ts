// The types shared by the crash test's controlling process (the driver), its worker processes and
// its result checker. A test case is plain data, so that it can be sent to the workers.

/**
 * The toolkit's default lease for handling a key or a stream, and for publishing a delayed message.
 */
export const leaseMs = 60_000;

/** With `redis` and `two-tier`, everything except the dedup records is in Firestore. */
export type StoreName = 'firestore' | 'redis' | 'two-tier' | 'postgres';

/**
 * The body of a test message, which tells every handler what to do. All times refer to the test's
 * manual clock.
 */
export type Body = {
  /**
   * Identifies the message, and is also its deduplication key. The toolkit derives other keys for
   * the occurrences of a recurring message, and for messages that a handler sends.
   */
  readonly id: string;
  readonly stream?: string;
  /** The sequence number, if the publisher assigns it instead of the toolkit. */
  readonly sequence?: number;
  readonly delayMs?: number;
  /** The message recurs, and must run `occurrences` times. */
  readonly everyMs?: number;
  /** If set, the body is too large for a Cloud Tasks task or a Firestore document. */
  readonly isLarge?: true;
  /** How long each call of a handler takes. */
  readonly workMs?: number;
  /**
   * How the first handler calls for this message fail, one entry for each call in each
   * subscription. A call fails after its transactional writes.
   */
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
  /** A limit that is meant to be reached, with no back-off. */
  readonly attempts?: number;
  /**
   * The handler runs at the isolation level SERIALIZABLE. It also reads and rewrites a shared
   * total, which a weaker level would corrupt.
   */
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
 * One call that the application makes to the toolkit, such as a publish. A transaction is attempted
 * once, and writes a marker row that shows whether it has committed. Any other call is repeated
 * until it succeeds, if necessary by the worker that replaces a crashed one.
 */
export type Operation = {
  readonly id: string;
  readonly kind: (typeof publishes)[number] | Command;
  readonly topic: string;
  /** The messages to publish, or the message that a command changes. */
  readonly bodies: readonly Body[];
  /** The operation waits until the test has started the phase (wave) with this number. */
  readonly wave?: number;
  /** The pause before the operation. */
  readonly waitMs?: number;
  /** How long a transaction stays open after it has published. */
  readonly holdMs?: number;
  readonly rollsBack?: boolean;
  /**
   * Publishes each message with a separate call, so that transactions lock their streams in any
   * order.
   */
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
  /** If set, a message may take effect twice only after a fault at a step whose name matches. */
  readonly repeatsAt?: RegExp;
  /**
   * Marks a high-load scenario, in which keys are recorded inside the handler's transaction. The
   * test fails unless its faults interrupt such transactions.
   */
  readonly isBusy?: true;
};

/**
 * The name of the fault injection point just before COMMIT, in a handler that the test has paused
 * while its key is recorded only in its open transaction.
 */
export const heldStep = 'end of a held unit';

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
  /**
   * The name of the point (step) at which to inject the fault, such as `after UPDATE dedup`.
   * Without a name, every step matches.
   */
  readonly step?: string;
  /** The fault happens at the nth matching step, counted from 1. */
  readonly count: number;
};

/** A mistake that the test application makes on purpose, to prove that the checker detects it. */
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

/** A test case with its own project and schema, so that no other test case can finish its work. */
export type Deployment = Case & {
  /** The name of the project and of the Postgres schema. */
  readonly id: string;
  readonly journalPath: string;
  /** The URL of Postgres or Redis. */
  readonly url: string;
};

export const titleOf = ({ scenario, store, fault }: Case): string =>
  `${scenario.name} on ${store}, ${fault ? `${fault.kind}: ${fault.step} #${fault.count}` : 'no fault'}`;
