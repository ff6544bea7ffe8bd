import type {
  ActivityBucket,
  DelayRegistration,
  RegistrationHistory,
  ServiceFacts,
  ServiceStore,
  SubscriptionRegistration,
} from '../backends/store/services.ts';
import type { CoordinationStore } from '../core/coordination.ts';
import { hasSink } from '../core/names.ts';
import { directivesIn, type EndedReplay, type Replay } from '../fifo/directives/decide.ts';
import { directivesRecord } from '../fifo/directives/store.ts';
import { registrationIn, registrationRetentionMs, silentAfterMs } from './decide.ts';
import { activityIn, writerStateIn } from './decide-activity.ts';
import { historyIn } from './decide-history.ts';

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
    readonly history?: RegistrationHistory | undefined;
    /** Since when it is paused for all workers. */
    readonly pausedSinceMs: number | undefined;
    /** When its latest pause ended. */
    readonly resumedAtMs?: number | undefined;
    /** Its running replay. */
    readonly replay?: Replay | undefined;
    /** Its latest replay that has ended. */
    readonly endedReplay?: EndedReplay | undefined;
    /** Whether it is a push receiver that has reported no tick for a day. */
    readonly lacksTicks: boolean;
    /** Whether the worker that wrote the registration last has paused itself. */
    readonly isWorkerPaused: boolean;
    /**
     * The counts of all workers, up to five minutes late; `undefined` if the stored registration
     * lacks them.
     */
    readonly activity:
      | {
          readonly lastHandledAtMs: number | undefined;
          readonly buckets: readonly ActivityBucket[];
        }
      | undefined;
  };

const tickWithinMs = 86_400_000;

type RegisteredDelays = DelayRegistration & { readonly service: RegisteredService };

/** What running services have recorded about themselves. A database in use may have no such record. */
export type Registry = {
  /** By consumer and name. */
  readonly subscriptions: readonly RegisteredSubscription[];
  /** The queues and the release target of each service that has delayed or released a message. */
  readonly delays: readonly RegisteredDelays[];
  /** One for each program, name, revision and version, the last seen first. */
  readonly services: readonly RegisteredService[];
  /** The services' projects, sorted. Only a Postgres database can have several. */
  readonly projects: readonly string[];
  /** The full names of all Cloud Tasks queues that get new delayed messages, sorted. */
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

/** Whether a service has had CPU for due work within a day: it pulls, or a schedule calls it. */
export const mayReleaseDelays = ({ subscriptions }: Registry, nowMs: number): boolean =>
  subscriptions.some(
    ({ lacksTicks, lastSeenAtMs, service }) =>
      !lacksTicks && service.program !== 'dedup' && nowMs - lastSeenAtMs < tickWithinMs,
  );

/**
 * Reads the registry with one query, and the pauses with one read. Consumer names are arbitrary user strings; every other string
 * is free of control characters.
 * @param limit the most records to read
 * @throws STORE_UNAVAILABLE
 */
export async function readRegistry(
  {
    services,
    relayLeases,
  }: {
    readonly services: Pick<ServiceStore, 'list'>;
    readonly relayLeases?: Pick<CoordinationStore, 'get'>;
  },
  limit = 100,
): Promise<Registry> {
  const [listed, ordered] = await Promise.all([
    services.list(limit + 1),
    relayLeases && directivesRecord.get(relayLeases),
  ]);
  const directives = directivesIn(ordered?.record);
  const stored = listed.slice(0, limit);
  const readable = stored.flatMap(({ record, writtenAtMs, nowMs }) => {
    const found = registrationIn(record);
    if (!found) return [];
    const service = { ...found.service, lastSeenAtMs: writtenAtMs };
    return [{ ...found, record, service, ageMs: nowMs - writtenAtMs }];
  });
  // A TTL policy deletes late, and a database may have none.
  const current = readable
    .filter((one) => one.ageMs < registrationRetentionMs(one))
    .sort((a, b) => a.ageMs - b.ageMs);
  const subscriptions = current.flatMap(
    ({ subscription, record, service, ageMs }): RegisteredSubscription[] => {
      if (!subscription) return [];
      const status =
        ageMs < silentAfterMs ? 'up' : subscription.delivery === 'push' ? 'idle' : 'down';
      const { version, lastSeenAtMs } = service;
      const deadLetterTopic = service.deadLetterTopic || subscription.policyTopic;
      const writer = writerStateIn(record);
      const { lastHandledMs, lastTickMs = 0, buckets } = activityIn(record);
      const directive = directives.get(subscription.name || subscription.consumer);
      const flow = {
        history: historyIn(record),
        pausedSinceMs: directive?.pausedMs,
        resumedAtMs: directive?.resumedMs,
        replay: directive?.replay,
        endedReplay: directive?.endedReplay,
        lacksTicks: subscription.delivery === 'push' && lastSeenAtMs - lastTickMs > tickWithinMs,
        isWorkerPaused: writer?.isPaused ?? false,
        activity: writer && { lastHandledAtMs: lastHandledMs || undefined, buckets },
      };
      return [
        { ...subscription, ...flow, deadLetterTopic, version, lastSeenAtMs, status, service },
      ];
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
      current.flatMap(({ service, delays }) => [
        ...(hasSink(service.program) ? [] : service.queues),
        ...(delays?.queues ?? []),
      ]),
    ),
    deadLetterTopics: sorted(
      current.flatMap(({ service, subscription }) => [
        service.deadLetterTopic,
        subscription?.policyTopic ?? '',
      ]),
    ),
    unreadable: stored.length - readable.length,
    isMore: listed.length > limit,
    reads: Math.max(listed.length, 1) + (relayLeases ? 1 : 0),
  };
}

const sorted = (names: readonly string[]): string[] =>
  [...new Set(names)].filter((name) => name !== '').sort();
const compare = (a: string, b: string): number => Number(a > b) - Number(a < b);
