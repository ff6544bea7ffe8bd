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
import {
  type CheckResult,
  type Client,
  type DeploymentLocation,
  type Facts,
  type Finding,
  type FoundSubscription,
  merged,
  type Reach,
  type ServiceName,
  type Told,
  type Unchecked,
} from './facts.ts';
import { fixesFor } from './fixes.ts';

export type Diagnosis = Omit<Required<CheckResult>, 'checked'>;

/** The findings with their fixes, and what could not be checked. Each cause has one finding. */
export function diagnose(facts: Facts): Diagnosis {
  const parts = [
    settingsOf(facts),
    clientsOf(facts),
    servicesOf(facts),
    facts.postgres && facts.place.postgres
      ? decidePostgres(facts.postgres, facts.place.postgres, isLocal(facts.place))
      : {},
    { findings: facts.heldWork ?? [] },
    topicsOf(facts),
    subscriptionsOf(facts),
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

type Part = Partial<Diagnosis>;

/** Removes duplicate findings, because two rules may ask for the same change. */
const withoutDuplicates = (findings: readonly Finding[]): Finding[] =>
  findings.filter(
    ({ what, command }, index) =>
      findings.findIndex((other) => other.what === what && other.command === command) === index,
  );

export const settingsOf = ({ settings }: Pick<Facts, 'settings'>): Part => ({
  findings: settings.map(({ name, why }) => ({
    level: 'error',
    what: `setting ${name}`,
    ...(why.startsWith('RELEASE_ACCOUNT is not set')
      ? {
          why: `${why}. Set it to the account whose tokens the tasks carry`,
          command: 'export RELEASE_ACCOUNT=EMAIL-OF-THE-ACCOUNT',
        }
      : {
          why: `${why}. No program starts with this value; unset it to use the default`,
          command: `unset ${name}`,
        }),
  })),
});

const clientsOf = ({ clients }: Facts): Part => ({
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

export function servicesOf({ services, place }: Pick<Facts, 'services' | 'place'>): Part {
  const fixes = fixesFor(place);
  const [findings, notChecked]: [Finding[], Unchecked[]] = [[], []];
  const found = (name: ServiceName, reach: Reach): Omit<Finding, 'level' | 'what'> | undefined => {
    switch (reach) {
      case 'answers':
        return undefined;
      case 'silent':
        return {
          why: nothingListensAt(place.emulators[name]),
          command: fixes.startEmulator(),
        };
      case 'slow':
        return {
          why: `${place.emulators[name]} accepts connections, but did not respond in time. It may be busy, or another program`,
          command: 'PROBE_TIMEOUT_MS=60000 npx pubsub-toolkit doctor',
        };
      case 'disabled':
        return {
          why: `its API is not enabled in project ${place.projectId}`,
          command: fixes.enable(name),
        };
      case 'stranger':
        return { why: 'no valid credentials were found', command: fixes.login() };
      case 'elsewhere':
        return {
          why: 'its emulator variable is not set, so this shell mixes emulators with Google Cloud',
          command: fixes.useEmulator(name),
        };
      case 'missing':
        return {
          why: `project ${place.projectId} has no database ${place.database}; choose a LOCATION near your services, since it cannot be changed later`,
          command: fixes.createDatabase(),
        };
    }
  };
  for (const [name, told] of Object.entries(services) as [ServiceName, Told<Reach>][]) {
    const what = serviceNames[name];
    if ('unchecked' in told) notChecked.push({ what, why: told.unchecked });
    else {
      const wrong = found(name, told.value);
      if (wrong) findings.push({ level: 'error', what, ...wrong });
    }
  }
  return { findings, notChecked };
}

export function topicsOf({ topics, place }: Pick<Facts, 'topics' | 'place'>): Part {
  const fixes = fixesFor(place);
  const [findings, notChecked]: [Finding[], Unchecked[]] = [[], []];
  for (const { name, need, isForLetters, subscriptions } of topics) {
    const what = `topic ${name}`;
    const subscribe = fixes.createSubscription(shortName(name), name, 'deadLetters');
    if ('unchecked' in subscriptions) notChecked.push({ what, why: subscriptions.unchecked });
    else if (subscriptions.value === undefined) {
      const create = fixes.createTopic(name);
      findings.push({
        level: 'error',
        what,
        why: `it does not exist, but ${need}`,
        command: isForLetters ? `${create} && ${subscribe}` : create,
      });
    } else if (isForLetters && subscriptions.value.length === 0)
      findings.push({
        level: 'error',
        what,
        why: 'it has no subscription, so Pub/Sub drops what is published to it',
        command: subscribe,
      });
  }
  return { findings, notChecked };
}

/** Pub/Sub's name for the topic of a subscription whose topic was deleted. */
const deletedTopic = '_deleted-topic_';

const subscriptionsOf = (facts: Facts): Part =>
  usableSubscriptionsOf(facts, (name, found) => mismatchFindings(facts, name, found));

/** @param check returns the findings of a subscription that exists and has a topic */
export function usableSubscriptionsOf(
  { subscriptions, place }: Pick<Facts, 'subscriptions' | 'place'>,
  check: (name: string, found: FoundSubscription) => readonly Finding[],
): Part {
  const fixes = fixesFor(place);
  const [findings, notChecked]: [Finding[], Unchecked[]] = [[], []];
  for (const { name, found, registeredTopic, use } of subscriptions) {
    const what = `subscription ${name}`;
    if ('unchecked' in found) notChecked.push({ what, why: found.unchecked });
    else if (found.value === undefined)
      findings.push({
        level: 'error',
        what,
        why: `it does not exist${registeredTopic ? '' : ". Check the topic's name in this command"}`,
        command: fixes.createSubscription(name, registeredTopic || shortName(name), use),
      });
    else if (found.value.topic === deletedTopic)
      findings.push({
        level: 'error',
        what,
        why: 'its topic was deleted, so it gets no new messages. This command also deletes its backlog',
        command: fixes.deleteSubscription(name),
      });
    else if (registeredTopic === undefined) findings.push(...check(name, found.value));
  }
  return { findings, notChecked };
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

function attentionOf({ attention, without, topics, place, heldWork = [] }: Facts): Part {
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
  return {
    level: 'error',
    what: `queue ${queue}`,
    why,
    command: isMissing ? fixes.createQueue(queue) : fixes.resumeQueue(queue),
  };
}

/**
 * Warns of Google Cloud defaults that drop messages after days. Skipped on an emulator, which never
 * runs that long.
 */
const limitsOf = (facts: Facts): Part => (isLocal(facts.place) ? {} : lossyDefaultsOf(facts));

export function lossyDefaultsOf({
  subscriptions,
  attemptLimits = [],
  place,
}: Pick<Facts, 'subscriptions' | 'attemptLimits' | 'place'>): Part {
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
export const redisOf = ({ usesRedis }: Pick<Facts, 'usesRedis'>): Part =>
  usesRedis
    ? {
        notChecked: [
          {
            what: 'Redis',
            why: 'testing it needs a write, which consumers do when they start',
            command: 'redis-cli -u "$REDIS_URL" ping',
          },
        ],
      }
    : {};
