import { dirname, join } from 'node:path';
import type { PubSub } from '@google-cloud/pubsub';
import { configOf } from '../../runtime/config.ts';
import { type OpenRuntime, openRuntime } from '../../runtime/open.ts';
import type { Settings } from '../../runtime/settings.ts';
import { system, within } from '../../shared/core/time.ts';
import { cloudAdmin } from '../../shared/google/admin.ts';
import { attemptLimitOf, longestRetentionSeconds } from '../../shared/google/safe-resources.ts';
import { carriedBy } from '../../shared/outbox/decide.ts';
import type { Store } from '../../shared/store/store.ts';
import { pullOptions } from '../../shared/transports/pull.ts';
import { manifestIn, type ownPackage } from '../command-line/package-folder.ts';
import { type Asking, answers, nameIn, placeOf, reachOf, told } from './ask.ts';
import { isReadable } from './decide-postgres.ts';
import type { Scope } from './decide-scope.ts';
import type { Facts, OutboxStream, Place, Reach, Subscription, Told } from './facts.ts';
import { fieldsOf, indexesOf } from './read-indexes.ts';
import { type PostgresTarget, readPostgres } from './read-postgres.ts';
import { type Need, readSubscription, readTopic } from './read-pubsub.ts';
import type { soundSettings } from './sound-settings.ts';

export type Asked = {
  readonly sound: ReturnType<typeof soundSettings>;
  readonly scope: Scope;
  /** Those that are looked at; with none on an emulator all are. */
  readonly subscriptions: readonly string[];
  readonly postgres?: PostgresTarget | undefined;
  readonly own: ReturnType<typeof ownPackage>;
  /** Where the program lies that uses the toolkit. */
  readonly folder: string;
  readonly say: (step: string) => void;
};

const closeMs = 1_000;
/** So many streams are looked at: whatever is wrong shows in the first of them. */
const mostStreams = 50;
/** Entries that a relay could not publish rest for five minutes at most. */
const restMs = 600_000;
/** Parked messages are due again and again: by then each is. */
const farMs = 365 * 86_400_000;

/** Asks the services side by side, and changes nothing. */
export async function gatherFacts({ sound, scope, subscriptions: named, postgres: target, own, folder, say }: Asked): Promise<Facts> {
  const { settings, numbers, environment } = sound;
  const { without } = scope;
  const where = placeOf(settings, environment, own.folder, target?.place);
  const place = { ...where, timeoutMs: Number(settings.PROBE_TIMEOUT_MS) };
  const runtime = openRuntime(configOf('doctor', environment, { postgres: target?.address }), {
    log: { debug() {}, info() {}, warn() {}, error() {} },
  });
  try {
    const [pubsub, firestore] = await Promise.all([runtime.pubsub(), target ? undefined : runtime.store()]);
    say(`asking whether Pub/Sub and ${target ? 'Postgres' : 'Firestore'} answer`);
    const [pubsubReach, firestoreReach, postgres] = await Promise.all([
      reachOf('pubsub', place, () => pubsub.getTopics({ autoPaginate: false, pageSize: 1 })),
      firestore && (without.database ? { unchecked: without.database } : reachOf('firestore', place, () => firestore.ready())),
      target && readPostgres(runtime, place),
    ]);
    const [isPubsub, isFirestore] = [answers(pubsubReach), firestoreReach !== undefined && answers(firestoreReach)];
    const hasDatabase = postgres ? isReadable(postgres) : isFirestore;
    say('asking for subscriptions, indexes, streams and queues');
    const silent = { unchecked: without.database || (postgres ? 'the tables in Postgres cannot be read' : 'Firestore was not reached') };
    const [noOutbox, noStreams] = [without.outbox, without.streams].map((why) => (why ? { unchecked: why } : !hasDatabase && silent));
    const [subscriptions, indexes, outbox, streams, delay] = await Promise.all([
      isPubsub ? subscriptionsOf(pubsub, named, place) : [],
      firestore && isFirestore ? indexesOf(firestore, place, scope) : [],
      noOutbox || told(place, async () => outboxOf(await runtime.store())),
      noStreams ? { blocked: noStreams, parked: noStreams } : streamsOf(runtime, place),
      hasDatabase ? delayOf(runtime, place) : { status: silent, reach: undefined },
    ]);
    say('asking for topics and TTL policies');
    const fields = isFirestore && (await fieldsOf(cloudAdmin(place), indexes, place, scope));
    const pending = 'value' in outbox ? outbox.value : [];
    const needs = neededTopics(settings, subscriptions, pending, place);
    const topics = isPubsub ? await Promise.all(needs.map((need) => readTopic(pubsub, need, place))) : [];
    const letterTopics = new Set(needs.filter(({ isForLetters }) => isForLetters).map(({ name }) => name));
    return {
      nowMs: system.clock.nowMs(),
      place: where,
      settings: sound.wrong,
      clients: clientsOf(own.manifest, folder, target ? 'pg' : '@google-cloud/firestore'),
      services: { pubsub: pubsubReach, ...(firestoreReach && { firestore: firestoreReach }), ...(delay.reach && { tasks: delay.reach }) },
      ...(postgres && { postgres }),
      topics,
      // Whoever reads dead letters is no consumer whose deadlines count.
      subscriptions: subscriptions.filter(
        (one) => named.includes(one.name) || !(letterTopics.has(topicIn(one.found, place)) || isMadeForDeadLetters(one)),
      ),
      consuming: {
        leaseMs: numbers.dedup.leaseMs,
        ttlSeconds: scope.keepsKeys ? numbers.dedup.ttlSeconds : Number.POSITIVE_INFINITY,
        gapTimeoutMs: numbers.fifo.gapTimeoutMs,
        startAt: settings.FIFO_START_AT === 'first-seen' ? Number.POSITIVE_INFINITY : Number(settings.FIFO_START_AT),
        sweepEveryMs: pullOptions.sweepEveryMs.default,
        relayPollMs: numbers.outbox.relayPollMs,
        fifo: Object.keys(environment).some((name) => name.startsWith('FIFO_'))
          ? { early: settings.FIFO_EARLY === 'nack' ? 'nack' : 'park', leaseMs: numbers.fifo.leaseMs }
          : undefined,
      },
      indexes,
      ...(fields && { fields }),
      outbox,
      ...streams,
      delay: delay.status,
      ...(delay.reach && answers(delay.reach) ? await attemptLimitsOf(runtime, place) : { attemptLimits: [] }),
      usesRedis: scope.usesRedis,
      hasRelease: settings.RELEASE_SERVICE !== '' || settings.RELEASE_URL !== '',
    };
  } finally {
    await within(system.clock, closeMs, 'SERVICE_UNAVAILABLE', 'closing', runtime.close()).catch(() => {});
  }
}

