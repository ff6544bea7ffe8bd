import { fullSubscriptionName } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import type { RetryOwner } from '../../shared/failures/dead-letters/store.ts';
import { type ConsumerRecord, successorsOf } from '../../shared/fifo/joining/consumers.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';

export type WorkKind = 'stored retries' | 'requested retries of dead letters' | 'parked messages';

/** Acked messages in the database that no subscription will run. */
export type UnownedWork = RetryOwner & {
  readonly project: string;
  /** The full name; empty if it is not known. */
  readonly topic: string;
  readonly kinds: readonly WorkKind[];
  /** Set if the subscription now has this consumer. Otherwise it was deleted. */
  readonly newConsumer?: string;
  /** Set if this subscription should have taken over by now. */
  readonly successor?: string;
};

export type OwnerFacts = {
  readonly record: Pick<ConsumerRecord, 'subscriptions' | 'deleted'> | undefined;
  readonly registered: readonly RegisteredSubscription[];
  /** Assumed for a subscription that is neither recorded nor registered. */
  readonly projectId: string;
};

/** The full names of all subscriptions that a consumer's record mentions, with their topics. */
export const recordedIn = (record: OwnerFacts['record']) =>
  [...(record?.subscriptions ?? []), ...(record?.deleted ?? [])].flatMap(
    ({ name, topic, replaces = [] }) => [name, ...replaces].map((name) => ({ name, topic })),
  );

type Owner = Omit<UnownedWork, 'kinds'>;

/** `heirs`: the full names of the subscriptions that run its work, or will after a deletion. */
type Candidate = Owner & { readonly heirs: readonly string[] };

/** @returns `undefined` if a service runs the owner's work, whatever exists in Pub/Sub */
export function candidateOf(
  { consumer, subscription }: RetryOwner,
  { record, registered, projectId }: OwnerFacts,
): Candidate | undefined {
  const ofName = registered.filter(({ name }) => name === subscription);
  const own = ofName.find((one) => one.consumer === consumer);
  // Pub/Sub may know a receiver's subscription under another name, as it does with Eventarc.
  if (own && own.topic === '' && own.status !== 'down') return undefined;
  const recorded = recordedIn(record).find(({ name }) => shortName(name) === subscription);
  const project = recorded?.name.split('/')[1] ?? own?.service.project ?? projectId;
  const name = fullSubscriptionName(subscription, project);
  const about = { consumer, subscription, project, topic: recorded?.topic || own?.topic || '' };
  const successors = successorsOf(record?.subscriptions ?? [], name);
  const later = ofName.find(
    (one) =>
      one.service.project === project &&
      one.status !== 'down' &&
      one.lastSeenAtMs > (own?.lastSeenAtMs ?? 0),
  );
  const isReplaced = successors.some(({ replaces }) => replaces?.includes(name));
  return later && own?.status !== 'up' && !isReplaced
    ? { ...about, newConsumer: later.consumer, heirs: [] }
    : {
        ...about,
        heirs: [...(isReplaced ? [] : [name]), ...successors.map((one) => one.name)],
      };
}

/** A successor takes over within minutes, or at its next tick. */
const takeOverMs = 900_000;

/**
 * @param existing those of its `heirs` that are not known to be deleted
 * @param lateMs for how long its earliest retry has been due
 */
export function decideUnowned(
  { heirs, ...owner }: Candidate,
  existing: readonly string[],
  lateMs: number,
): Owner | undefined {
  const [successor] = existing.map(shortName);
  if (successor === undefined) return owner;
  // Its service has stopped, or may not look up the deleted subscription.
  const isStuck =
    shortName(heirs[0] ?? '') === owner.subscription && successor !== owner.subscription;
  return isStuck && lateMs >= takeOverMs ? { ...owner, successor } : undefined;
}
