import { toolkitCommand } from '../../operator/diagnosis/toolkit-command.ts';
import { nothingListensAt } from '../../runtime/local/listening.ts';
import type { SubscriptionFix } from '../../shared/backends/transports/subscription.ts';
import { shortName } from '../../shared/core/names.ts';
import { quoted } from '../../shared/core/quoted.ts';
import type { Shell } from './action-commands.ts';
import { decideAttention } from './decide-attention.ts';
import { mismatchesOf } from './decide-consuming.ts';
import { decideFields, decideIndexes } from './decide-indexes.ts';
import { decidePostgres } from './decide-postgres.ts';
import { decideRetryQueues } from './decide-retry-queues.ts';
import type {
  CheckResult,
  Client,
  DeploymentLocation,
  Facts,
  Finding,
  FoundSubscription,
  Reach,
  ServiceName,
  Subscription,
  Told,
  Topic,
  Unchecked,
} from './facts.ts';
import { fixesFor } from './fixes.ts';
import { errorFinding, failed, merged, skipped } from './results.ts';

export type Diagnosis = Omit<Required<CheckResult>, 'checked'>;

/** The findings with their fixes, and what could not be checked. Each cause has one finding. */
export function diagnose(facts: Facts): Diagnosis {
  const parts = [
    settingsOf(facts),
    clientsOf(facts),
    servicesOf(facts),
    postgresOf(facts),
    { findings: facts.heldWork ?? [] },
    ...facts.topics.map((topic) => decideTopic(topic, facts.place)),
    ...facts.subscriptions.map((one) =>
      decideSubscription(one, facts.place, (found) => mismatchFindings(facts, one.name, found)),
    ),
    decideIndexes(facts.indexes),
    facts.fields ? decideFields(facts.fields) : {},
    attentionOf(facts),
    decideRetryQueues(facts),
    limitsOf(facts),
    redisOf(facts),
  ];
  const { findings, notChecked, notes } = merged(parts);
  return { findings: withoutDuplicates(findings), notChecked, notes };
}

export const postgresOf = ({ postgres, place }: Facts): CheckResult =>
  postgres && place.postgres ? decidePostgres(postgres, place.postgres, isLocal(place)) : {};

/** Removes duplicate findings, because two rules may ask for the same change. */
const withoutDuplicates = (findings: readonly Finding[]): Finding[] =>
  findings.filter(
    ({ what, command }, index) =>
      findings.findIndex((other) => other.what === what && other.command === command) === index,
  );

export const settingsOf = ({ settings }: Pick<Facts, 'settings'>): CheckResult => ({
  findings: settings.map(({ name, why }) => {
    const [advice, command] = why.startsWith('RELEASE_ACCOUNT is not set')
      ? [
          'Set it to the account whose tokens the tasks carry',
          'export RELEASE_ACCOUNT=EMAIL-OF-THE-ACCOUNT',
        ]
      : ['No program starts with this value; unset it to use the default', `unset ${name}`];
    return errorFinding(`setting ${name}`, `${why}. ${advice}`, command);
  }),
});

const clientsOf = ({ clients }: Facts): CheckResult => ({
  findings: clients
    .filter((client) => !isSupportedVersion(client))
    .map(({ name, installed, range }) => ({
      level: 'warning',
      what: `package ${name}`,
      why: `version ${installed} is installed here; the toolkit supports ${range}`,
      command: `npm install ${quoted(`${name}@${range}`)}`,
    })),
});

const numbersOf = (version: string): readonly number[] =>
  (version.match(/\d+/g) ?? []).slice(0, 3).map(Number);

function isBefore(one: string, other: string): boolean {
  const [own, its] = [numbersOf(one), numbersOf(other)];
  const at = its.findIndex((number, index) => number !== (own[index] ?? 0));
  return at !== -1 && (own[at] ?? 0) < (its[at] ?? 0);
}

/**
 * Whether the installed version satisfies a range. Supports `^`, `>=` with an optional `<`, and
 * `||`. A bare version is treated like `^`: later versions with the same major number match.
 */
const isSupportedVersion = ({ installed, range }: Client): boolean =>
  range.split('||').some((part) => {
    const [least = '', below] = part.split('<');
    if (isBefore(installed, least)) return false;
    if (part.trim().startsWith('>=')) return below === undefined || isBefore(installed, below);
    return numbersOf(installed)[0] === numbersOf(least)[0];
  });

const serviceNames: Readonly<Record<ServiceName, string>> = {
  pubsub: 'Pub/Sub',
  firestore: 'Firestore',
  tasks: 'Cloud Tasks',
};

