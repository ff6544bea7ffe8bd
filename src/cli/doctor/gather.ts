import { dirname, join } from 'node:path';
import type { PubSub } from '@google-cloud/pubsub';
import { checkProject, pubsubNameOf } from '../../runtime/admin/subscription-projects.ts';
import { configOf } from '../../runtime/config/config.ts';
import type { Settings } from '../../runtime/config/settings.ts';
import { type OpenRuntime, openRuntime } from '../../runtime/open.ts';
import { errorCodeOf } from '../../shared/core/errors.ts';
import { shortName } from '../../shared/core/names.ts';
import { quoted } from '../../shared/core/quoted.ts';
import { system, waitAtMost } from '../../shared/core/time.ts';
import { cloudAdmin } from '../../shared/google/admin.ts';
import { attemptLimitOf, longestRetentionSeconds } from '../../shared/google/safe-resources.ts';
import type { RegisteredSubscription } from '../../shared/services/registry.ts';
import { retiredAs } from '../../shared/services/standing.ts';
import { manifestIn, type ownPackage } from '../command-line/package-folder.ts';
import { type Asking, answers, nameIn, placeOf, reachOf, told } from './ask.ts';
import { isReadable } from './decide-postgres.ts';
import type { Scope } from './decide-scope.ts';
import type { Facts, Place, Reach, Subscription, Told } from './facts.ts';
import { readAttention } from './read-attention.ts';
import { fieldsOf, indexesOf } from './read-indexes.ts';
import { type PostgresTarget, readPostgres } from './read-postgres.ts';
import { type Need, readSubscription, readTopic } from './read-pubsub.ts';
import type { soundSettings } from './sound-settings.ts';

export type Asked = {
  readonly sound: ReturnType<typeof soundSettings>;
  readonly scope: Scope;
  /** If empty: the registered ones, and on an emulator all. */
  readonly subscriptions: readonly string[];
  readonly postgres?: PostgresTarget | undefined;
  readonly own: ReturnType<typeof ownPackage>;
  /** Where the program lies that uses the toolkit. */
  readonly folder: string;
  readonly say: (step: string) => void;
};

const closeMs = 1_000;
const mostEntries = 50;
/** A relay puts off an entry that it cannot publish for five minutes at most. */
const restMs = 600_000;
/** The diagnosis makes many requests, one after another. */
const requestsInTurn = 12;

