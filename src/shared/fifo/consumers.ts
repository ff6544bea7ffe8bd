import type { Revised } from '../core/ports.ts';

/**
 * One subscription of a consumer (**wire**). Times use the store's clock, in fractional
 * milliseconds.
 */
export type ConsumerSubscription = {
  readonly name: string;
  /** The full name; empty if the subscription may not be read. */
  readonly topic: string;
  readonly filter: string;
  /**
   * A time at which the subscription did not exist yet; 0 if it was created externally or not
   * recorded immediately.
   */
  readonly absentMs: number;
  /**
   * A time at which the subscription existed: `beganMs`, or the earliest publish time that it has
   * delivered.
   */
  readonly existedMs: number;
  /** When the consumer first subscribed to it. */
  readonly beganMs: number;
  /**
   * A push has reached a receiver. Until then every push may have failed, so a lack of deliveries
   * says nothing about the backlog.
   */
  readonly isPushed?: true;
  /**
   * The full names of deleted subscriptions of the same consumer and topic, latest last. It runs
   * the retries of their dead letters.
   */
  readonly replaces?: readonly string[];
};

/**
 * The subscriptions of a consumer (**wire**). It is rewritten while their backlog from before
 * `beganMs` is being delivered.
 */
export type ConsumerRecord = Revised & {
  readonly v?: 1;
  readonly subscriptions: readonly ConsumerSubscription[];
};

const maxReplaced = 100;

const isOfTopic = (one: ConsumerSubscription, { topic }: ConsumerSubscription): boolean =>
  topic !== '' && one.topic === topic;

/** Records that a subscription replaces the deleted subscriptions of the same topic. */
export function replacing(
  one: ConsumerSubscription,
  deleted: readonly ConsumerSubscription[],
): ConsumerSubscription {
  const names = deleted
    .filter((other) => isOfTopic(other, one))
    .flatMap(({ name, replaces = [] }) => [...replaces, name]);
  return names.length === 0
    ? one
    : { ...one, replaces: [...new Set([...(one.replaces ?? []), ...names])].slice(-maxReplaced) };
}

/** The subscriptions that can replace the named subscription if it is deleted, latest first. */
export function successorsOf(
  listed: readonly ConsumerSubscription[],
  name: string,
): readonly ConsumerSubscription[] {
  const own = listed.find((one) => one.name === name);
  return listed
    .filter((one) => one !== own && (own ? isOfTopic(one, own) : one.replaces?.includes(name)))
    .reverse();
}
