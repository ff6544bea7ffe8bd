import { dirname, join } from 'node:path';
import type { PubSub } from '@google-cloud/pubsub';
import { consumersNamed } from '../../operator/names/decide-consumers.ts';
import { operatorOf } from '../../operator/operator.ts';
import { functionKindOf } from '../../operator/subscriptions/decide-function.ts';
import { retiredAs } from '../../operator/subscriptions/standing.ts';
import { configOf } from '../../runtime/config/config.ts';
import type { Settings } from '../../runtime/config/settings.ts';
import { type OpenRuntime, openRuntime } from '../../runtime/open.ts';
import { cloudAdmin } from '../../shared/backends/google/admin.ts';
import {
  attemptLimitOf,
  longestRetentionSeconds,
} from '../../shared/backends/google/safe-resources.ts';
import { errorCodeOf } from '../../shared/core/errors.ts';
import { shortName } from '../../shared/core/names.ts';
import { quoted } from '../../shared/core/quoted.ts';
import { system, waitAtMost } from '../../shared/core/time.ts';
import type { RegisteredSubscription, Registry } from '../../shared/registry/registry.ts';
import { manifestIn, type ownPackage } from '../command-line/package-folder.ts';
import { type Asking, answers, nameIn, placeOf, reachOf, told } from './ask.ts';
import { consumingOf, hasVariablesOf } from './decide-consuming.ts';
import { isReadable } from './decide-postgres.ts';
import type { Scope } from './decide-scope.ts';
import type { DeploymentLocation, Facts, Reach, Subscription, Told } from './facts.ts';
import { heldWorkFindings } from './held-work.ts';
import { fieldsOf, indexesOf } from './read-indexes.ts';
import { type PostgresTarget, readPostgres } from './read-postgres.ts';
import { type Need, readSubscription, readTopic } from './read-pubsub.ts';
import { readRetryQueues } from './read-retry-queues.ts';
import { type SoundSettings, soundSettings } from './sound-settings.ts';
import { type DeployedFunction, queuesOf } from './terraform-output.ts';

export type Asked = {
  readonly sound: SoundSettings;
  readonly scope: Scope;
  /**
   * The subscriptions to check. If empty, doctor checks those that services have recorded in the
   * database or, on an emulator, all subscriptions.
   */
  readonly subscriptions: readonly string[];
  readonly functions?: readonly DeployedFunction[];
  readonly postgres?: PostgresTarget | undefined;
  readonly own: ReturnType<typeof ownPackage>;
  /** The folder of the user's program. */
  readonly folder: string;
  readonly say: (step: string) => void;
};

type CheckedFunction = DeployedFunction & { readonly sound: SoundSettings };

const closeMs = 1_000;
const mostEntries = 50;
/**
 * How far ahead to look for outbox entries. A relay postpones an entry that it cannot publish by
 * five minutes at most.
 */
const outboxLookAheadMs = 600_000;
/**
 * Diagnosing stuck messages takes many requests in sequence, so it gets this many times the timeout
 * of a single call.
 */
const diagnosisTimeoutFactor = 12;