/** Asks the services side by side, and changes nothing. */
export async function gatherFacts({
  sound,
  scope,
  subscriptions: named,
  postgres: target,
  own,
  folder,
  say,
}: Asked): Promise<Facts> {
  const { settings, numbers, environment } = sound;
  const { without } = scope;
  const where = placeOf(settings, environment, own.folder, target?.place);
  const place = { ...where, timeoutMs: Number(settings.PROBE_TIMEOUT_MS) };
  const runtime = openRuntime(configOf('doctor', environment, { postgres: target?.address }), {
    log: { debug() {}, info() {}, warn() {}, error() {} },
  });
  try {
    const [pubsub, firestore] = await Promise.all([
      runtime.pubsub(),
      target ? undefined : runtime.store(),
    ]);
    say(`checking whether Pub/Sub and ${target ? 'Postgres' : 'Firestore'} answer`);
    const [pubsubReach, firestoreReach, postgres] = await Promise.all([
      reachOf('pubsub', place, () => pubsub.getTopics({ autoPaginate: false, pageSize: 1 })),
      firestore &&
        (without.database
          ? { unchecked: without.database }
          : reachOf('firestore', place, () => firestore.ready())),
      target && readPostgres(runtime, place),
    ]);
    const [isPubsub, isFirestore] = [
      answers(pubsubReach),
      firestoreReach !== undefined && answers(firestoreReach),
    ];
    const hasDatabase = postgres ? isReadable(postgres) : isFirestore;
    say('reading subscriptions, indexes, messages and queues');
    const unread = {
      unchecked:
        without.database ||
        (postgres ? 'the tables in Postgres cannot be read' : 'Firestore was not reached'),
    };
    const resolved = hasDatabase ? await told(place, runtime.resolvedSettings) : unread;
    // The findings about stored work would otherwise be those of a namesake in another project.
    for (const name of 'value' in resolved && isPubsub ? named : [])
      await checkProject(runtime, [], name).catch((error: unknown) => {
        if (errorCodeOf(error) === 'INVALID_SETTINGS') throw error;
      });
    const registered = ('value' in resolved ? resolved.value.registry.subscriptions : []).filter(
      ({ name, consumer }) =>
        named.length > 0
          ? named.some((one) => shortName(one) === name)
          : settings.CONSUMER === '' || consumer === settings.CONSUMER,
    );
    const queues = 'value' in resolved ? resolved.value.queues : runtime.config.delays.namedQueues;
    const narrowing = {
      subscriptions: named,
      storesLetters: !without.deadLetters,
      hasPubsub: isPubsub,
    };
    const located = await Promise.all(
      registered.map(async (one) => {
        const found = await told(place, () => pubsubNameOf(runtime, one));
        return 'value' in found ? { ...one, name: found.value } : one;
      }),
    );
    const [listed, indexes, outbox, attention, tasks] = await Promise.all([
      isPubsub ? subscriptionsOf(pubsub, named, located, settings.CONSUMER !== '', place) : [],
      firestore && isFirestore ? indexesOf(firestore, place, scope) : [],
      hasDatabase && !without.outbox ? told(place, () => outboxTopicsOf(runtime)) : unread,
      hasDatabase
        ? told({ ...place, timeoutMs: place.timeoutMs * requestsInTurn }, () =>
            readAttention(runtime, narrowing),
          )
        : unread,
      hasDatabase ? tasksReachOf(runtime, queues, place) : undefined,
    ]);
    const retired = 'value' in attention ? attention.value.standing.retired : [];
    const deleted = retired.flatMap(({ name, why }) => (why === 'deleted' ? name : []));
    const subscriptions = listed.filter(
      ({ name }) => named.length > 0 || !deleted.includes(shortName(name)),
    );
    say('reading topics and TTL policies');
    const fields = isFirestore && (await fieldsOf(cloudAdmin(place), indexes, place, scope));
    const current = registered.filter((one) => !retiredAs(retired, one));
    const needs = neededTopics(
      settings,
      subscriptions,
      current,
      'value' in outbox ? outbox.value : [],
      place,
    );
    const topics = isPubsub
      ? await Promise.all(needs.map((need) => readTopic(pubsub, need, place)))
      : [];
    const letterTopics = new Set(
      needs.filter(({ isForLetters }) => isForLetters).map(({ name }) => name),
    );
    return {
      place: where,
      settings: sound.wrong,
      clients: clientsOf(own.manifest, folder, target ? 'pg' : '@google-cloud/firestore'),
      services: {
        pubsub: pubsubReach,
        ...(firestoreReach && { firestore: firestoreReach }),
        ...(tasks && { tasks }),
      },
      ...(postgres && { postgres }),
      topics,
      // Whoever reads dead letters is no consumer whose deadlines count.
      subscriptions: subscriptions.filter(
        (one) =>
          named.includes(one.name) ||
          !(letterTopics.has(topicIn(one.found, place)) || isMadeForDeadLetters(one)),
      ),
      consuming: {
        leaseMs: numbers.dedup.leaseMs,
        ttlSeconds: scope.keepsKeys ? numbers.dedup.ttlSeconds : Number.POSITIVE_INFINITY,
        fifo: Object.keys(environment).some((name) => name.startsWith('FIFO_'))
          ? {
              early: settings.FIFO_EARLY === 'nack' ? 'nack' : 'park',
              leaseMs: numbers.fifo.leaseMs,
            }
          : undefined,
      },
      indexes,
      ...(fields && { fields }),
      attention,
      without,
      ...(tasks && answers(tasks)
        ? await attemptLimitsOf(runtime, queues, place)
        : { attemptLimits: [] }),
      usesRedis: scope.usesRedis,
    };
  } finally {
    await waitAtMost(system.clock, closeMs, runtime.close());
  }
}

async function subscriptionsOf(
  pubsub: PubSub,
  named: readonly string[],
  registered: readonly RegisteredSubscription[],
  isNarrowed: boolean,
  place: Asking,
): Promise<readonly Subscription[]> {
  const readNamed = async (name: string): Promise<Subscription> => {
    // `connect` takes its settings from its options, so the variables of this shell say nothing
    // about them.
    const own = registered.find(
      (one) => shortName(one.name) === shortName(name) && one.service.program === 'connect',
    );
    return {
      ...(await readSubscription(pubsub, name, place)),
      ...(own && { registeredTopic: nameIn(own.topic, place) }),
    };
  };
  if (named.length > 0) return Promise.all(named.map(readNamed));
  const topics = new Map(
    registered.flatMap(({ name, topic }) =>
      name === '' ? [] : [[name, nameIn(topic, place)] as const],
    ),
  );
  const all = async () =>
    (await pubsub.getSubscriptions())[0].map(({ name }) => nameIn(name, place));
  const none =
    topics.size > 0
      ? { value: [] }
      : { unchecked: 'none is registered, and neither --subscription nor SUBSCRIPTION names one' };
  // A project in the cloud may have the subscriptions of many other programs.
  const others =
    place.emulators.pubsub && !(isNarrowed && topics.size > 0) ? await told(place, all) : none;
  if ('unchecked' in others) return [{ name: 'of the consumer', found: others }];
  return Promise.all([
    ...[...topics].map(async ([name, registeredTopic]) => ({
      ...(await readSubscription(pubsub, name, place)),
      registeredTopic,
    })),
    ...others.value
      .filter((name) => !topics.has(name))
      .map((name) => readSubscription(pubsub, name, place)),
  ]);
}

