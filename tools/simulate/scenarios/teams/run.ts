import { basename } from 'node:path';
import { attribute } from '../../../../src/shared/core/message.ts';
import type { ReleaseTarget } from '../../../../src/shared/delay/tasks.ts';
import type { DeadLetterRecord } from '../../../../src/shared/failures/dead-letters/store.ts';
import type { Counter, Entry } from '../../../../src/shared/outbox/decide.ts';
import { watchEffects } from '../../checks/exactly-once.ts';
import { taskLossOf, waitingIn, watchWaits } from '../../checks/releases.ts';
import { createStage, type Stage } from '../../engine/environment.ts';
import type { Machine } from '../../engine/machine.ts';
import { type Strike, strikesOn } from '../../engine/process-faults.ts';
import { createQueue, type Queue } from '../../fakes/cloud-tasks.ts';
import { type Broker, createBroker, type Published } from '../../fakes/pubsub.ts';
import { releaseRouteOf } from '../../toolkit/connect.ts';
import { isCurrent, repairAfterRollback, repairIfRolledBack } from '../../toolkit/rollback.ts';
import { minute, startMs } from '../basic/plan.ts';
import { createSubscription } from './accounts.ts';
import { type App, startApp } from './apps.ts';
import { publishers, type ServiceName } from './names.ts';
import { startOnCall } from './on-call.ts';
import { startOperators } from './operators.ts';
import { nothingSeen, type Outcome, type Publication, type Seen } from './outcome.ts';
import { type Item, itemsOf, type Plan } from './plan.ts';
import { startProcess } from './process.ts';
import { startPublishers } from './publishers.ts';

/** What the processes, publishers and operators of one run of the two teams share. */
export type World = Stage & {
  readonly plan: Plan;
  readonly items: ReadonlyMap<string, Item>;
  readonly seen: Seen;
  readonly broker: Broker;
  readonly queue: Queue;
  /** The names of the subscriptions that exist. */
  readonly created: Set<string>;
  /** Every app, including those that have ended. */
  readonly apps: readonly App[];
  openApps(service?: ServiceName): readonly App[];
  readonly strike: Strike;
};

/** Work that is unfinished after this time is stuck. */
const longestMs = 120 * minute;
/**
 * Repeats happen only after a lease expires, so a run continues for this many minutes after all
 * work is finished.
 */
const quietMinutes = 3;

/**
 * Two services on one database, each with its own permissions, queue and release, through a plan of
 * disasters and restarts.
 */
export async function simulate(plan: Plan, isTold = false): Promise<Outcome> {
  const stage = createStage(plan, isTold);
  const { time, sinceMs, diceOf, tell, isDown, all, deliveryTrouble: trouble } = stage;
  const seen = nothingSeen();
  const apps: App[] = [];
  const items = new Map(itemsOf(plan).map((item) => [item.id, item]));
  const releasers = (release: ReleaseTarget) =>
    apps.flatMap(({ service, machine, toolkit }) =>
      'service' in release && release.service === service
        ? [{ machine, answer: releaseRouteOf(toolkit) }]
        : [],
    );
  const broker = createBroker({ time, dice: diceOf('broker'), tell, trouble, isDown, onAck() {} });
  const waits = watchWaits(stage, plan);
  const queue = createQueue({
    loss: taskLossOf(plan),
    time,
    dice: diceOf('queue'),
    trouble,
    releasers,
  });
  const openApps = (service?: ServiceName) =>
    apps.filter((app) => app.isOpen() && (service === undefined || app.service === service));
  const strike = strikesOn(stage, apps, (place) => startApp(world, place));
  const world: World = {
    ...stage,
    plan,
    items,
    seen,
    broker,
    queue,
    created: new Set(),
    apps,
    openApps,
    strike,
  };

  watchCommits(world);
  for (const subscriber of plan.setup.subscribers) {
    const { late } = subscriber;
    if (!late) createSubscription(world, subscriber);
    else if (late.by === 'terraform')
      time.at(startMs + late.atMs, () => createSubscription(world, subscriber));
  }
  for (const place of plan.skewsMs.keys()) apps.push(startApp(world, place));
  for (const disaster of plan.disasters) time.at(startMs + disaster.atMs, () => strike(disaster));
  repairAfterRollback(
    stage,
    plan,
    () => seen.machines,
    ({ id, target, failure }, isLastTry) => {
      const service = publishers[basename(target) as keyof typeof publishers];
      const owners = openApps(service);
      // The upgrade step for an entry that the other service keeps trying.
      if (isLastTry && failure && !owners.some(({ machine }) => isCurrent(machine)))
        startProcess(world, {
          name: `upgrade for ${id}`,
          service,
          skewMs: 0,
          relay: true,
          mayBeOld: false,
        });
      else repairIfRolledBack(owners);
    },
  );
  startPublishers(world);
  startOperators(world);
  void startOnCall(world);

  await time.runUntil(startMs + plan.troubledMs);
  for (let quiet = 0; quiet < quietMinutes && sinceMs() < longestMs;) {
    await time.runUntil(time.nowMs() + minute);
    quiet = Object.values(leftIn(world)).every((count) => count === 0) ? quiet + 1 : 0;
  }
  return {
    ...seen,
    plan,
    waits,
    items,
    story: stage.story,
    misfortunes: stage.misfortunes,
    left: leftIn(world),
    publications: broker.log.flatMap(publicationOf),
    tasks: queue.created,
    parked: all('ptk-parked'),
  };
}

