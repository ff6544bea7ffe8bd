import {
  attribute,
  fullTopicName,
  type OutgoingMessage,
} from '../../../../src/shared/core/message.ts';
import type { Log, Publisher } from '../../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../../src/shared/dedup/decide.ts';
import { wakeUpOf } from '../../../../src/shared/delay/decide-wake-ups.ts';
import type { DelayRecord } from '../../../../src/shared/delay/ledger.ts';
import { type Cursor, cursorKeyOf } from '../../../../src/shared/fifo/cursor.ts';
import type { Counter, Entry } from '../../../../src/shared/outbox/decide.ts';
import { taskLossOf, waitingIn, watchWaits } from '../../checks/releases.ts';
import { createStage, type Stage } from '../../engine/environment.ts';
import type { Machine } from '../../engine/machine.ts';
import { createQueue } from '../../fakes/cloud-tasks.ts';
import { createLetters, type Letters } from '../../fakes/dead-letter-subscription.ts';
import { startSchedule } from '../../fakes/platform.ts';
import { createBroker } from '../../fakes/pubsub.ts';
import { endpointOf } from '../../toolkit/functions.ts';
import { type Host, hostOf, type Services } from '../../toolkit/ports.ts';
import { repairAfterRollback, repairIfRolledBack } from '../../toolkit/rollback.ts';
import {
  billingSubscriptions,
  consumer,
  maxRunMs,
  projectId,
  subscriptions,
  topics,
} from '../../toolkit/settings.ts';
import { billingOn } from './handler.ts';
import { startOperators } from './operators.ts';
import { type Bill, nothingSeen, type Outcome, type Seen } from './outcome.ts';
import { type Disaster, minute, type Plan, startMs } from './plan.ts';
import { type Program, startProgram } from './process.ts';
import { startCallers } from './publishers.ts';

/** What the handlers, callers and operators of one run of this scenario share. */
export type World = Stage & {
  readonly plan: Plan;
  readonly seen: Seen;
  readonly services: Services;
  readonly letters: Letters;
  /** The latest process in each place. */
  readonly programs: readonly Program[];
  startHost(name: string, skewMs: number): Host;
  strike(disaster: Omit<Disaster, 'atMs'>): void;
  seek(subscription: string): void;
  /** Reads a cursor directly from Firestore, without a simulated call. */
  cursorOf(stream: string): Pick<Cursor, 'last' | 'round' | 'unrecorded' | 'tried'> | undefined;
  /** The key of the message that was published with a sequence number. */
  keyOf(stream: string, seq: number): string;
};

/** Work that is unfinished after this time is stuck. */
const longestMs = 300 * minute;
/** A Redis failover loses the writes of this period. */
const failoverLossMs = 1_000;
/**
 * A stream that has stalled for this many minutes without faults must have been reported. The time
 * covers the gap timeout, clock skew and the next check.
 */
const reportedWithinMinutes = 10;
/** Counting a duplicate in the store leaves a timer for up to two periods of ten seconds. */
const settleMs = 30_000;
/** Ten minutes, with 25% jitter. */
const longestBackOffMs = 13 * minute;
/** The stored tasks of 0.7.0 are deleted once an hour. */
const cleanupMs = 62 * minute;
/** The timers of the relay and of the release of delayed messages. */
const relayTimers = 5;

/**
 * Runs the toolkit's real code in several processes, as in production, on one virtual clock and
 * under a plan of faults.
 */
