import { basename } from 'node:path';
import type { DeadLetterRecord } from '../../../../src/shared/failures/dead-letters/store.ts';
import type { DirectivesRecord } from '../../../../src/shared/fifo/directives/decide.ts';
import { watchEffects } from '../../checks/exactly-once.ts';
import { createStage } from '../../engine/environment.ts';
import { isCalm } from '../../engine/fault-plan.ts';
import { strikesOn } from '../../engine/process-faults.ts';
import { createQueue } from '../../fakes/cloud-tasks.ts';
import { createBroker } from '../../fakes/pubsub.ts';
import { minute, startMs } from '../basic/plan.ts';
import { soleSubscription } from '../serverless/callers.ts';
import { blockedIn, operate } from './operator.ts';
import {
  type Command,
  commandOf,
  effectsOf,
  idOf,
  nothingSeen,
  type Outcome,
  type Seen,
} from './outcome.ts';
import { type Item, type Plan, subscriptionName } from './plan.ts';
import {
  replaceAllAt,
  type Service,
  startWorker,
  tick,
  type Worker,
  wakeUpsTo,
} from './service.ts';
import { programOf, publish, pubsubOf } from './workers.ts';

export interface World extends Service {
  readonly plan: Plan;
  readonly items: ReadonlyMap<string, Item>;
  readonly seen: Seen;
}

/** Work that is unfinished this long after the last planned event is stuck. */
const longestMinutes = 60;
/** Long enough for a lease to expire and a late call to arrive. */
const quietMinutes = 2;

function createWorld(plan: Plan, isTold: boolean): World {
  const stage = createStage(plan, isTold);
  const { time, diceOf, tell, isDown, sinceMs, deliveryTrouble: trouble } = stage;
  const workers: Worker[] = [];
  const releasers = () => wakeUpsTo(world, () => world.seen.rejectedWakeUpsAtMs.push(sinceMs()));
  const start = (place: number) =>
    startWorker(world, place, (host) => programOf(world, host, place));
  const world: World = {
    ...stage,
    plan,
    workers,
    items: new Map(plan.items.map((item) => [item.id, item])),
    seen: nothingSeen(),
    broker: createBroker({ time, dice: diceOf('broker'), tell, trouble, isDown, onAck() {} }),
    queue: createQueue({ time, dice: diceOf('queue'), trouble, releasers }),
    strike: strikesOn(stage, workers, start),
    pubsubOf: (machine) => pubsubOf(world, machine),
  };
  world.broker.subscribe({
    ...soleSubscription(subscriptionName, plan.setup, plan.items),
    ackDeadlineMs: plan.setup.leaseMs,
    retainsAcked: true,
    retainedFromMs: startMs + plan.setup.retainedFromMs,
    lateMsOf({ data }) {
      const item = world.items.get(Buffer.from(data).toString());
      const replay = commandOf(world.seen, 'replay');
      if (!replay || !item?.replayGapMs) return item?.lateMs ?? 0;
      // A message that a fault has delayed until after the request does not keep the replay running.
      const replayed = world.broker.log
        .filter(({ publishTimeMs }) => publishTimeMs - startMs <= replay.beganAtMs)
        .map(idOf);
      return plan.items
        .slice(0, plan.items.indexOf(item))
        .filter(({ id }) => replayed.includes(id))
        .reduce((sumMs, { replayGapMs = 0 }) => sumMs + replayGapMs, item.replayGapMs);
    },
  });
  watchEffects(world, world.seen);
  for (const collection of ['ptk-cursors', 'ptk-parked'])
    world.documents.onCommit(collection, () => world.seen.streamWritesAtMs.push(sinceMs()));
  for (const place of plan.skewsMs.keys()) workers.push(start(place));
  return world;
}

/**
 * A push service works only during a request. It needs a schedule for what a killed publisher, a failed
 * command or a late write has left, and gets no other ticks, which would hide a missing wake-up.
 */
function tickIfNeeded(world: World): void {
  const { seen, plan } = world;
  const left = leftIn(world);
  const isHandled = plan.items.every((item) => effectsOf(seen, item).length > 0);
  const mayNotHaveWoken = ({ kind, failures }: Command) =>
    ['unblock', 'erase', 'replay'].includes(kind) && (failures > 0 || !isCalm(plan));
  const isNeeded =
    left['messages in the outbox'] > 0 ||
    seen.commands.some(mayNotHaveWoken) ||
    (isHandled && !isCalm(plan) && left['stored retries'] + left['parked messages'] > 0);
  if (isNeeded) tick(world);
}

const leftIn = (world: World) => ({
  'messages to publish': world.plan.items.length - world.seen.accepted.size,
  'messages in the outbox': world
    .all<{ readonly state: string }>('ptk-outbox')
    .filter(({ state }) => state === 'pending').length,
  deliveries: world.broker.waiting(),
  'parked messages': world.all('ptk-parked').length,
  'stored retries': world.all('ptk-retries').length,
  'blocked streams': blockedIn(world),
  'running replays': world
    .all<DirectivesRecord>('ptk-relays')
    .filter(({ subscriptions }) => subscriptions?.some(({ replay }) => replay)).length,
});

/** An incident hits one subscription, and an operator recovers from it while faults continue. */
export async function simulate(plan: Plan, isTold = false): Promise<Outcome> {
  const world = createWorld(plan, isTold);
  const { time, seen, broker, sinceMs, story, misfortunes } = world;
  for (const one of plan.disasters) time.at(startMs + one.atMs, () => world.strike(one));
  for (const item of plan.items)
    if (!item.isByOperator) time.at(startMs + item.atMs, () => void publish(world, item));
  if (plan.earlier) replaceAllAt(world, startMs + plan.earlier.untilMs);
  let isOperating = true;
  void operate(world).then(() => (isOperating = false));
  const plannedMs = Math.max(
    plan.troubledMs,
    plan.setup.downUntilMs,
    ...[...plan.items, ...plan.setup.acts].map(({ atMs }) => atMs),
  );
  const endMs = plannedMs + longestMinutes * minute;
  for (let quiet = 0; quiet < quietMinutes && sinceMs() < endMs;) {
    await time.runUntil(time.nowMs() + minute);
    if (blockedIn(world) > 0) seen.blockedAtMs.push(sinceMs());
    tickIfNeeded(world);
    const isDone = !isOperating && Object.values(leftIn(world)).every((count) => count === 0);
    quiet = isDone && sinceMs() > plannedMs ? quiet + 1 : 0;
  }
  return {
    ...seen,
    plan,
    story,
    misfortunes,
    left: { ...leftIn(world), commands: Number(isOperating) },
    published: broker.log
      .filter(({ topic }) => basename(topic) === 'orders')
      .map((one) => ({ id: idOf(one), atMs: one.publishTimeMs - startMs })),
    sent: broker.log.filter(({ topic }) => basename(topic) === 'payments').map(idOf),
    letters: [
      ...broker.forwarded.map((one) => ({ id: idOf(one), reason: 'policy' })),
      ...world
        .all<DeadLetterRecord>('ptk-dead-letters')
        .filter(({ state }) => state !== 'closed')
        .map(({ key, reason }) => ({ id: key, reason })),
    ],
  };
}
