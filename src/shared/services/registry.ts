import { registrationIn, registrationRetentionMs, silentAfterMs } from './decide.ts';
import type {
  DelayRegistration,
  ServiceFacts,
  ServiceStore,
  SubscriptionRegistration,
} from './store.ts';

/**
 * `lastSeenAtMs` is by the database's clock, and up to about five minutes behind the last activity.
 */
type RegisteredService = ServiceFacts & { readonly lastSeenAtMs: number };

export type RegisteredSubscription = SubscriptionRegistration &
  Pick<RegisteredService, 'version' | 'lastSeenAtMs'> & {
    /**
     * The full name of the topic that gets the consumer's dead letters: the service's, else that of
     * the policy; empty if there is none.
     */
    readonly deadLetterTopic: string;
    /**
     * - `up`: seen in the last 15 minutes.
     * - `idle`: a push service that has had no request since. It may be scaled to zero, which is
     *   normal.
     * - `down`: a pull service that has stopped, or cannot reach the database.
     */
    readonly status: 'up' | 'idle' | 'down';
    readonly service: RegisteredService;
  };

type RegisteredDelays = DelayRegistration & { readonly service: RegisteredService };

/** What running services have recorded about themselves. Versions up to 0.2.0 record nothing. */
export type Registry = {
  /** By consumer and name. */
  readonly subscriptions: readonly RegisteredSubscription[];
  /** The queues and the release target of each service that has delayed or released a message. */
  readonly delays: readonly RegisteredDelays[];
  /** One for each program, name, revision and version, the last seen first. */
  readonly services: readonly RegisteredService[];
  /** The services' projects, sorted. Only a Postgres database can have several. */
  readonly projects: readonly string[];
  /** The full names of all Cloud Tasks queues that get new tasks, sorted. */
  readonly queues: readonly string[];
  /** The full names of all dead-letter topics, those of Pub/Sub's own policies included, sorted. */
  readonly deadLetterTopics: readonly string[];
  /** Records that were left out because they have a later format or an invalid value. */
  readonly unreadable: number;
  /** There are more records than were read. */
  readonly isMore: boolean;
  /** Documents read, as Firestore bills them. */
  readonly reads: number;
};

/**
 * Reads the registry with one query. Consumer names are arbitrary user strings; every other string
 * is free of control characters.
 * @param limit the most records to read
 * @throws STORE_UNAVAILABLE
 */
export async function readRegistry(
  { services }: { readonly services: Pick<ServiceStore, 'list'> },
  limit = 100,
): Promise<Registry> {
  const listed = await services.list(limit + 1);
  const stored = listed.slice(0, limit);
  const readable = stored.flatMap(({ record, writtenAtMs, nowMs }) => {
    const found = registrationIn(record);
    if (!found) return [];
    const service = { ...found.service, lastSeenAtMs: writtenAtMs };
    return [{ ...found, service, ageMs: nowMs - writtenAtMs }];
  });
  // A TTL policy deletes late, and a database may have none.
  const current = readable
    .filter((one) => one.ageMs < registrationRetentionMs(one))
    .sort((a, b) => a.ageMs - b.ageMs);
  const subscriptions = current.flatMap(
    ({ subscription, service, ageMs }): RegisteredSubscription[] => {
      if (!subscription) return [];
      const status =
        ageMs < silentAfterMs ? 'up' : subscription.delivery === 'push' ? 'idle' : 'down';
      const { version, lastSeenAtMs } = service;
      const deadLetterTopic = service.deadLetterTopic || subscription.policyTopic;
      return [{ ...subscription, deadLetterTopic, version, lastSeenAtMs, status, service }];
    },
  );
  const byIdentity = Map.groupBy(current, ({ service: { program, name, revision, version } }) =>
    [program, name, revision, version].join('\n'),
  );
  return {
    subscriptions: subscriptions.sort(
      (a, b) => compare(a.consumer, b.consumer) || compare(a.name, b.name),
    ),
    delays: current.flatMap(({ delays, service }) => (delays ? [{ ...delays, service }] : [])),
    services: [...byIdentity.values()].flatMap(([latest]) => latest?.service ?? []),
    projects: sorted(current.map(({ service }) => service.project)),
    queues: sorted(
      current.flatMap(({ service, delays }) => [...service.queues, ...(delays?.queues ?? [])]),
    ),
    deadLetterTopics: sorted(
      current.flatMap(({ service, subscription }) => [
        service.deadLetterTopic,
        subscription?.policyTopic ?? '',
      ]),
    ),
    unreadable: stored.length - readable.length,
    isMore: listed.length > limit,
    reads: Math.max(listed.length, 1),
  };
}

const sorted = (names: readonly string[]): string[] =>
  [...new Set(names)].filter((name) => name !== '').sort();
const compare = (a: string, b: string): number => Number(a > b) - Number(a < b);