async function subscriptionsOf(pubsub: PubSub, named: readonly string[], place: Asking): Promise<readonly Subscription[]> {
  const all = async () => (await pubsub.getSubscriptions())[0].map(({ name }) => nameIn(name, place));
  const none = { unchecked: 'neither --subscription nor SUBSCRIPTION names it' };
  // A project in the cloud may have those of many others.
  const listed = named.length > 0 ? { value: named } : place.emulators.pubsub ? await told(place, all) : none;
  if ('unchecked' in listed) return [{ name: 'of the consumer', found: listed }];
  return await Promise.all(listed.value.map((name) => readSubscription(pubsub, name, place)));
}

const topicIn = (found: Subscription['found'], place: Place): string =>
  'value' in found && found.value ? nameIn(found.value.topic, place) : '';

/** As `connect` and this command create it: named after its topic, with the longest retention. No variable need name that topic. */
const isMadeForDeadLetters = ({ name, found }: Subscription): boolean =>
  'value' in found && found.value?.topic === name && found.value.facts.retentionSeconds === longestRetentionSeconds;

/** Each topic that something publishes to, once. */
function neededTopics(settings: Settings, subscriptions: readonly Subscription[], outbox: readonly OutboxStream[], place: Place): Need[] {
  const { DEAD_LETTER_TOPIC, FINAL_TOPIC, TARGET_TOPICS, FIFO_LANE_TOPIC, SINK } = settings;
  const needs: readonly (readonly [name: string, need: string, isForLetters?: true])[] = [
    [DEAD_LETTER_TOPIC, 'DEAD_LETTER_TOPIC sends dead letters there', true],
    ...subscriptions.map(
      ({ name, found }) =>
        [('value' in found && found.value?.deadLetterTopic) || '', `subscription ${name} sends dead letters there`, true] as const,
    ),
    ...subscriptions.flatMap(({ name, found }) =>
      'value' in found && !found.value ? [[name, `subscription ${name}, which is missing too, names no other`] as const] : [],
    ),
    [FINAL_TOPIC, 'FINAL_TOPIC is where delayed messages go when they are due'],
    ...TARGET_TOPICS.split(',').map((name) => [name, 'TARGET_TOPICS lets messages name it'] as const),
    [FIFO_LANE_TOPIC, 'FIFO_LANE_TOPIC is where diverted streams go'],
    [/^topic:(.+)/.exec(SINK)?.[1] ?? '', 'SINK publishes to it'],
    ...outbox.map(({ topic }) => [topic, 'messages for it wait in the outbox'] as const),
  ];
  const topics = new Map<string, Need>();
  for (const [given, need, isForLetters = false] of needs) {
    const name = nameIn(given, place);
    if (name !== '' && !topics.has(name)) topics.set(name, { name, need, isForLetters });
  }
  return [...topics.values()];
}

