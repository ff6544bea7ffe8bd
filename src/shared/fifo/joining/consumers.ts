import type { Revised } from '../../core/ports.ts';

/**
 * One subscription of a consumer (**wire**). Times use the store's clock, in fractional
 * milliseconds.
 */
export type ConsumerSubscription = {
  readonly name: string;
  /** The topic's full name; empty if the subscription may not be read. */
  readonly topic: string;
  readonly filter: string;
  /**
   * A time at which the subscription did not exist yet; 0 if it was created externally or not
   * recorded immediately.
   */
  readonly absentMs: number;
  /**
   * A time at which the subscription existed: `beganMs`, the start of a worker that registered it
   * late, or the earliest publish time that it has delivered.
   */
  readonly existedMs: number;
  /** When the consumer first used the subscription. */
  readonly beganMs: number;
  /**
   * A push has reached a receiver. Until then every push may have failed, so a lack of deliveries
   * says nothing about the backlog.
   */
  readonly isPushed?: true;
  /**
   * The full names of deleted subscriptions of the same consumer and topic, latest last. This
   * subscription runs their stored work.
   */
  readonly replaces?: readonly string[];
};

/**
 * The subscriptions of a consumer (**wire**). The record is rewritten while their backlog from
 * before `beganMs` is being delivered.
 */
export type ConsumerRecord = Revised & {
  readonly v?: 1;
  readonly subscriptions: readonly ConsumerSubscription[];
  /** Deleted subscriptions that wait for a successor of their topic, latest last. */
  readonly deleted?: readonly ConsumerSubscription[];
};

const maxReplaced = 100;
const maxDeleted = 20;

const isOfTopic = (one: ConsumerSubscription, { topic }: ConsumerSubscription): boolean =>
  topic !== '' && one.topic === topic;

/** Records that a subscription replaces the deleted subscriptions of the same topic. */
export function replacing(
  one: ConsumerSubscription,
  deleted: readonly ConsumerSubscription[],
): ConsumerSubscription {
  const names = deleted
    .filter((other) => isOfTopic(other, one))
    .flatMap(({ name, replaces = [] }) => [...replaces, name])
    .filter((name) => name !== one.name);
  return names.length === 0
    ? one
    : { ...one, replaces: [...new Set([...(one.replaces ?? []), ...names])].slice(-maxReplaced) };
}

/** A subscription that was created again runs its own work. */
export function notReplacing(one: ConsumerSubscription, name: string): ConsumerSubscription {
  return one.replaces?.includes(name)
    ? { ...one, replaces: one.replaces.filter((other) => other !== name) }
    : one;
}

/** The `deleted` of a record whose subscriptions become `listed`. */
export const awaitingSuccessor = (
  before: ConsumerRecord | undefined,
  listed: readonly ConsumerSubscription[],
): readonly ConsumerSubscription[] =>
  [...(before?.deleted ?? []), ...(before?.subscriptions ?? [])]
    .filter(
      (gone) =>
        gone.topic !== '' && !listed.some((one) => one.name === gone.name || isOfTopic(one, gone)),
    )
    .slice(-maxDeleted);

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
