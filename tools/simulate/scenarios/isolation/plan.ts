import type { TroubledPlan } from '../../engine/fault-plan.ts';
import type { DoublingBackOff } from '../../fakes/pubsub.ts';
import { minute } from '../basic/plan.ts';

export const subscriptionName = 'exports';
/** The default limit of Google's client on unacked messages. */
export const realFlowControl = 1_000;
/** Most runs use this smaller limit, so that a backlog beyond the limit is cheap to simulate. */
export const scaledFlowControl = 160;
export const defaultCallMs = 1_000;
export const timeoutMs = 20_000;
export const hour = 60 * minute;
export const leaseMs = minute;
/** The retry delay that a message with the behaviour `waits` asks for. */
export const delayMs = 10_000;
/** The default retry policy of the Terraform module `library`. */
export const terraformBackOff: DoublingBackOff = { minMs: 1_000, maxMs: 10 * minute };

/**
 * What the handler does with a message during the incident. Afterwards it handles every message at
 * once.
 *
 * - `healthy` ends at once. `waits` first asks for a retry delay.
 * - `slow` takes its `takesMs`. `fails` throws, and `failsOnce` only at its first attempt. `hangs` exceeds its timeout.
 * - `long` takes its `takesMs` even after the incident, and stops when its signal aborts.
 * - `failsThenHangs` throws at its first attempt, so that it is known to fail before it hangs.
 * - `crashes` kills its process. `interrupted` takes three seconds, after which its process is killed.
 */
export type Behaviour =
  | 'healthy'
  | 'waits'
  | 'slow'
  | 'long'
  | 'fails'
  | 'failsOnce'
  | 'hangs'
  | 'failsThenHangs'
  | 'crashes'
  | 'interrupted';

/** A message. Its id is its key. */
export interface Item {
  readonly id: string;
  readonly atMs: number;
  readonly behaviour: Behaviour;
  readonly stream?: string;
  readonly orderingKey?: string;
  /** How long a `slow` or `long` message takes; `defaultCallMs` by default. */
  readonly takesMs?: number;
  /** How many calls of an `interrupted` message end in a kill. */
  readonly kills?: number;
}

export interface Batch {
  readonly size: number;
  readonly waitMs: number;
}

export interface Setup {
  readonly aim:
    | 'backlog'
    | 'sharing'
    | 'retries'
    | 'crashes'
    | 'standby'
    | 'busy'
    | 'interruptions'
    | 'long runs';
  readonly delivery: 'pull' | 'push';
  readonly concurrency: number;
  /** The most unacked messages of a worker. A pull begins with a smaller window. */
  readonly flowControl: number;
  readonly transaction: boolean;
  /** How many transactions of handlers a worker's pool allows at once; by default any number. */
  readonly connections?: number | undefined;
  /** Replaces the scenario's short `timeoutMs`. With `default`, the workers set none. */
  readonly timeoutMs?: number | 'default' | undefined;
  /** Whether the workers set `retry`, with a short back-off. */
  readonly hasRetryOption: boolean;
  readonly onPoison: 'block' | 'retry' | 'divert';
  /** The limit of the subscription's dead-letter policy. */
  readonly maxDeliveryAttempts: number | undefined;
  /**
   * Without this setting, the back-off is random, and at most five seconds for the first six
   * deliveries.
   */
  readonly doublingBackOff?: DoublingBackOff | undefined;
  readonly batch?: Batch | undefined;
  /** The option that lets handlers run while the database is down. */
  readonly withoutDatabase?: 'open' | 'shadow' | undefined;
}

/** Only the database is down. Pub/Sub and Cloud Tasks work. */
export interface DatabaseOutage {
  readonly atMs: number;
  readonly forMs: number;
  /** How long a call waits for its error. */
  readonly failsAfterMs: number;
}

export interface Plan extends TroubledPlan {
  readonly setup: Setup;
  readonly items: readonly Item[];
  readonly outages: readonly DatabaseOutage[];
  /** The start times of additional workers, beyond those in `skewsMs`. */
  readonly joinsAtMs: readonly number[];
}

/** How many handler calls a worker can run at once. */
export const slotsOf = ({ concurrency, transaction, connections = concurrency }: Setup): number =>
  transaction ? Math.min(concurrency, connections) : concurrency;