export async function simulate(plan: Plan, isTold = false): Promise<Outcome> {
  const stage = createStage(plan, isTold);
  const {
    time,
    sinceMs,
    diceOf,
    tell,
    isDown,
    documents,
    all,
    redis,
    deliveryTrouble: trouble,
  } = stage;
  const seen = nothingSeen();
  const programs: Program[] = [];

  const broker = createBroker({
    time,
    dice: diceOf('broker'),
    tell,
    trouble,
    isDown,
    // An ack for which no reason was logged must pass the check too.
    onAck(subscription, key, reason = 'processed') {
      if (
        subscription === subscriptions.delay ||
        (reason !== 'processed' && reason !== 'duplicate')
      )
        return;
      seen.acked.push(key);
      const isBilled = [...seen.effects, ...all<Bill>('bills')].some((bill) => bill.key === key);
      // Redis may have lost the record already.
      const isRecorded =
        plan.setup.store === 'redis' ||
        all<DedupRecord>('ptk-dedup').some((one) => one.key === key && one.state === 'done');
      if (!isBilled || !(isRecorded || isBehindCursor(key))) seen.ackedUndone.push(key);
    },
  });
  const letters = createLetters(time.nowMs, (subscription) =>
    subscription === subscriptions.delay ? topics.delayed : topics.orders,
  );
  const publisher: Publisher = {
    async publish(name, messages) {
      const topic = fullTopicName(name, projectId);
      return topic === topics.dead ? messages.map(bury) : broker.publisher.publish(topic, messages);
    },
  };
  const releasers = (_: unknown, url: string | undefined) =>
    programs.map(({ machine, release, wake }) => ({
      machine,
      answer: (url && wake?.(url)) || release,
    }));
  const waits = watchWaits(stage, plan);
  const queue = createQueue({
    loss: taskLossOf(plan),
    pausedUntilMs: startMs + (plan.queuePausedMs ?? 0),
    time,
    dice: diceOf('queue'),
    trouble,
    releasers,
  });
  const services = { documents, redis, broker, publisher, queue };
  const world: World = {
    ...stage,
    plan,
    seen,
    services,
    letters,
    programs,
    startHost,
    strike,
    seek: broker.seek,
    keyOf: broker.keyOf,
    cursorOf: (stream) =>
      documents.get('ptk-cursors', cursorKeyOf(consumer, stream))?.fields as Cursor | undefined,
  };

  const { billedBy, splitsPlain, leaseMs, relays } = plan.setup;
  // The longest ack deadline that the lease allows.
  const billing = {
    topic: topics.orders,
    isPush: billedBy === 'functions',
    ackDeadlineMs: leaseMs,
    lateMsOf: ({ attributes }: OutgoingMessage) =>
      plan.straggler && attributes[attribute.key] === plan.straggler.key
        ? plan.straggler.lateMs
        : 0,
  };
  for (const name of billingSubscriptions(plan.setup)) {
    const filter = (attributes: object) =>
      attribute.stream in attributes === (name === subscriptions.billing);
    broker.subscribe({
      ...billing,
      name,
      pushEndpoint: endpointOf(name),
      ...(splitsPlain && { filter }),
    });
  }
  broker.subscribe({
    topic: topics.delayed,
    name: subscriptions.delay,
    isPush: true,
    ackDeadlineMs: minute,
  });
  for (const place of plan.skewsMs.keys()) boot(place, 1);
  if (billedBy === 'functions') startSchedule(stage, programs);
  for (const disaster of plan.disasters) time.at(startMs + disaster.atMs, () => strike(disaster));
  repairAfterRollback(
    stage,
    plan,
    () => seen.machines,
    () =>
      repairIfRolledBack(
        billedBy === 'connect' && relays === 'one' ? programs.slice(0, 1) : programs,
      ),
  );
  startCallers(world);
  startOperators(world);

  /** The wake-up for the next check of a blocked stream stays in its queue after a resume. */
  const distantWakeUps = () =>
    queue.created.filter(
      ({ body, createdAtMs, scheduledForMs }) =>
        scheduledForMs > time.nowMs() &&
        scheduledForMs - createdAtMs > 60 * minute &&
        wakeUpOf(Buffer.from(body).toString()) !== undefined,
    ).length;
  const left = () => ({
    'messages to publish': plan.messages.length - seen.accepted.size,
    'commands to give': plan.commands.length - seen.commands.length,
    deliveries: broker.waiting(),
    'handlers at work': seen.busyUntilMs.filter((untilMs) => untilMs > sinceMs()).length,
    tasks: queue.waiting() - distantWakeUps(),
    'parked messages': all('ptk-parked').length,
    'stored retries of functions': plan.setup.wakesFunctions ? all('ptk-retries').length : 0,
    'delayed messages': waitingIn(stage),
    'marks of 0.7.0': all('ptk-untasked').length,
    'messages in the outbox': all<Entry>('ptk-outbox').filter(({ state }) => state === 'pending')
      .length,
    'groups in counters': all<Counter>('ptk-streams').filter(({ carried }) => carried).length,
    'dead letters to send again': plan.redrivesAtMs.length > 0 ? letters.waiting() : 0,
  });
  const lastCallMs = Math.max(
    ...plan.acts.map(({ atMs }) => atMs),
    ...plan.messages.map(({ againMs = 0 }) => againMs),
  );
  // A hung handler keeps a timer for `maxRunMs` and a lease.
  const quietMinutes = () => (seen.hung.length > 0 ? maxRunMs / minute + 2 : 3);
  let standing = new Map<string, number>();
  await time.runUntil(startMs + plan.troubledMs);
  // Repeats happen only after a lease expires, so the run continues for some minutes after all work
  // is finished.
  for (
    let quiet = 0;
    (quiet < quietMinutes() || sinceMs() <= lastCallMs + settleMs) && sinceMs() < longestMs;
  ) {
    await time.runUntil(time.nowMs() + minute);
    noteStandstills();
    // A process that was frozen may only just have finished its start.
    const wasFrozen = seen.machines.some(({ thaws }) =>
      thaws.some((atMs) => atMs > time.nowMs() - minute),
    );
    quiet = !wasFrozen && Object.values(left()).every((count) => count === 0) ? quiet + 1 : 0;
  }
  // The stored copy of a finished message is deleted when its back-off ends.
  const untilMs =
    time.nowMs() + (plan.release && !plan.setup.hasQueue ? cleanupMs : longestBackOffMs);
  while (all('ptk-retries').length > 0 && time.nowMs() < untilMs)
    await time.runUntil(time.nowMs() + minute);
  // A process is not at rest while it replaces a stream.
  const replacingMs = 3_000;
  while (time.nowMs() < (broker.streamEndsMs.at(-1) ?? 0) + replacingMs)
    await time.runUntil(time.nowMs() + replacingMs);

  const streams = Map.groupBy(all<Entry>('ptk-outbox'), ({ stream }) => stream);
  streams.delete('');
  const own = [...documents.collections.keys()].filter((collection) =>
    collection.startsWith('ptk-'),
  );
  return {
    ...seen,
    plan,
    waits,
    story: stage.story,
    misfortunes: stage.misfortunes,
    left: left(),
    bills: all<Bill>('bills'),
    books: new Map(
      [...(documents.collections.get('books') ?? [])].map(([book, { fields }]) => [
        book,
        fields.numbers as number[],
      ]),
    ),
    numbers: new Map(
      [...streams].map(([stream, entries]) => [stream, entries.map(({ seq }) => seq)]),
    ),
    stored: own.flatMap((collection) =>
      all<{ expireAt?: unknown; origin?: string }>(collection)
        // The one record that names the database is not about a message.
        .filter(({ origin }) => collection !== 'ptk-relays' || origin === undefined)
        .map(({ expireAt }) => ({ collection, expires: Boolean(expireAt) })),
    ),
  };

  /**
   * Whether a compact stream's cursor replaces the dedup record of a message, or did so until a
   * replay.
   */
  function isBehindCursor(key: string): boolean {
    return seen.runs.some((run) => {
      const cursor =
        plan.setup.isCompact &&
        run.key === key &&
        run.stream !== undefined &&
        world.cursorOf(run.stream);
      return cursor && (cursor.round > run.round || run.seq <= (cursor.unrecorded ?? 0));
    });
  }

  function startHost(name: string, skewMs: number): Host {
    const machine = stage.startMachine(name, skewMs);
    return hostOf(machine, services, logOf(machine));
  }

  function logOf({ name }: Machine): Log {
    const noted = (fields: object, text: string) =>
      tell(() => `${name}: ${text}${'reason' in fields ? ` (${fields.reason})` : ''}`);
    const ofStream = (fields: object) =>
      'stream' in fields && seen.loggedAtMs.set(String(fields.stream), sinceMs());
    return {
      debug() {},
      info: ofStream,
      warn(fields, text) {
        if (text === 'stream waits for a handler that is still running') ofStream(fields);
        noted(fields, text);
      },
      error(fields, text) {
        ofStream(fields);
        noted(fields, text);
      },
    };
  }

  /**
   * In a mixed run, each new process has either version, so the run includes rollouts and
   * rollbacks.
   */
  function boot(place: number, life: number): void {
    const name = `${'ABC'[place]}${life}`;
    const skewMs = plan.skewsMs[place] ?? 0;
    const host = startHost(name, skewMs);
    const { machine } = host;
    seen.machines.push(machine);
    const isRelay = relays === 'all' || (relays === 'one' && place === 0);
    const program = startProgram({
      host,
      services,
      setup: plan.setup,
      isRelay,
      handle: billingOn(world, host, place),
    });
    programs[place] = program;
    seen.timersAtRest.set(machine, program.subscriberTimers + (isRelay ? relayTimers : 0));
    tell(() => `${name} begins${skewMs ? `, its clock ${skewMs} ms ahead` : ''}`);
  }

  function strike({ kind, place, forMs }: Omit<Disaster, 'atMs'>): void {
    const machine = programs[place]?.machine;
    if (kind === 'outage') {
      stage.beginOutage(forMs);
    } else if (kind === 'failover') {
      tell(() => `Redis fails over, and forgets the last ${failoverLossMs} ms`);
      seen.failovers.push(sinceMs());
      redis.forget(time.nowMs() - failoverLossMs);
    } else if (machine?.isAlive() && kind === 'freeze') {
      machine.freeze(time.nowMs() + forMs);
    } else if (machine?.isAlive()) {
      tell(() => `${machine.name} is killed`);
      machine.kill();
      time.at(time.nowMs() + forMs, () => boot(place, Number(machine.name.slice(1)) + 1));
    }
  }

  function bury(letter: OutgoingMessage): string {
    const { [attribute.key]: key = '', [attribute.deadReason]: reason = '' } = letter.attributes;
    tell(() => `${key} is a dead letter (${reason})`);
    seen.deadLetters.push({ key, reason });
    if (reason === 'attempts') seen.givenUp.push({ key, atMs: sinceMs() });
    return letters.add(letter);
  }

  function isDelayed(stream: string, sequence: number): boolean {
    return all<Pick<DelayRecord, 'state' | 'seqRef'> & { dueAt: { toMillis(): number } }>(
      'ptk-delays',
    ).some(
      ({ state, seqRef, dueAt }) =>
        state === 'pending' &&
        seqRef?.stream === stream &&
        seqRef.sequence === sequence &&
        dueAt.toMillis() > time.nowMs(),
    );
  }

  /** Counts the minutes for which each stream with parked messages has had the same position. */
  function noteStandstills(): void {
    const before = standing;
    standing = new Map();
    for (const [stream, parked] of Map.groupBy(
      all<{ stream: string; seq: number }>('ptk-parked'),
      ({ stream }) => stream,
    )) {
      const { round, last, tried } = world.cursorOf(stream) ?? {};
      const count = (
        report: string,
        position: string,
        reportedAtMs: ReadonlyMap<string, number>,
      ) => {
        const name = `${stream} ${report} ${position}`;
        const minutes = (before.get(name) ?? 0) + 1;
        standing.set(name, minutes);
        const isReported = (reportedAtMs.get(stream) ?? 0) > sinceMs() - minutes * minute;
        if (minutes === reportedWithinMinutes)
          seen.standstills.push({ stream, report, isReported });
      };
      count('logged', `${round} ${last}`, seen.loggedAtMs);
      // The command waits for the default gap timeout of five minutes. The timeout restarts when a
      // message with a lower sequence number is parked, or the next message begins to run.
      const lowest = Math.min(...parked.map(({ seq }) => seq));
      // A stream that waits for a delayed message is not listed before that message is due.
      if (!isDelayed(stream, (last ?? 0) + 1))
        count(
          'listed by streams blocked',
          `${round} ${last} ${lowest} ${tried?.seq}`,
          seen.listedAtMs,
        );
    }
  }
}
