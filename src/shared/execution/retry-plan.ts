import type { RetryPolicy } from '../core/retry-policy.ts';

/** Returns the back-off in milliseconds after the given number of failed attempts. */
export type BackOff = (attempts: number) => number;

/**
 * How often a consumer's messages are retried, when, and where they wait. The plan is resolved once,
 * from the options, the subscription and the preset. An attempt limit of 0 means no limit.
 */
export type RetryPlan = {
  /** Set without the option `retry`: the subscription's policies and retention end the retries. */
  readonly followsSubscription?: boolean;
  /**
   * The option `retry`, or a default. Without it, Pub/Sub decides when the next attempt runs. It
   * applies to streams only if it has an attempt limit.
   */
  readonly backOff?: RetryPolicy | undefined;
  /** The limit of the subscription's dead-letter policy, if the plan follows that policy. */
  readonly deliveryAttempts?: number | undefined;
  /** Applies the subscription's policies to a stored retry, which Pub/Sub no longer holds. */
  readonly storedBackOff?: RetryPolicy | undefined;
  /** `DEDUP_MAX_ATTEMPTS`. */
  readonly keyAttempts: number;
  /** `FIFO_MAX_ATTEMPTS`. */
  readonly streamAttempts: number;
  /** The least time between the attempts of a stream's message, unless `backOff` applies. */
  readonly streamBackOffMs?: BackOff | undefined;
  /**
   * Which messages wait in the database instead of Pub/Sub.
   *
   * - `delays`: messages with a retry delay, and the messages behind them in an ordering key.
   * - `all`: also every failed message and every duplicate of a running message, because a nack
   *   slows down a whole push subscription.
   * - `nothing`: no timer or task would run a stored message.
   */
  readonly stores: 'delays' | 'all' | 'nothing';
  /**
   * What Pub/Sub does after a nack. `counted` is immediate, but uses up a delivery attempt.
   * `unknown` is for a subscription that cannot be read.
   */
  readonly redelivery: 'immediate' | 'counted' | 'delayed' | 'unknown';
  /** Pub/Sub keeps the order of ordering keys if messages must also run while the store is down. */
  readonly keyOrderKeptBy: 'store' | 'pubsub';
  /**
   * Treats an ordering key like a stream: the attempt limit of `storedBackOff` lets no successor
   * pass, and a duplicate of a dead letter does not run after its successors.
   */
  readonly hasStrictOrderingKeys?: boolean;
};

/** The plan of a layer without options, which knows nothing about its subscription. */
export const basicRetryPlan: RetryPlan = {
  keyAttempts: 0,
  streamAttempts: 0,
  stores: 'delays',
  redelivery: 'unknown',
  keyOrderKeptBy: 'store',
};
