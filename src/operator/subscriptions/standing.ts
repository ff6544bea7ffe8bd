import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import { decidePause, type PauseVerdict, pauseOf } from './decide-pause.ts';
import { decidePulls, type EmulatorSubscription, type Pulls } from './decide-pulls.ts';
import { decideReplay, type ReplayVerdict } from './decide-replay.ts';

/** A registration that no service will renew. */
export type Retired = Pick<RegisteredSubscription, 'consumer' | 'name' | 'lastSeenAtMs'> & {
  /** `deleted`: its subscription is gone. `reassigned`: that now has another consumer. */
  readonly why: 'deleted' | 'reassigned';
  /** Whether the consumer's data may be removed, because no other subscription uses it. */
  readonly isRemovable: boolean;
};

/** What the registrations mean, given the subscriptions in Pub/Sub. */
export type Standing = {
  readonly retired: readonly Retired[];
  readonly pauses: readonly PauseVerdict[];
  readonly replays: readonly ReplayVerdict[];
  /** Only the toolkit's emulator reports these. */
  readonly pulls?: readonly Pulls[];
};

/** `undefined` if the subscription may not be read. */
export type ReadRetention = (
  subscription: RegisteredSubscription,
) => Promise<number | 'missing' | undefined>;

export const retiredAs = (
  retired: readonly Retired[],
  { consumer, name }: Pick<Retired, 'consumer' | 'name'>,
): Retired | undefined => retired.find((one) => one.consumer === consumer && one.name === name);

export const replayOf = (
  { replays }: Standing,
  { consumer, name }: Pick<RegisteredSubscription, 'consumer' | 'name'>,
): ReplayVerdict | undefined =>
  replays.find((one) => one.consumer === consumer && one.subscription === name);

export const pullsOf = (
  { pulls }: Standing,
  { consumer, name }: Pick<RegisteredSubscription, 'consumer' | 'name'>,
): Pulls | undefined => pulls?.find((one) => one.consumer === consumer && one.name === name);

/** Whether a subscription lacks its worker, by the heartbeat or else by the emulator's open pulls. */
export const lacksWorker = (standing: Standing, registered: RegisteredSubscription): boolean =>
  !retiredAs(standing.retired, registered) &&
  (registered.status === 'down' || pullsOf(standing, registered)?.isStopped === true);

/** Whether that is an error. On the emulator, a recent stop is one only if messages wait. */
export const needsWorker = (standing: Standing, registered: RegisteredSubscription): boolean =>
  lacksWorker(standing, registered) &&
  (registered.status === 'down' || pullsOf(standing, registered)?.backlog !== 0);

/**
 * Asks Pub/Sub only about the subscriptions that are paused or whose service is silent. One that
 * cannot be read counts as existing.
 */
export async function readStanding(
  subscriptions: readonly RegisteredSubscription[],
  retentionMsOf: ReadRetention,
  nowMs: number,
  onEmulator?: readonly EmulatorSubscription[],
): Promise<Standing> {
  const read = await Promise.all(
    subscriptions.map(async (one) => {
      const isAsked = one.name !== '' && (one.status !== 'up' || pauseOf(one));
      const found = isAsked ? await retentionMsOf(one).catch(() => undefined) : undefined;
      return { one, found, why: whyRetired(one, found === 'missing', subscriptions) };
    }),
  );
  const current = read.filter(({ why }) => why === undefined);
  return {
    retired: read.flatMap(({ one: { consumer, name, lastSeenAtMs, topic, delivery }, why }) => {
      // Pub/Sub may know a receiver's subscription under another name, as it does with Eventarc.
      const isCertain = topic !== '' || delivery === 'pull';
      const isRemovable = isCertain && !current.some(({ one }) => one.consumer === consumer);
      return why ? { consumer, name, lastSeenAtMs, why, isRemovable } : [];
    }),
    pauses: current.flatMap(
      ({ one, found }) => decidePause(one, found === 'missing' ? undefined : found, nowMs) ?? [],
    ),
    replays: current.flatMap(({ one }) => decideReplay(one, nowMs) ?? []),
    ...(onEmulator && {
      pulls: current.flatMap(({ one }) => decidePulls(one, onEmulator, nowMs) ?? []),
    }),
  };
}

function whyRetired(
  { name, status, service, lastSeenAtMs }: RegisteredSubscription,
  isDeleted: boolean,
  all: readonly RegisteredSubscription[],
): Retired['why'] | undefined {
  if (status === 'up' || name === '') return undefined;
  if (isDeleted) return 'deleted';
  const hasLater = all.some(
    (other) =>
      other.name === name &&
      other.service.project === service.project &&
      other.lastSeenAtMs > lastSeenAtMs,
  );
  return hasLater ? 'reassigned' : undefined;
}

export const retiredText = ({ why }: Retired): string =>
  why === 'deleted' ? 'its subscription was deleted' : 'its subscription now has another consumer';