const topicIn = (found: Subscription['found'], place: Place): string =>
  'value' in found && found.value ? nameIn(found.value.topic, place) : '';

/**
 * As `connect` and this command create it: named after its topic, with the longest retention. No
 * variable need name that topic.
 */
const isMadeForDeadLetters = ({ name, found }: Subscription): boolean =>
  'value' in found &&
  found.value?.topic === name &&
  found.value.facts.retentionSeconds === longestRetentionSeconds;

/** Each topic that something publishes to, once. */
function neededTopics(
  settings: Settings,
  subscriptions: readonly Subscription[],
  registered: readonly RegisteredSubscription[],
  outbox: readonly string[],
  place: Place,
): Need[] {
  const { DEAD_LETTER_TOPIC, FINAL_TOPIC, TARGET_TOPICS, FIFO_LANE_TOPIC, SINK } = settings;
  const needs: readonly (readonly [name: string, need: string, isForLetters?: true])[] = [
    [DEAD_LETTER_TOPIC, 'DEAD_LETTER_TOPIC sends dead letters there', true],
    ...subscriptions.map(
      ({ name, found }) =>
        [
          ('value' in found && found.value?.deadLetterTopic) || '',
          `subscription ${name} sends dead letters there`,
          true,
        ] as const,
    ),
    ...subscriptions.flatMap(({ name, found, registeredTopic }) =>
      'value' in found && !found.value
        ? [[registeredTopic || name, `subscription ${name} needs a topic`] as const]
        : [],
    ),
    [FINAL_TOPIC, 'FINAL_TOPIC is where delayed messages go when they are due'],
    ...TARGET_TOPICS.split(',').map(
      (name) => [name, 'TARGET_TOPICS lets messages name it'] as const,
    ),
    [FIFO_LANE_TOPIC, 'FIFO_LANE_TOPIC is where diverted streams go'],
    [/^topic:(.+)/.exec(SINK)?.[1] ?? '', 'SINK publishes to it'],
    ...registered.map(
      ({ consumer, deadLetterTopic, storesDeadLetters }) =>
        [
          storesDeadLetters ? '' : deadLetterTopic,
          `consumer ${quoted(consumer)} sends dead letters there`,
          true,
        ] as const,
    ),
    ...outbox.map((topic) => [topic, 'messages for it wait in the outbox'] as const),
  ];
  const topics = new Map<string, Need>();
  for (const [given, need, isForLetters = false] of needs) {
    const name = nameIn(given, place);
    if (name !== '' && !topics.has(name)) topics.set(name, { name, need, isForLetters });
  }
  return [...topics.values()];
}

async function outboxTopicsOf({ store }: OpenRuntime): Promise<readonly string[]> {
  const queries = (await store()).inspect.begin();
  return (await queries.dueEntries((await queries.fetchNowMs()) + restMs, mostEntries)).rows.map(
    ({ topic }) => topic,
  );
}

async function tasksReachOf(
  { delays, tasks }: OpenRuntime,
  [queue]: readonly string[],
  place: Asking,
): Promise<Told<Reach> | undefined> {
  if (queue === undefined) return undefined;
  const [{ scheduler }] = await Promise.all([delays.services(), tasks.load()]);
  return reachOf('tasks', place, () => scheduler.stateOf(queue));
}

async function attemptLimitsOf(
  { tasks }: OpenRuntime,
  names: readonly string[],
  place: Asking,
): Promise<Pick<Facts, 'attemptLimits' | 'unlimitedQueues'>> {
  const read = names.map(async (queue) => {
    const found = await told(place, () => tasks.getQueue(queue));
    return 'value' in found ? [{ queue, maxAttempts: attemptLimitOf(found.value) }] : [];
  });
  const queues = (await Promise.all(read)).flat();
  return {
    attemptLimits: queues.flatMap(({ queue, maxAttempts }) =>
      maxAttempts === undefined ? [] : [{ queue, maxAttempts }],
    ),
    unlimitedQueues: queues.flatMap(({ queue, maxAttempts }) =>
      maxAttempts === undefined ? [queue] : [],
    ),
  };
}

/** As Node looks for them: in the folder of the program, then in each one around it. */
function clientsOf(
  { dependencies, peerDependencies }: Asked['own']['manifest'],
  folder: string,
  database: string,
): Facts['clients'] {
  return [database, '@google-cloud/pubsub', '@google-cloud/tasks'].flatMap((name) => {
    const range = peerDependencies?.[name] ?? dependencies?.[name];
    const installed = installedIn(folder, name);
    return range && installed ? [{ name, installed, range }] : [];
  });
}

function installedIn(folder: string, name: string): string | undefined {
  const version = manifestIn(join(folder, 'node_modules', name))?.version;
  return version ?? (folder === dirname(folder) ? undefined : installedIn(dirname(folder), name));
}
