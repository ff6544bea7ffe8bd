import type { ReleaseTarget } from '../../../../src/shared/delay/tasks.ts';
import type { Cursor } from '../../../../src/shared/fifo/cursor.ts';
import type { Counter, Entry } from '../../../../src/shared/outbox/decide.ts';
import { waitingIn } from '../../checks/releases.ts';
import { createStage, type Stage } from '../../engine/environment.ts';
import { type Strike, strikesOn } from '../../engine/process-faults.ts';
import { createQueue, type Queue } from '../../fakes/cloud-tasks.ts';
import { type Broker, createBroker } from '../../fakes/pubsub.ts';
import { releaseRouteOf } from '../../toolkit/connect.ts';
import { isCurrent } from '../../toolkit/rollback.ts';
import { minute, startMs } from '../basic/plan.ts';
import { type App, createSubscription, startApp } from './apps.ts';
import { createDatabase, type Database, watchDatabases } from './databases.ts';
import { startOperator } from './operator.ts';
import { type Effect, nothingSeen, type Outcome, type Seen } from './outcome.ts';
import {
  day,
  type Item,
  type Plan,
  retentionDays,
  type ServiceName,
  serviceNames,
} from './plan.ts';
import { startPublishers } from './publishers.ts';
import { originOf, runRestore } from './restores.ts';

/** What the workers, publishers and operators of one run share. */
export type World = Stage & {
  readonly plan: Plan;
  readonly items: ReadonlyMap<string, Item>;
  readonly seen: Seen;
  readonly databases: Readonly<Record<ServiceName, Database>>;
  readonly broker: Broker;
  readonly queue: Queue;
  /** The names of the subscriptions that exist. */
  readonly created: Set<string>;
  /** How often the handler of each message has failed as planned. */
  readonly failures: Map<string, number>;
  /** The effects of each transaction, by the id of the document that it writes. */
  readonly uncommitted: Omit<Effect, 'atMs'>[][];
  /** Includes the workers that have ended. */
  readonly apps: readonly App[];
  openApps(service: ServiceName): readonly App[];
  readonly strike: Strike;
};

/** Work that is unfinished this long after the last fault is stuck. */
const longestMinutes = 45;
/** Long enough for a lease to expire and a late call to arrive. */
const quietMinutes = 2;

function leftIn({ plan, seen, databases, broker, queue, sinceMs }: World) {
  const all = <T>(name: string) => Object.values(databases).flatMap((one) => one.all<T>(name));
  return {
    'messages to publish': plan.items.length - seen.counts.finishedItems,
    'commands to give': Number(sinceMs() <= (plan.setup.restore?.followUpAtMs ?? 0)),
    deliveries: broker.waiting(),
    tasks: queue.waiting(),
    'delayed messages': waitingIn({ all }),
    'parked messages': all('ptk-parked').length,
    'blocked streams': all<Cursor>('ptk-cursors').filter(({ blocked }) => blocked).length,
    'messages in the outbox': all<Entry>('ptk-outbox').filter(({ state }) => state === 'pending')
      .length,
  };
}

async function runUntilQuiet({ time }: World, isQuiet: () => boolean): Promise<void> {
  for (let minutes = 0, quiet = 0; quiet < quietMinutes && minutes < longestMinutes; minutes++) {
    await time.runUntil(time.nowMs() + minute);
    quiet = isQuiet() ? quiet + 1 : 0;
  }
}

/** Lets days pass in which nothing runs, and then gives the workers a minute for their due work. */
async function restUntil({ time, databases, tell }: World, atMs: number): Promise<void> {
  time.jumpTo(atMs - minute);
  tell(() => 'days have passed');
  for (const { documents } of Object.values(databases)) documents.deleteExpired();
  await time.runUntil(atMs);
}

/** The counters and cursors that remain in the databases where streams expire. */
function unexpiredIn({ databases }: World, expiring: readonly ServiceName[]): string[] {
  return expiring.flatMap((service) => {
    const { byId } = databases[service];
    // The simulator itself created the counters that have numbered nothing.
    const all = byId<Counter>('ptk-streams');
    const counters = all.filter(([, { next }]) => next > 1);
    // A counter that has numbered nothing has no origin, so it keeps the cursors of its epoch from
    // expiring.
    const cursors = byId<{ epoch: number }>('ptk-cursors').filter(
      ([, { epoch }]) => !all.some(([, one]) => one.next === 1 && one.epoch === epoch),
    );
    return [...counters, ...cursors].map(([id]) => `${id} of ${service}`);
  });
}