export function servicesOf({ services, place }: Pick<Facts, 'services' | 'place'>) {
  const fixes = fixesFor(place);
  const check = ([name, reach]: [ServiceName, Told<Reach>]): CheckResult => {
    const [what, address] = [serviceNames[name], place.emulators[name]];
    if ('unchecked' in reach) return skipped(what, reach.unchecked);
    switch (reach.value) {
      case 'answers':
        return {};
      case 'silent':
        return failed(what, nothingListensAt(address), fixes.startEmulator());
      case 'slow':
        return failed(
          what,
          `${address} accepts connections, but did not respond in time. It may be busy, or another program`,
          'PROBE_TIMEOUT_MS=60000 npx pubsub-toolkit doctor',
        );
      case 'disabled':
        return failed(
          what,
          `its API is not enabled in project ${place.projectId}`,
          fixes.enable(name),
        );
      case 'stranger':
        return failed(what, 'no valid credentials were found', fixes.login());
      case 'elsewhere':
        return failed(
          what,
          'its emulator variable is not set, so this shell mixes emulators with Google Cloud',
          fixes.useEmulator(name),
        );
      case 'missing':
        return failed(
          what,
          `project ${place.projectId} has no database ${place.database}; choose a LOCATION near your services, since it cannot be changed later`,
          fixes.createDatabase(),
        );
    }
  };
  return merged((Object.entries(services) as [ServiceName, Told<Reach>][]).map(check));
}

export function decideTopic(topic: Topic, place: DeploymentLocation): CheckResult {
  const { name, need, isForLetters, subscriptions } = topic;
  const fixes = fixesFor(place);
  const what = `topic ${name}`;
  const subscribe = fixes.createSubscription(shortName(name), name, 'deadLetters');
  if ('unchecked' in subscriptions) return skipped(what, subscriptions.unchecked);
  if (subscriptions.value === undefined) {
    const create = fixes.createTopic(name);
    const command = isForLetters ? `${create} && ${subscribe}` : create;
    return failed(what, `it does not exist, but ${need}`, command);
  }
  return isForLetters && subscriptions.value.length === 0
    ? failed(what, 'it has no subscription, so Pub/Sub drops what is published to it', subscribe)
    : {};
}

/** Pub/Sub's name for the topic of a subscription whose topic was deleted. */
const deletedTopic = '_deleted-topic_';

/** @param check returns the findings of a subscription that exists and has a topic */
export function decideSubscription(
  { name, found, registeredTopic, use }: Subscription,
  place: DeploymentLocation,
  check: (found: FoundSubscription) => readonly Finding[],
): CheckResult {
  const fixes = fixesFor(place);
  const what = `subscription ${name}`;
  if ('unchecked' in found) return skipped(what, found.unchecked);
  if (found.value === undefined) {
    const why = `it does not exist${registeredTopic ? '' : ". Check the topic's name in this command"}`;
    return failed(
      what,
      why,
      fixes.createSubscription(name, registeredTopic || shortName(name), use),
    );
  }
  if (found.value.topic === deletedTopic) {
    const why =
      'its topic was deleted, so it gets no new messages. This command also deletes its backlog';
    return failed(what, why, fixes.deleteSubscription(name));
  }
  return registeredTopic === undefined ? { findings: check(found.value) } : {};
}

/**
 * Checks a subscription's deadlines, retention, dead-letter policy and ordering, with the rules
 * that consumers apply when they start.
 */
function mismatchFindings(
  { consuming, subscriptions, place }: Facts,
  name: string,
  found: FoundSubscription,
): Finding[] {
  const own = subscriptions.find((one) => one.name === name)?.consuming;
  return mismatchesOf(found.facts, own ?? consuming).map(({ level, text, fix }) => ({
    level: level === 'refuse' ? 'error' : 'warning',
    what: `subscription ${name}`,
    why: text,
    command: changeFor(fix, name, found, fixesFor(place)),
  }));
}

/**
 * Pub/Sub's maximum of delivery attempts. With the suggested back-off, the attempts last for hours.
 */
const mostAttempts = 100;

/** The command that applies a fix. */
export function changeFor(
  fix: SubscriptionFix,
  name: string,
  { topic, deadLetterTopic }: FoundSubscription,
  fixes: ReturnType<typeof fixesFor>,
): string {
  switch (fix.change) {
    case 'ttlSeconds':
      return `export DEDUP_TTL_SECONDS=${fix.atLeast}`;
    case 'leaseMs':
      return `export DEDUP_LEASE_MS=${fix.atLeast}`;
    case 'addAttempts':
      return fixes.changeSubscription(name, { topic: deadLetterTopic, attempts: mostAttempts });
    case 'addBackOff':
      return fixes.changeSubscription(name);
    case 'removeDeadLetterPolicy':
      return fixes.keepDeadLetters(name);
    case 'removeOrdering':
      // Pub/Sub cannot change the ordering of an existing subscription.
      return `${fixes.deleteSubscription(name)} && ${fixes.createSubscription(name, topic, 'unordered')}`;
  }
}

