import { basename } from 'node:path';
import { attribute } from '../../../../src/shared/core/message.ts';
import { isActive } from '../../../../src/shared/delay/decide.ts';
import { wakeUpOf } from '../../../../src/shared/delay/decide-wake-ups.ts';
import type { DeadLetterRecord } from '../../../../src/shared/failures/dead-letters/store.ts';
import { watchEffects } from '../../checks/exactly-once.ts';
import { type StoredEntry, taskLossOf, waitingIn, watchWaits } from '../../checks/releases.ts';
import { createStage } from '../../engine/environment.ts';
import { isCalm } from '../../engine/fault-plan.ts';
import { untilDone } from '../../engine/retry-until-done.ts';
import { createQueue } from '../../fakes/cloud-tasks.ts';
import { createBroker } from '../../fakes/pubsub.ts';
import { repairAfterRollback, repairOn } from '../../toolkit/rollback.ts';
import { minute, startMs } from '../basic/plan.ts';
import { watchBlocks } from '../retries/blocked-streams.ts';
import { nothingSeen } from '../retries/outcome.ts';
import { day, hour } from '../retries/plan.ts';
import { backOffsEndMs } from '../retries/policy.ts';
import * as retries from '../retries/run.ts';
import { subscriptionPath, topicPath } from '../teams/names.ts';
import { endpointOf, pushTo, taskTo, tick, tickEachMinute } from './callers.ts';
import type { Instance } from './instance.ts';
import { createFront, type Front } from './load-balancer.ts';
import { retryDeadLetters, tickForWarning } from './operators.ts';
import type { Outcome, Seen } from './outcome.ts';
import { type Item, isWoken, type Plan } from './plan.ts';
import { publish } from './publishers.ts';

export type World = Omit<retries.Handling, 'plan' | 'seen'> & {
  readonly plan: Plan;
  readonly seen: Seen;
  readonly items: ReadonlyMap<string, Item>;
  /** By the id of a message, the key of the reply that its handler last sent. */
  readonly sentKeys: Map<string, string>;
  /** Every instance, including those that have ended. */
  readonly instances: Instance[];
  askForTick(): void;
};

/** A run is stuck if no handler was called for this long, and nothing is due later. */
const stuckMs = 45 * minute;
/**
 * Repeats happen only after a lease expires, so a run continues for this many minutes after all
 * work is finished.
 */
const quietMinutes = 3;
/** Requests that never end must not keep a run going. */
const mostRequests = 10_000;
/** Longer than all waits of a run together. */
const longestMs = 1_000 * day;