function createWorld(plan: Plan, isTold: boolean): World {
  const stage = createStage(plan, isTold);
  const { time, diceOf, tell, isDown, deliveryTrouble: trouble } = stage;
  const apps: App[] = [];
  const releasers = (release: ReleaseTarget) =>
    apps.flatMap(({ service, machine, toolkit }) =>
      'service' in release && release.service === service
        ? [{ machine, answer: releaseRouteOf(toolkit) }]
        : [],
    );
  const world: World = {
    ...stage,
    plan,
    items: new Map(plan.items.map((item) => [item.id, item])),
    seen: nothingSeen(),
    databases: {
      sales: createDatabase(stage),
      outlet: createDatabase(stage),
      billing: createDatabase(stage),
    },
    broker: createBroker({ time, dice: diceOf('broker'), tell, trouble, isDown, onAck() {} }),
    queue: createQueue({ time, dice: diceOf('queue'), trouble, releasers }),
    created: new Set(),
    failures: new Map(),
    uncommitted: [],
    apps,
    openApps: (service) => apps.filter((app) => app.service === service && app.isOpen()),
    strike: strikesOn(stage, apps, (place) => startApp(world, place)),
  };
  watchDatabases(world);
  for (const place of plan.skewsMs.keys()) apps.push(startApp(world, place));
  return world;
}

/**
 * A restore can bring back a delayed message whose task has run. 0.7.0 never releases it, so a
 * service that has only that version gets a process of the current one.
 */
function upgradeIfDelaysAreLeft(world: World, service: ServiceName): boolean {
  const apps = world.openApps(service);
  const isOld = apps.every(({ machine }) => !isCurrent(machine));
  if (!apps[0] || !isOld || waitingIn(world.databases[service]) === 0) return false;
  startApp(world, apps[0].place, false);
  return true;
}

/** Services with separate databases exchange streams, through faults, restores and idle weeks. */
export async function simulate(plan: Plan, isTold = false): Promise<Outcome> {
  const world = createWorld(plan, isTold);
  const { time, broker, strike } = world;
  const { subscribers, restore, idle } = plan.setup;
  for (const subscriber of subscribers) {
    const { late } = subscriber;
    if (!late) createSubscription(world, subscriber);
    else if (late.aheadMs !== undefined)
      time.at(startMs + late.atMs - late.aheadMs, () => createSubscription(world, subscriber));
  }
  for (const disaster of plan.disasters) time.at(startMs + disaster.atMs, () => strike(disaster));
  // `connect` stores the origin before it resolves, so backups and expiring counters have it. Other
  // runs leave it to the first publish, as if that write had failed.
  for (const service of restore || idle ? serviceNames : [])
    void originOf(world, service).get('alone');
  if (restore) void runRestore(world, restore);
  startPublishers(world);
  void startOperator(world);

  await time.runUntil(startMs + plan.troubledMs);
  // Pub/Sub would not retain a message for days, nor would a process stay frozen.
  const isAtRest = () =>
    broker.waiting() === 0 &&
    world.apps.every(({ machine }) => machine.isRunning() || !machine.isAlive());
  if (idle) {
    await time.runUntil(startMs + plan.troubledMs + 8 * minute);
    await runUntilQuiet(world, isAtRest);
    await restUntil(world, startMs + idle.untilMs - 2 * day);
    await runUntilQuiet(world, isAtRest);
    await restUntil(world, startMs + idle.untilMs);
    world.resumeTrouble(plan.troubledMs);
    await time.runUntil(time.nowMs() + plan.troubledMs);
  }
  const isDone = () => Object.values(leftIn(world)).every((count) => count === 0);
  await runUntilQuiet(world, isDone);
  if (restore && upgradeIfDelaysAreLeft(world, restore.service)) await runUntilQuiet(world, isDone);
  const left = leftIn(world);
  if (idle) await runUntilQuiet(world, isAtRest);
  for (let round = 0; idle && round < 2; round++)
    await restUntil(world, time.nowMs() + (retentionDays + 1) * day);
  const { seen, story, misfortunes } = world;
  return {
    ...seen,
    plan,
    story,
    misfortunes,
    left,
    unexpired: idle && unexpiredIn(world, idle.expiring),
  };
}