async function outboxOf({ streams: store }: Store<unknown>): Promise<readonly OutboxStream[]> {
  const untilMs = system.clock.nowMs() + restMs;
  const streams = await first(mostStreams, store.dueStreams(untilMs));
  const lowest = await Promise.all(streams.map((stream) => (stream === '' ? store.dueUnordered(untilMs, 1) : store.pending(stream, 1))));
  // Without the index of this query no counter carries a group.
  const carrying = store.dueCounters ? await first(mostStreams, store.dueCounters(untilMs)).catch(() => []) : [];
  const carried = await Promise.all(carrying.map(async (stream) => carriedBy((await store.look(stream, [])).state)?.entries[0]));
  return [...lowest.map(([found]) => found?.entry), ...carried].flatMap((entry) =>
    entry ? [{ stream: entry.stream, topic: entry.topic, dueAtMs: entry.nextAttemptAtMs }] : [],
  );
}

async function first<T>(most: number, items: AsyncIterable<T>): Promise<readonly T[]> {
  const found: T[] = [];
  for await (const item of items) if (found.push(item) === most) break;
  return found;
}

async function streamsOf(runtime: OpenRuntime, place: Asking): Promise<Pick<Facts, 'blocked' | 'parked'>> {
  const { consumer } = place;
  if (consumer === '') {
    const unnamed = { unchecked: 'neither --consumer nor CONSUMER says whose' };
    return { blocked: unnamed, parked: unnamed };
  }
  const [{ cursors }, commands] = await Promise.all([runtime.store(), runtime.streamCommands(consumer)]);
  const parked = async () => {
    const lowest = await first(mostStreams, cursors.due(consumer, system.clock.nowMs() + farMs));
    return await Promise.all(lowest.map(async ({ stream, dueAtMs }) => ({ status: await commands.status(stream), dueAtMs })));
  };
  const [blocked, others] = await Promise.all([told(place, () => commands.blocked()), told(place, parked)]);
  return { blocked, parked: others };
}

async function delayOf(
  { config, delays, tasks }: OpenRuntime,
  place: Asking,
): Promise<{ readonly status: Facts['delay']; readonly reach: Told<Reach> | undefined }> {
  if (config.delays.storesTasks) return { reach: undefined, status: await told(place, async () => (await delays.commands()).status(1)) };
  const [queue] = config.delays.queues;
  if (queue === undefined) return { reach: undefined, status: { unchecked: 'TASK_QUEUES is not set' } };
  const [{ scheduler }, commands] = await Promise.all([delays.services(), delays.commands(), tasks.load()]);
  const reach = await reachOf('tasks', place, () => scheduler.stateOf(queue));
  return { reach, status: answers(reach) ? await told(place, () => commands.status(1)) : { unchecked: 'Cloud Tasks was not reached' } };
}

async function attemptLimitsOf({ config, tasks }: OpenRuntime, place: Asking): Promise<Pick<Facts, 'attemptLimits' | 'unlimitedQueues'>> {
  const read = config.delays.queues.map(async (queue) => {
    const found = await told(place, () => tasks.getQueue(queue));
    return 'value' in found ? [{ queue, maxAttempts: attemptLimitOf(found.value) }] : [];
  });
  const queues = (await Promise.all(read)).flat();
  return {
    attemptLimits: queues.flatMap(({ queue, maxAttempts }) => (maxAttempts === undefined ? [] : [{ queue, maxAttempts }])),
    unlimitedQueues: queues.flatMap(({ queue, maxAttempts }) => (maxAttempts === undefined ? [queue] : [])),
  };
}

/** As Node looks for them: in the folder of the program, then in each one around it. */
function clientsOf({ dependencies, peerDependencies }: Asked['own']['manifest'], folder: string, database: string): Facts['clients'] {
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