/** Queries the services concurrently, and changes nothing. */
export async function gatherFacts({
  sound,
  scope,
  subscriptions: named,
  functions: deployed = [],
  postgres: target,
  own,
  folder,
  say,
}: Asked): Promise<Facts> {
  const functions = deployed.map((one) => ({ ...one, sound: soundSettings(one.variables) }));
  const { settings } = sound;
  const allQueues = [...new Set([...settings.TASK_QUEUES.split(','), ...queuesOf(functions)])];
  const environment = { ...sound.environment, TASK_QUEUES: allQueues.filter(Boolean).join(',') };
  const { without } = scope;
  const where = placeOf(settings, environment, own.folder, target?.place);
  const place = { ...where, timeoutMs: Number(settings.PROBE_TIMEOUT_MS) };
  const runtime = openRuntime(configOf('doctor', environment, { postgres: target?.address }), {
    keptRegistries: new Map(),
    log: { debug() {}, info() {}, warn() {}, error() {} },
  });
  const operator = operatorOf(runtime);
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
    // Reject a subscription of another project. The findings about stored work would otherwise
    // describe a different subscription with the same short name.
    for (const name of 'value' in resolved && isPubsub ? named : [])
      await operator.subscriptions.checkProject(name).catch((error: unknown) => {
        if (errorCodeOf(error) === 'INVALID_SETTINGS') throw error;
      });
    const registry = 'value' in resolved ? resolved.value.registry : { subscriptions: [] };
    const consumers = consumersNamed(settings.CONSUMER, registry.subscriptions);
    const registered = registry.subscriptions.filter(({ name, consumer }) =>
      named.length > 0
        ? named.some((one) => shortName(one) === name)
        : settings.CONSUMER === '' || consumers.includes(consumer),
    );
    const queues = 'value' in resolved ? resolved.value.queues : runtime.config.delays.namedQueues;
    const narrowing = {
      subscriptions: named,
      storesLetters: !without.deadLetters,
      hasPubsub: isPubsub,
    };
    const located = await Promise.all(
      registered.map(async (one) => {
        const found = await told(place, () => operator.subscriptions.pubsubNameOf(one));
        return 'value' in found ? { ...one, name: found.value } : one;
      }),
    );
    const pushed = functions.flatMap(({ subscription }) => nameIn(subscription, place) || []);
    const names = { named, pushed, isNarrowed: settings.CONSUMER !== '' || pushed.length > 0 };
    const [listed, indexes, outbox, attention, tasks] = await Promise.all([
      isPubsub ? subscriptionsOf(pubsub, names, located, place) : [],
      firestore && isFirestore ? indexesOf(firestore, place, scope) : [],
      hasDatabase && !without.outbox ? told(place, () => outboxTopicsOf(runtime)) : unread,
      hasDatabase
        ? told(
            { ...place, timeoutMs: place.timeoutMs * diagnosisTimeoutFactor },
            () => operator.attention(narrowing),
            [],
            'datastore.viewer',
          )
        : unread,
      hasDatabase ? tasksReachOf(runtime, queues, place) : undefined,
    ]);
    const retired = 'value' in attention ? attention.value.standing.retired : [];
    const deleted = retired.flatMap(({ name, why }) => (why === 'deleted' ? name : []));
    const subscriptions = listed
      .filter(
        ({ name }) =>
          named.length > 0 || pushed.includes(name) || !deleted.includes(shortName(name)),
      )
      .map((one) => withFunctionSettings(one, functions, registry, sound));
    say('reading topics and TTL policies');
    const fields = isFirestore && (await fieldsOf(cloudAdmin(place), indexes, place, scope));
    const current = registered.filter((one) => !retiredAs(retired, one));
    const outboxTopics = 'value' in outbox ? outbox.value : [];
    const needs = neededTopics(
      [settings, ...functions.map((one) => one.sound.settings)],
      subscriptions,
      current,
      outboxTopics,
      place,
    );
    const topics = isPubsub
      ? await Promise.all(needs.map((need) => readTopic(pubsub, need, place)))
      : [];
    const letterTopics = new Set([
      ...needs.filter(({ isForLetters }) => isForLetters).map(({ name }) => name),
      ...current.flatMap(({ deadLetterTopic }) => nameIn(deadLetterTopic, place) || []),
    ]);
    const held = hasDatabase
      ? await told(place, () => heldWorkFindings(runtime, outboxTopics))
      : unread;
    return {
      place: where,
      ...('value' in held && { heldWork: held.value }),
      settings: [
        ...functions.flatMap(({ name, sound: { wrong } }) =>
          wrong.map((one) => ({ ...one, why: `${one.why} (function ${name})` })),
        ),
        ...sound.wrong,
      ],
      clients: clientsOf(own.manifest, folder, target ? 'pg' : '@google-cloud/firestore'),
      services: {
        pubsub: pubsubReach,
        ...(firestoreReach && { firestore: firestoreReach }),
        ...(tasks && { tasks }),
      },
      ...(postgres && { postgres }),
      topics,
      // Omit dead-letter subscriptions unless they were named: consumer rules do not apply to them.
      subscriptions: subscriptions
        .filter(
          (one) =>
            named.includes(one.name) ||
            !(letterTopics.has(topicIn(one.found, place)) || isMadeForDeadLetters(one)),
        )
        .map((one) =>
          letterTopics.has(one.registeredTopic || one.name) ? { ...one, use: 'deadLetters' } : one,
        ),
      consuming: consumingOf(sound, scope.kind),
      indexes,
      ...(fields && { fields }),
      attention,
      without,
      ...(tasks && answers(tasks)
        ? await attemptLimitsOf(runtime, queues, place)
        : { attemptLimits: [] }),
      retryQueues: await readRetryQueues(runtime, current, queues, place),
      usesRedis: scope.usesRedis,
    };
  } finally {
    await waitAtMost(system.clock, closeMs, runtime.close());
  }
}

/** The subscription of a function is compared only with the variables of that function. */
function withFunctionSettings(
  subscription: Subscription,
  functions: readonly CheckedFunction[],
  registry: Pick<Registry, 'subscriptions'>,
  shell: SoundSettings,
): Subscription {
  const { name, found, registeredTopic } = subscription;
  if (!('value' in found)) return subscription;
  const own = functions.find((one) => shortName(one.subscription) === shortName(name));
  if (!found.value) {
    const isOfShell = registeredTopic === undefined && hasVariablesOf(shell, name);
    const sound = own?.sound ?? (isOfShell ? shell : undefined);
    const kind = own?.kind ?? functionKindOf(name, '', registry);
    const isUnordered = kind === 'delay' || sound?.settings.FIFO_EARLY === 'nack';
    return isUnordered ? { ...subscription, use: 'unordered' } : subscription;
  }
  if (own) return { name, found, consuming: consumingOf(own.sound, own.kind) };
  const { push, topic } = found.value;
  const kind = push && functionKindOf(name, push.account, registry);
  if (!kind || registeredTopic !== undefined) return subscription;
  return kind === 'delay' || hasVariablesOf(shell, name)
    ? { name, found, consuming: consumingOf(shell, kind) }
    : { name, found, registeredTopic: topic };
}

