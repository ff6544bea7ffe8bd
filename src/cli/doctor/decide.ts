import type { DelayStatus } from '../../shared/delay/status.ts';
import type { Blocked } from '../../shared/fifo/cursor.ts';
import { isStoredQueue } from '../../shared/retries/stored-tasks.ts';
import { checkFifoSubscription, checkSubscription } from '../../shared/transports/subscription.ts';
import { quoted } from '../command-line/quoted.ts';
import { decideFields } from './decide-fields.ts';
import { decidePostgres } from './decide-postgres.ts';
import type {
  Client,
  Facts,
  Finding,
  FoundSubscription,
  Index,
  OutboxStream,
  ParkedStream,
  Place,
  Reach,
  ServiceName,
  Told,
  Unchecked,
} from './facts.ts';
import { fixesFor } from './fixes.ts';

export type Diagnosis = { readonly findings: readonly Finding[]; readonly notChecked: readonly Unchecked[] };

/** The findings with their fixes, and what could not be checked. Each cause has one finding. */
export function diagnose(facts: Facts): Diagnosis {
  const parts = [
    settingsOf(facts),
    clientsOf(facts),
    servicesOf(facts),
    facts.postgres && facts.place.postgres ? decidePostgres(facts.postgres, facts.place.postgres) : {},
    topicsOf(facts),
    subscriptionsOf(facts),
    lettersOf(facts),
    indexesOf(facts),
    fieldSettingsOf(facts),
    outboxOf(facts),
    streamsOf(facts),
    delayOf(facts),
    limitsOf(facts),
    redisOf(facts),
  ];
  return { findings: once(parts.flatMap(({ findings = [] }) => findings)), notChecked: parts.flatMap(({ notChecked = [] }) => notChecked) };
}

type Part = Partial<Diagnosis>;

/** Two rules may ask for the same change. */
const once = (findings: readonly Finding[]): Finding[] =>
  findings.filter(({ what, command }, index) => findings.findIndex((other) => other.what === what && other.command === command) === index);

export const settingsOf = ({ settings }: Pick<Facts, 'settings'>): Part => ({
  findings: settings.map(({ name, why }) => ({
    level: 'error',
    what: `setting ${name}`,
    ...(why.startsWith('RELEASE_ACCOUNT is not set')
      ? { why: `${why}. Set it to the account whose tokens the tasks carry`, command: 'export RELEASE_ACCOUNT=EMAIL-OF-THE-ACCOUNT' }
      : { why: `${why}. No program starts with this value; unset it to use the default`, command: `unset ${name}` }),
  })),
});

const clientsOf = ({ clients }: Facts): Part => ({
  findings: clients
    .filter((client) => !fits(client))
    .map(({ name, installed, range }) => ({
      level: 'warning',
      what: `package ${name}`,
      why: `version ${installed} is installed here; the toolkit supports ${range}`,
      command: `npm install ${quoted(`${name}@${range}`)}`,
    })),
});

const numbersOf = (version: string): readonly number[] => (version.match(/\d+/g) ?? []).slice(0, 3).map(Number);

function isBefore(one: string, other: string): boolean {
  const [own, its] = [numbersOf(one), numbersOf(other)];
  const at = its.findIndex((number, index) => number !== (own[index] ?? 0));
  return at !== -1 && (own[at] ?? 0) < (its[at] ?? 0);
}

/** Whether a version is in a range: of a version, `^` or `>=` before it, and `||`. Of a version alone later ones of its first number do as well. */
const fits = ({ installed, range }: Client): boolean =>
  range.split('||').some((part) => {
    const [least = '', below] = part.split('<');
    if (isBefore(installed, least)) return false;
    if (part.trim().startsWith('>=')) return below === undefined || isBefore(installed, below);
    return numbersOf(installed)[0] === numbersOf(least)[0];
  });

const serviceNames: Readonly<Record<ServiceName, string>> = { pubsub: 'Pub/Sub', firestore: 'Firestore', tasks: 'Cloud Tasks' };

