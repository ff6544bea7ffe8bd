import { fullSubscriptionName } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import type { Stored } from '../../shared/core/ports.ts';
import { type OwnerFacts, recordedIn } from '../diagnosis/decide-unowned.ts';

/** The full names of all subscriptions that a consumer is known to have had. */
export const subscriptionsOfConsumer = (
  consumer: string,
  { record, registered }: OwnerFacts,
): string[] => [
  ...new Set([
    ...recordedIn(record).map(({ name }) => name),
    ...registered
      .filter((one) => one.consumer === consumer && one.name !== '')
      .map(({ name, service }) => fullSubscriptionName(name, service.project)),
  ]),
];

/** Why a consumer may still receive messages. */
export type Obstacle = {
  /** `unknown`: its service does not know the subscription's name in Pub/Sub, as with Eventarc. */
  readonly kind: 'subscription' | 'worker' | 'unknown';
  readonly subscription: string;
  /** Set if the name that was given is a subscription's, and its consumer has this other name. */
  readonly consumer?: string;
};

/** A subscription that has moved to another consumer is no obstacle, and must not be deleted. */
export function withOtherConsumer(
  obstacle: Obstacle,
  consumer: string,
  registered: OwnerFacts['registered'],
): Obstacle[] {
  const alike = registered.filter(({ name }) => name === obstacle.subscription);
  const [latest] = alike.toSorted((a, b) => b.lastSeenAtMs - a.lastSeenAtMs);
  if (obstacle.kind !== 'subscription' || !latest || latest.consumer === consumer)
    return [obstacle];
  const own = alike.find((one) => one.consumer === consumer);
  if (!own) return [{ ...obstacle, consumer: latest.consumer }];
  return own.service.project === latest.service.project ? [] : [obstacle];
}

/** @param existing the full names of its subscriptions that are not known to be deleted */
export function obstaclesOf(
  consumer: string,
  { registered }: OwnerFacts,
  existing: readonly string[],
): Obstacle[] {
  const own = registered.filter((one) => one.consumer === consumer);
  const running = own.filter(({ status }) => status === 'up');
  const unnamed = own.filter(({ status, topic }) => topic === '' && status !== 'down');
  const obstacle = (kind: Obstacle['kind'], name: string) => ({
    kind,
    subscription: shortName(name),
  });
  return [
    ...existing.map((name) => obstacle('subscription', name)),
    ...running.map(({ name }) => obstacle('worker', name)),
    ...unnamed.map(({ name }) => obstacle('unknown', name)),
  ];
}

export type WriteTimes = Pick<Stored<unknown>, 'writtenAtMs' | 'nowMs'>;

/** Compares two durations, so the clocks of the database and of this process may differ. */
export const isWrittenWithin = ({ writtenAtMs, nowMs }: WriteTimes, elapsedMs: number): boolean =>
  nowMs - writtenAtMs < elapsedMs;