type Names = {
  readonly named: readonly string[];
  /** The subscriptions of the functions in Terraform's outputs. */
  readonly pushed: readonly string[];
  readonly isNarrowed: boolean;
};

async function subscriptionsOf(
  pubsub: PubSub,
  { named, pushed, isNarrowed }: Names,
  registered: readonly RegisteredSubscription[],
  place: Asking,
): Promise<readonly Subscription[]> {
  const readNamed = async (name: string): Promise<Subscription> => {
    // A service that uses `connect` is configured by options in its code, so this shell's variables
    // cannot be used to check its subscription.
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
  for (const name of pushed) if (!topics.has(name)) topics.set(name, '');
  const all = async () =>
    (await pubsub.getSubscriptions())[0].map(({ name }) => nameIn(name, place));
  const none =
    topics.size > 0
      ? { value: [] }
      : { unchecked: 'none is registered, and neither --subscription nor SUBSCRIPTION names one' };
  // Check all subscriptions of the project only on an emulator: a project in the cloud may have the
  // subscriptions of many other programs.
  const others =
    place.emulators.pubsub && !(isNarrowed && topics.size > 0)
      ? await told(place, all, [], 'pubsub.viewer')
      : none;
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

const topicIn = (found: Subscription['found'], place: DeploymentLocation): string =>
  'value' in found && found.value ? nameIn(found.value.topic, place) : '';

/**
 * Whether a subscription looks like the dead-letter subscriptions that `connect` and doctor's fixes
 * create: named after its topic, with the longest retention. No variable has to name that topic.
 */
const isMadeForDeadLetters = ({ name, found }: Subscription): boolean =>
  'value' in found &&
  found.value?.topic === name &&
  found.value.facts.retentionSeconds === longestRetentionSeconds;

/** The topics that anything publishes to, without duplicates. */
function neededTopics(
  services: readonly Settings[],
  subscriptions: readonly Subscription[],
  registered: readonly RegisteredSubscription[],
  outbox: readonly string[],
  place: DeploymentLocation,
): Need[] {
  const topics = new Map<string, Need>();
  const add = (given: string, need: string, isForLetters = false) => {
    const name = nameIn(given, place);
    if (name !== '' && !topics.has(name)) topics.set(name, { name, need, isForLetters });
  };
  const addForLetters = (topic: string, sender: string) =>
    add(topic, `${sender} sends dead letters there`, true);
  for (const settings of services) addForLetters(settings.DEAD_LETTER_TOPIC, 'DEAD_LETTER_TOPIC');
  for (const { name, found } of subscriptions)
    if ('value' in found && found.value)
      addForLetters(found.value.deadLetterTopic, `subscription ${name}`);
  for (const { name, found, registeredTopic } of subscriptions)
    if ('value' in found && !found.value)
      add(registeredTopic || name, `subscription ${name} needs a topic`);
  for (const { FINAL_TOPIC, TARGET_TOPICS, FIFO_LANE_TOPIC, SINK } of services) {
    add(FINAL_TOPIC, 'FINAL_TOPIC is where delayed messages go when they are due');
    for (const name of TARGET_TOPICS.split(',')) add(name, 'TARGET_TOPICS lets messages name it');
    add(FIFO_LANE_TOPIC, 'FIFO_LANE_TOPIC is where diverted streams go');
    add(/^topic:(.+)/.exec(SINK)?.[1] ?? '', 'SINK publishes to it');
  }
  for (const { consumer, deadLetterTopic, storesDeadLetters } of registered)
    if (!storesDeadLetters) addForLetters(deadLetterTopic, `consumer ${quoted(consumer)}`);
  for (const topic of outbox) add(topic, 'messages for it wait in the outbox');
  return [...topics.values()];
}

async function outboxTopicsOf({ store }: OpenRuntime): Promise<readonly string[]> {
  const queries = (await store()).inspect.begin();
  return (
    await queries.dueEntries((await queries.fetchNowMs()) + outboxLookAheadMs, mostEntries)
  ).rows.map(({ topic }) => topic);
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
    unlimitedQueues: queues.filter((one) => one.maxAttempts === undefined).map((one) => one.queue),
  };
}

/**
 * Finds the installed clients as Node does: in the program's folder, then in each parent folder.
 */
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
