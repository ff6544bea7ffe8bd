import type { TroubledPlan } from '../../engine/fault-plan.ts';
import type { DoublingBackOff } from '../../fakes/pubsub.ts';
import { minute } from '../basic/plan.ts';

export const subscriptionName = 'exports';
/** The client's flow control, scaled down from 1,000 messages. */
export const flowControl = 160;
export const timeoutMs = 20_000;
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
 * - `slow` takes seconds. `fails` throws, and `failsOnce` only at its first attempt. `hangs` exceeds its timeout.
 * - `failsThenHangs` throws at its first attempt, so that it is known to fail before it hangs.
 * - `crashes` kills its process. `interrupted` takes three seconds, after which its process is killed.
 */
export type Behaviour =
  | 'healthy'
  | 'waits'
  | 'slow'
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
  /** How long a `slow` message takes; a second by default. */
  readonly takesMs?: number;
  /** How many calls of an `interrupted` message end in a kill. */
  readonly kills?: number;
}

export interface Batch {
  readonly size: number;
  readonly waitMs: number;
}

export interface Setup {
  readonly aim: 'backlog' | 'retries' | 'crashes' | 'standby' | 'busy' | 'interruptions';
  readonly delivery: 'pull' | 'push';
  readonly concurrency: number;
  readonly transaction: boolean;
  /** With the option `retry`, failed messages are stored. Otherwise Pub/Sub redelivers them. */
  readonly storesRetries: boolean;
  readonly onPoison: 'block' | 'retry' | 'divert';
  /** Of the subscription's dead-letter policy. */
  readonly maxDeliveryAttempts: number | undefined;
  /** Without it, the back-off is random, and at most five seconds for the first six deliveries. */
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
}