export function servicesOf({ services, place }: Pick<Facts, 'services' | 'place'>): Part {
  const fixes = fixesFor(place);
  const [findings, notChecked]: [Finding[], Unchecked[]] = [[], []];
  const found = (name: ServiceName, reach: Reach): Omit<Finding, 'level' | 'what'> | undefined => {
    switch (reach) {
      case 'answers':
        return undefined;
      case 'silent':
        return { why: `nothing listens at ${place.emulators[name]}`, command: fixes.startEmulator() };
      case 'slow':
        return {
          why: `${place.emulators[name]} accepts connections, but did not answer in time. It may be busy, or another program`,
          command: 'PROBE_TIMEOUT_MS=60000 npx pubsub-toolkit doctor',
        };
      case 'disabled':
        return { why: `its API is not enabled in project ${place.projectId}`, command: fixes.enable(name) };
      case 'stranger':
        return { why: 'no valid credentials were found', command: fixes.login() };
      case 'elsewhere':
        return {
          why: 'its emulator variable is not set, so this shell mixes emulators with Google Cloud',
          command: fixes.useEmulator(name),
        };
      case 'missing':
        return {
          why: `project ${place.projectId} has no database ${place.database}; its location cannot be changed later`,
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
    const subscribe = fixes.createSubscription(shortOf(name), name, isForLetters);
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
      findings.push({ level: 'error', what, why: 'it has no subscription, so Pub/Sub drops what is published to it', command: subscribe });
  }
  return { findings, notChecked };
}

const shortOf = (name: string): string => name.slice(name.lastIndexOf('/') + 1);

/** Pub/Sub's name for the topic of a subscription whose topic was deleted. */
const deletedTopic = '_deleted-topic_';

const subscriptionsOf = (facts: Facts): Part => usableSubscriptionsOf(facts, (name, found) => unfitting(facts, name, found));

/** @param check the findings of a subscription that exists and has a topic */
export function usableSubscriptionsOf(
  { subscriptions, place }: Pick<Facts, 'subscriptions' | 'place'>,
  check: (name: string, found: FoundSubscription) => readonly Finding[],
): Part {
  const fixes = fixesFor(place);
  const [findings, notChecked]: [Finding[], Unchecked[]] = [[], []];
  for (const { name, found } of subscriptions) {
    const what = `subscription ${name}`;
    if ('unchecked' in found) notChecked.push({ what, why: found.unchecked });
    else if (found.value === undefined)
      findings.push({
        level: 'error',
        what,
        why: "it does not exist. Check the topic's name in this command",
        command: fixes.createSubscription(name, shortOf(name)),
      });
    else if (found.value.topic === deletedTopic)
      findings.push({
        level: 'error',
        what,
        why: 'its topic was deleted, so it gets no new messages. This command also deletes its backlog',
        command: fixes.deleteSubscription(name),
      });
    else findings.push(...check(name, found.value));
  }
  return { findings, notChecked };
}

/** Deadlines, lifetimes, dead letters and ordering, by the rules that consumers themselves start by. */
function unfitting({ consuming, place }: Facts, name: string, found: FoundSubscription): Finding[] {
  const { fifo, ...dedup } = consuming;
  const wrong = [...checkSubscription(found.facts, dedup), ...(fifo ? checkFifoSubscription(found.facts, fifo) : [])];
  return wrong.map(({ level, text }) => ({
    level: level === 'refuse' ? 'error' : 'warning',
    what: `subscription ${name}`,
    why: text,
    command: changeFor(text, name, found, fixesFor(place)),
  }));
}

/** As many attempts as Pub/Sub takes: with those waits they last for hours. */
const mostAttempts = 100;

/** What fixes a sentence of `checkSubscription` or `checkFifoSubscription`. */
export function changeFor(
  text: string,
  name: string,
  { topic, deadLetterTopic }: FoundSubscription,
  fixes: ReturnType<typeof fixesFor>,
): string {
  const least = /at least (\d+)|(\d+) s\b/.exec(text);
  if (text.startsWith('ttlSeconds')) return `export DEDUP_TTL_SECONDS=${least?.[1] ?? least?.[2]}`;
  if (text.startsWith('leaseMs') && least?.[1]) return `export DEDUP_LEASE_MS=${least[1]}`;
  if (text.startsWith('leaseMs')) return fixes.changeSubscription(name, { topic: deadLetterTopic, attempts: mostAttempts });
  if (text.startsWith('retryPolicy')) return fixes.changeSubscription(name);
  if (text.startsWith('a dead-letter policy')) return fixes.keepDeadLetters(name);
  // Ordering is for good.
  return `${fixes.deleteSubscription(name)} && ${fixes.createSubscription(name, shortOf(topic))}`;
}

/** Pub/Sub tells how many letters lie somewhere to nobody but those who pull them. */
function lettersOf({ topics }: Facts): Part {
  const boxes = topics.flatMap(({ isForLetters, subscriptions }) =>
    isForLetters && 'value' in subscriptions ? (subscriptions.value ?? []) : [],
  );
  return {
    notChecked: [...new Set(boxes)].map((name) => ({
      what: `dead letters in ${name}`,
      why: 'doctor does not pull from subscriptions. This command lists them',
      command: `npx pubsub-toolkit redrive --subscription ${quoted(name)} --list`,
    })),
  };
}

export function indexesOf({ indexes, place }: Pick<Facts, 'indexes' | 'place'>): Part {
  const fixes = fixesFor(place);
  const whatOf = ({ collection, fields }: Index) => `index of ${collection} by ${fields.join(', ')}`;
  const notChecked = indexes.flatMap((index) =>
    'unchecked' in index.isThere ? [{ what: whatOf(index), why: index.isThere.unchecked }] : [],
  );
  const missing = indexes.filter(({ isThere }) => 'value' in isThere && !isThere.value);
  if (missing.length > 0 && place.emulators.firestore !== undefined) {
    const why = 'its index file lacks them, so queries fail. This restarts it, and without --data-dir it loses its data';
    const what = `${missing.length} indexes of the emulator`;
    return { findings: [{ level: 'error', what, why, command: fixes.restartWithIndexes() }], notChecked };
  }
  const findings = missing.map((index): Finding => {
    const command = fixes.createIndex(index.collection, index.fields);
    return { level: 'error', what: whatOf(index), why: 'it is missing, and queries fail without it', command };
  });
  return { findings, notChecked };
}

/** An emulator takes all its index definitions from one file, so one restart fixes them all. */
function fieldSettingsOf({ fields, indexes, place }: Facts): Part {
  const part = fields ? decideFields(fields, place) : {};
  if (place.emulators.firestore === undefined || !part.findings?.length) return part;
  if (indexes.some(({ isThere }) => 'value' in isThere && !isThere.value)) return {};
  const why = `its index file lacks: ${named(part.findings.map(({ what }) => what))}. This restarts it, and without --data-dir it loses its data`;
  const command = fixesFor(place).restartWithIndexes();
  return { findings: [{ level: 'warning', what: 'TTL policies and index exemptions of the emulator', why, command }] };
}

/** What runs every minute or so is late by this much only if it does not run. */
const graceMs = 120_000;
const instant = (atMs: number): string => new Date(atMs).toISOString();

/** Entries that no relay has taken. */
const leftByRelays = ({ outbox, consuming, nowMs }: Facts): readonly OutboxStream[] =>
  'value' in outbox ? outbox.value.filter(({ dueAtMs }) => dueAtMs < nowMs - graceMs - consuming.relayPollMs) : [];

function outboxOf(facts: Facts): Part {
  if ('unchecked' in facts.outbox) return { notChecked: [{ what: 'outbox', why: facts.outbox.unchecked }] };
  const left = leftByRelays(facts);
  if (left.length === 0) return {};
  const since = instant(Math.min(...left.map(({ dueAtMs }) => dueAtMs)));
  const where = named(left.map(({ stream }) => (stream === '' ? 'no stream' : quoted(stream))));
  return {
    findings: [
      {
        level: 'error',
        what: 'relay',
        why: `none runs: messages of ${where} wait in the outbox since ${since}. This makes one pass; without --once it goes on`,
        command: 'npx pubsub-toolkit relay --once',
      },
    ],
  };
}

const mostNamed = 3;
const named = (streams: readonly string[]): string =>
  [...streams.slice(0, mostNamed), ...(streams.length > mostNamed ? [`${streams.length - mostNamed} more`] : [])].join(', ');

function streamsOf(facts: Facts): Part {
  const { blocked, parked, place } = facts;
  if ('unchecked' in blocked) return { notChecked: [{ what: 'streams', why: blocked.unchecked }] };
  const stopped = blocked.value.flatMap((status) => (status.blocked ? [stoppedAt(status.blocked, status.stream, place)] : []));
  if ('unchecked' in parked) return { findings: stopped, notChecked: [{ what: 'parked messages', why: parked.unchecked }] };
  const others = parked.value.filter(({ status }) => status.blocked === null);
  return { findings: [...stopped, ...sweepOf(others, facts), ...gapsIn(others, facts)] };
}

function stoppedAt({ seq, reason, sinceMs, lane }: Blocked, stream: string, place: Place): Finding {
  const stands = lane === undefined ? 'it stands still' : `its messages go to ${lane}`;
  const [command, does] =
    reason === 'epoch'
      ? ['fifo reset', "its publisher's counter was made anew, and this follows the new one"]
      : ['fifo resume', `this tries it again, once its cause is mended; fifo skip --number ${seq} passes over it`];
  return {
    level: lane === undefined ? 'error' : 'warning',
    what: `stream ${quoted(stream)}`,
    why: `${stands} since ${instant(sinceMs)}, at number ${seq}: ${does}`,
    command: consumerCommand(command, place, stream),
  };
}

/** Whether a sweep should have looked at the stream long ago. */
const isForgotten = ({ dueAtMs }: ParkedStream, { consuming, nowMs }: Facts): boolean => dueAtMs < nowMs - graceMs - consuming.sweepEveryMs;

function sweepOf(parked: readonly ParkedStream[], facts: Facts): Finding[] {
  const left = parked.filter((found) => isForgotten(found, facts));
  if (left.length === 0) return [];
  const where = named(left.map(({ status }) => quoted(status.stream)));
  const isLocal = Object.keys(facts.place.emulators).length > 0;
  const who = `A consumer that pulls sweeps by itself while it runs; this calls the sweep of the fifo function, ${isLocal ? 'at its PORT on this machine' : 'by the name that Terraform gives it'}`;
  return [
    {
      level: 'error',
      what: 'sweep',
      why: `none runs: nobody looks at the parked messages of ${where}. ${who}`,
      command: fixesFor(facts.place).sweep(),
    },
  ];
}

/** Streams that wait for a number. One that is still in the outbox comes with the relay, and a sweep looks for it, too. */
function gapsIn(parked: readonly ParkedStream[], facts: Facts): Finding[] {
  const { consuming, nowMs, place } = facts;
  const relayed = new Set(leftByRelays(facts).map(({ stream }) => stream));
  return parked.flatMap((found): Finding[] => {
    const { stream, state, last, epoch, parked: count, lowestParked } = found.status;
    if (!lowestParked || isForgotten(found, facts) || relayed.has(stream)) return [];
    const isKnown = state !== 'unknown';
    const next = isKnown ? last + 1 : consuming.startAt;
    const isGap = lowestParked.seq > next && (!isKnown || lowestParked.epoch === epoch);
    if (!isGap || nowMs - lowestParked.parkedAtMs <= consuming.gapTimeoutMs) return [];
    const command = isKnown ? `fifo skip --number ${next}` : `fifo reset --epoch ${lowestParked.epoch} --to ${lowestParked.seq - 1}`;
    return [
      {
        level: 'error',
        what: `stream ${quoted(stream)}`,
        why: `number ${next} has not come, and ${count} wait behind it since ${instant(lowestParked.parkedAtMs)}: this goes on without it`,
        command: consumerCommand(command, place, stream),
      },
    ];
  });
}

function consumerCommand(words: string, { consumer }: Place, stream: string): string {
  return `npx pubsub-toolkit ${words} --consumer ${quoted(consumer)} ${stream.startsWith('-') ? '-- ' : ''}${quoted(stream)}`;
}

export function stoppedQueue(queue: string, state: string, place: Place): Finding {
  const fixes = fixesFor(place);
  const isMissing = state === 'missing';
  const deleted = isMissing ? '. Cloud Tasks refuses the name of a deleted queue for days: then TASK_QUEUES must name a new one' : '';
  const why = `it is ${state}, so its delayed messages are not released${deleted}`;
  return { level: 'error', what: `queue ${queue}`, why, command: isMissing ? fixes.createQueue(queue) : fixes.resumeQueue(queue) };
}

function delayOf({ delay, place, hasRelease }: Facts): Part {
  if ('unchecked' in delay) return { notChecked: [{ what: 'delayed messages', why: delay.unchecked }] };
  const { queues, ledger, tasks } = delay.value;
  if (queues.some(({ queue }) => isStoredQueue(queue))) return storedDelaysOf(delay.value);
  const still = queues.filter(({ state }) => state !== 'running');
  const findings = still.map(({ queue, state }) => stoppedQueue(queue, state, place));
  // A queue that is missing takes no new tasks either.
  if (still.some(({ state }) => state === 'missing')) return { findings };
  const faults = [
    // They leave with the queue, or need to be looked at again then.
    ...(ledger.overdue > 0 && still.length === 0 ? [`${ledger.overdue} are overdue by more than a minute`] : []),
    ...(tasks && tasks.missing > 0 ? [`${tasks.missing} of ${tasks.lookedFor} that were looked at have no task, and would not come`] : []),
  ];
  if (faults.length === 0) return { findings };
  const why = `${faults.join('; ')}: this gives those a task again whose task is gone, and tells whose release fails`;
  const command = `${hasRelease ? '' : 'RELEASE_SERVICE=default '}npx pubsub-toolkit delay repair`;
  return { findings: [...findings, { level: 'error', what: 'delayed messages', why, command }] };
}

/** Without a queue, delayed messages wait in the database for a worker, a tick or a relay. */
function storedDelaysOf({ ledger, tasks }: DelayStatus): Part {
  const finding = (why: string, words: string): Part => ({
    findings: [{ level: 'error', what: 'delayed messages', why, command: `npx pubsub-toolkit ${words}` }],
  });
  if (tasks && tasks.missing > 0)
    return finding(`${tasks.missing} of ${tasks.lookedFor} that were looked at have no task, and would not come`, 'delay repair');
  if (ledger.overdue === 0) return {};
  return finding(
    `${ledger.overdue} are overdue by more than a minute: no worker runs, or their topic fails. This publishes them, or says why not`,
    'relay --once',
  );
}

/** Defaults of Google Cloud that drop messages after days, which no emulator runs long enough to reach. */
const limitsOf = (facts: Facts): Part => (Object.keys(facts.place.emulators).length > 0 ? {} : lossyDefaultsOf(facts));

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
        why: `it drops a delayed message after ${maxAttempts} attempts, without a dead letter`,
        command: fixes.removeAttemptLimit(queue),
      })),
    ].map((finding) => ({ level: 'warning', ...finding })),
  };
}

/** Whether it keeps what is claimed can only be seen by writing. */
export const redisOf = ({ usesRedis }: Pick<Facts, 'usesRedis'>): Part =>
  usesRedis
    ? {
        notChecked: [
          { what: 'Redis', why: 'testing it needs a write, which consumers do when they start', command: 'redis-cli -u "$REDIS_URL" ping' },
        ],
      }
    : {};