/**
 * Reports dead-letter subscriptions as not checked. Without the database their messages cannot be
 * imported, and only `redrive` can list them.
 */
function uncheckedDeadLetters(topics: Facts['topics']): Unchecked[] {
  const boxes = topics.flatMap(({ isForLetters, subscriptions }) =>
    isForLetters && 'value' in subscriptions ? (subscriptions.value ?? []) : [],
  );
  return [...new Set(boxes)].map((subscription) => ({
    what: `dead letters in ${subscription}`,
    why: 'they were not pulled. This command lists them',
    command: toolkitCommand('redrive', { subscription, list: true }),
  }));
}

export const isLocal = ({ emulators }: DeploymentLocation): boolean =>
  Object.keys(emulators).length > 0;
export const shellOf = ({ projectId, emulators }: DeploymentLocation): Shell => ({
  projectId,
  tasksEmulator: emulators.tasks,
});

function attentionOf({ attention, without, topics, place, heldWork = [] }: Facts): CheckResult {
  const absent = Object.entries({ outbox: without.outbox, streams: without.streams }).flatMap(
    ([what, why]) => (why ? [{ what, why }] : []),
  );
  const unread = (whats: readonly string[], why: string) =>
    whats.filter((what) => !absent.some((one) => one.what === what)).map((what) => ({ what, why }));
  if ('unchecked' in attention) {
    const stored = unread(
      ['outbox', 'streams', 'delayed messages', 'handlers', 'dead letters'],
      attention.unchecked,
    );
    return { notChecked: [...absent, ...stored, ...uncheckedDeadLetters(topics)] };
  }
  const { findings, notChecked, notes } = decideAttention(attention.value, shellOf(place));
  // If the database may be a copy, the toolkit holds back messages for the original project's
  // topics. Omit the findings that these are overdue, because the usual fix would not publish them.
  const isHeld = ({ topic = '', consumer }: Pick<Finding, 'topic' | 'consumer'>) =>
    !consumer && heldWork.some(({ heldTopics }) => heldTopics.includes(topic));
  // A deployment without the outbox has no outbox indexes, so some queries are expected to fail. Do
  // not report those as "not checked".
  return {
    findings: findings.filter((one) => ![one, ...(one.problems ?? [])].every(isHeld)),
    notes,
    notChecked: [
      ...absent,
      ...notChecked.filter(({ what }) => !(without.outbox && what === 'some lists')),
    ],
  };
}

export function stoppedQueue(queue: string, state: string, place: DeploymentLocation): Finding {
  const fixes = fixesFor(place);
  const isMissing = state === 'missing';
  const deleted = isMissing
    ? '. Cloud Tasks rejects the name of a deleted queue for days: then TASK_QUEUES must name a new one'
    : '';
  const why = `it is ${state}, so its delayed messages wait for a worker or a scheduled call, and handler-less ones are not published${deleted}`;
  const command = isMissing ? fixes.createQueue(queue) : fixes.resumeQueue(queue);
  return errorFinding(`queue ${queue}`, why, command);
}

/**
 * Warns of Google Cloud defaults that drop messages after days. Skipped on an emulator, which never
 * runs that long.
 */
const limitsOf = (facts: Facts): CheckResult =>
  isLocal(facts.place) ? {} : lossyDefaultsOf(facts);

export function lossyDefaultsOf({
  subscriptions,
  attemptLimits = [],
  place,
}: Pick<Facts, 'subscriptions' | 'attemptLimits' | 'place'>): CheckResult {
  const fixes = fixesFor(place);
  const expiring = subscriptions.filter(({ found }) => 'value' in found && found.value?.expires);
  return {
    findings: [
      ...expiring.map(({ name }) => ({
        what: `subscription ${name}`,
        why: 'it expires, so Pub/Sub deletes it with its messages once it has been idle for long enough',
        command: fixes.removeExpiry(name),
      })),
      ...attemptLimits.map(({ queue, maxAttempts }) => ({
        what: `queue ${queue}`,
        why: `it drops a task after ${maxAttempts} attempts. Its message then waits for a worker or a scheduled call, and a handler-less one is lost`,
        command: fixes.removeAttemptLimit(queue),
      })),
    ].map((finding) => ({ level: 'warning', ...finding })),
  };
}

/** Reports Redis as not checked, because testing Redis needs a write. */
export const redisOf = ({ usesRedis }: Pick<Facts, 'usesRedis'>): CheckResult =>
  usesRedis
    ? skipped(
        'Redis',
        'testing it needs a write, which consumers do when they start',
        'redis-cli -u "$REDIS_URL" ping',
      )
    : {};