/** One service that gets pushes, has CPU only during requests, and scales to zero. */
export async function simulate(given: Plan, isTold = false): Promise<Outcome> {
  // The previous release stores messages that only a tick runs.
  const needsTicks = given.release && !isWoken(given.setup);
  const plan = needsTicks ? { ...given, setup: { ...given.setup, hasTicks: true } } : given;
  const stage = createStage(plan, isTold);
  const { time, sinceMs, diceOf, tell, isDown, deliveryTrouble: trouble } = stage;
  const { subscribers, leaseMs: ackDeadlineMs, hidesAttempts, form, hasTicks } = plan.setup;
  const seen: Seen = {
    ...nothingSeen(),
    strays: [],
    commits: [],
    sends: [],
    closes: [],
    repaired: [],
    requests: [],
    ticksAskedAtMs: [],
  };
  const broker = createBroker({ time, dice: diceOf('broker'), tell, trouble, isDown, onAck() {} });
  const waits = watchWaits(stage, plan);
  const queue = createQueue({
    loss: hasTicks ? taskLossOf(plan) : 0,
    time,
    dice: diceOf('queue'),
    trouble,
    releasers: (_, url) => [taskTo(world, front, url)],
  });
  const world: World = {
    ...stage,
    plan,
    seen,
    broker,
    queue,
    sentKeys: new Map(),
    instances: [],
    stepsDone: [],
    items: new Map(plan.items.map((item) => [item.id, item])),
    strike: (...call) => front.strike(...call),
    askForTick() {
      seen.ticksAskedAtMs.push(sinceMs());
      if (!hasTicks) void tickForWarning(world, front);
    },
  };
  const front: Front = createFront(world);

  watchEffects(world, seen);
  retries.watchBatches(world);
  for (const { name, isOrdered, hasNoPolicy } of subscribers) {
    const pushEndpoint = `${endpointOf(name)}${form === 'event' ? '?__GCP_CloudEventsMode=CUSTOM_PUBSUB' : ''}`;
    const names = { name: subscriptionPath(name), topic: topicPath('orders'), pushEndpoint };
    broker.subscribe({
      ...names,
      isPush: true,
      ackDeadlineMs,
      hidesAttempts,
      isOrdered,
      hasNoPolicy,
      minBackOffMs: plan.setup.minBackOffMs,
    });
    broker.attach(names.name, pushTo(world, front, name));
  }
  for (const disaster of plan.disasters)
    time.at(startMs + disaster.atMs, () => front.strike(disaster));
  for (const item of plan.items)
    time.at(startMs + item.atMs, () => void publish(world, front, item));
  if (isWoken(plan.setup)) retryDeadLetters(world, front);
  watchBlocks(world, (name, stream) =>
    untilDone(
      world,
      `operator of ${stream}`,
      () => [front],
      () =>
        front.request({ kind: 'user', subscription: name }, ({ toolkit }) =>
          toolkit.streams.resume(name, stream),
        ),
    ),
  );
  // No instance is sure to stay, so the operator does not ask which version runs.
  repairAfterRollback(
    stage,
    plan,
    () => world.instances.map(({ machine }) => machine),
    () => void front.request({ kind: 'user' }, ({ toolkit }) => repairOn(toolkit)).catch(() => {}),
  );
  if (hasTicks) void tickEachMinute(world, front);

  await time.runUntil(startMs + plan.troubledMs);
  await runToEnd(world);
  // A write that lands late, or a `publish` that was killed and repeated, leaves a copy for which
  // there is no wake-up.
  const mayHaveCopies =
    !hasTicks && !isCalm(plan) && Object.values(leftIn(world)).some((count) => count > 0);
  const lastTickAtMs = mayHaveCopies ? sinceMs() : Number.POSITIVE_INFINITY;
  if (mayHaveCopies) {
    void tick(world, front);
    await runToEnd(world);
  }
  return {
    ...retries.outcomeOf(world),
    ...seen,
    plan,
    waits,
    lastTickAtMs,
    left: leftIn(world),
    publications: broker.log.flatMap(({ topic, outgoing: { data, attributes }, publishTimeMs }) => {
      const { [attribute.stream]: stream, [attribute.sequence]: seq = '0' } = attributes;
      return basename(topic) === 'dead'
        ? []
        : {
            id: Buffer.from(data).toString(),
            stream,
            seq: Number(seq),
            atMs: publishTimeMs - startMs,
          };
    }),
    wakeUpsAtMs: queue.created.filter(isWakeUp).map(({ createdAtMs }) => createdAtMs - startMs),
    lateWakeUpsMs: queue.created.flatMap((task) =>
      isWakeUp(task) && task.createdAtMs - startMs < plan.troubledMs
        ? task.scheduledForMs - startMs
        : [],
    ),
  };
}

const isWakeUp = ({ body }: { readonly body: Uint8Array }): boolean =>
  wakeUpOf(Buffer.from(body).toString()) !== undefined;

/**
 * A service without instances costs no real time, so the run goes from one due time to the next.
 */
async function runToEnd(world: World): Promise<void> {
  const { seen, queue, time, sinceMs } = world;
  for (
    let quiet = 0, idleSinceMs = sinceMs();
    quiet < quietMinutes && sinceMs() - Math.max(idleSinceMs, backOffsEndMs(seen.runs)) < stuckMs;
  ) {
    if (seen.requests.length > mostRequests) return;
    const runs = seen.runs.length;
    const dueMs = [
      ...seen.runs.map(({ untilMs = 0 }) => untilMs),
      ...world
        .all<StoredEntry>('ptk-delays')
        .flatMap((entry) => (isActive(entry) ? entry.dueAt.toMillis() - startMs : [])),
      ...queue.created.flatMap((task) =>
        isWakeUp(task) && task.scheduledForMs - task.createdAtMs < stuckMs / 2
          ? []
          : task.scheduledForMs - startMs,
      ),
    ].filter((atMs) => atMs > sinceMs());
    await time.runUntil(
      time.nowMs() +
        minute +
        (dueMs.length > 0 ? Math.min(Math.min(...dueMs) - sinceMs(), 3 * hour) : 0),
    );
    quiet =
      seen.runs.length === runs && Object.values(leftIn(world)).every((count) => count === 0)
        ? quiet + 1
        : 0;
    if (seen.runs.length > runs || (dueMs.length > 0 && sinceMs() < longestMs))
      idleSinceMs = sinceMs();
  }
}

const leftIn = (world: World) => ({
  ...retries.leftIn(world),
  tasks: world.queue.waiting(),
  'delayed messages': waitingIn(world),
  'marks of 0.7.0': world.all('ptk-untasked').length,
  'dead letters and retries': world
    .all<DeadLetterRecord>('ptk-dead-letters')
    .filter(({ state }) => state !== 'closed' && isWoken(world.plan.setup)).length,
});