/**
 * Records the effects of transactions as they commit, and the outbox entries that a relay has
 * postponed only because of a permission denial.
 */
function watchCommits(world: World): void {
  const { documents, broker, all, seen } = world;
  watchEffects(world, seen);
  documents.onCommit('ptk-outbox', () => {
    if (seen.machines.some(mayHaveFailedToPublish)) return;
    // A relay also postpones an entry that it has published but could not mark as published.
    const isPublished = (key: string) =>
      broker.log.some(({ outgoing }) => outgoing.attributes[attribute.key] === key);
    for (const { key, stream, attempts } of all<Entry>('ptk-outbox'))
      if (stream !== '' && attempts > 0 && !isPublished(key)) seen.backedOff.add(key);
  });
}

/** Whether a publish of this machine failed, or may have timed out during a freeze. */
const mayHaveFailedToPublish = ({ badCalls, stops, isAlive }: Machine): boolean =>
  badCalls.some(({ what }) => what === 'a call of publish') || stops.length > (isAlive() ? 0 : 1);

const leftIn = ({ plan, seen, apps, broker, queue, all }: World) => ({
  'messages to publish': plan.publishings.length - seen.done.length,
  'processes that close': apps.filter((app) => app.machine.isAlive() && !app.isOpen()).length,
  deliveries: broker.waiting(),
  'handlers at work': seen.runs.filter(({ end, machine }) => !end && machine.isAlive()).length,
  tasks: queue.waiting(),
  'parked messages': all('ptk-parked').length,
  'delayed messages': waitingIn({ all }),
  'marks of 0.7.0': all('ptk-untasked').length,
  'messages in the outbox': all<Entry>('ptk-outbox').filter(({ state }) => state === 'pending')
    .length,
  'groups in counters': all<Counter>('ptk-streams').filter(({ carried }) => carried).length,
  'dead letters and retries': all<DeadLetterRecord>('ptk-dead-letters').filter(
    ({ state }) => state !== 'closed',
  ).length,
});

function publicationOf({
  topic,
  outgoing: { data, attributes },
  publishTimeMs,
  takenBy,
}: Published): Publication[] {
  if (attribute.tombstone in attributes || attribute.deadReason in attributes) return [];
  const { [attribute.stream]: stream, [attribute.sequence]: seq = '0' } = attributes;
  const about = {
    id: Buffer.from(data).toString(),
    topic: basename(topic),
    attributes,
    stream,
    seq: Number(seq),
  };
  return [
    {
      ...about,
      atMs: publishTimeMs - startMs,
      takenBy: [...takenBy].map((name) => basename(name)),
    },
  ];
}
