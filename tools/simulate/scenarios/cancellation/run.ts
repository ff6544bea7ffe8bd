import { fullTopicName } from '../../../../src/shared/core/message.ts';
import type { Publisher } from '../../../../src/shared/core/ports.ts';
import { taskLossOf, waitingIn, watchWaits } from '../../checks/releases.ts';
import { createStage, type Stage } from '../../engine/environment.ts';
import { strikesOn } from '../../engine/process-faults.ts';
import { createQueue, type Queue } from '../../fakes/cloud-tasks.ts';
import { startSchedule } from '../../fakes/platform.ts';
import { type Broker, createBroker } from '../../fakes/pubsub.ts';
import { projectId, subscriptions, topics } from '../../toolkit/settings.ts';
import { minute, startMs } from '../basic/plan.ts';
import { type App, startApp } from './apps.ts';
import type { Outcome, Seen } from './outcome.ts';
import type { Plan } from './plan.ts';
import { publish } from './publishers.ts';

export interface World extends Stage {
  readonly plan: Plan;
  readonly seen: Seen;
  readonly broker: Broker;
  readonly publisher: Publisher;
  readonly queue: Queue;
  /** Every process, including those that have ended. */
  readonly apps: readonly App[];
}

/** Work that is unfinished after this time is stuck. */
const longestMs = 60 * minute;
/** An abandoned call may still be applied, so a run continues after all work is finished. */
const quietMinutes = 2;

/** Publishers send messages, cancellations, replacements and repeats to the delay function. */
export async function simulate(plan: Plan, isTold = false): Promise<Outcome> {
  const stage = createStage(plan, isTold);
  const { time, sinceMs, diceOf, tell, isDown, deliveryTrouble: trouble } = stage;
  const seen: Seen = { copies: [], accepted: new Set(), handled: new Set() };
  const apps: App[] = [];
  const broker = createBroker({ time, dice: diceOf('broker'), tell, trouble, isDown, onAck() {} });
  const waits = watchWaits(stage, plan);
  const queue = createQueue({
    loss: plan.setup.hasSchedule ? taskLossOf(plan) : 0,
    time,
    dice: diceOf('queue'),
    trouble,
    releasers: () => apps.map(({ machine, release }) => ({ machine, answer: release })),
  });
  const publisher: Publisher = {
    publish: (topic, messages) =>
      broker.publisher.publish(fullTopicName(topic, projectId), messages),
  };
  const world: World = { ...stage, plan, seen, broker, publisher, queue, apps };

  const ackDeadlineMs = minute;
  broker.subscribe({
    topic: topics.delayed,
    name: subscriptions.delay,
    isPush: true,
    ackDeadlineMs,
  });
  broker.subscribe({
    topic: topics.orders,
    name: subscriptions.billing,
    isPush: false,
    ackDeadlineMs,
  });
  for (const place of plan.skewsMs.keys()) apps.push(startApp(world, place));
  if (plan.setup.hasSchedule) startSchedule(stage, apps);
  const strike = strikesOn(stage, apps, (place) => startApp(world, place));
  for (const disaster of plan.disasters) time.at(startMs + disaster.atMs, () => strike(disaster));
  for (const item of plan.items) time.at(startMs + item.atMs, () => void publish(world, item));

  await time.runUntil(startMs + plan.troubledMs);
  for (let quiet = 0; quiet < quietMinutes && sinceMs() < longestMs;) {
    await time.runUntil(time.nowMs() + minute);
    quiet = Object.values(leftIn(world)).every((count) => count === 0) ? quiet + 1 : 0;
  }
  return {
    ...seen,
    plan,
    waits,
    machines: apps.map(({ machine }) => machine),
    misfortunes: stage.misfortunes,
    story: stage.story,
    published: broker.log.filter(({ topic }) => topic === topics.orders),
    left: leftIn(world),
  };
}

const leftIn = ({ plan, seen, broker, queue, all }: World) => ({
  'publishers at work': plan.items.length - seen.accepted.size,
  deliveries: broker.waiting(),
  tasks: queue.waiting(),
  'delayed messages': waitingIn({ all }),
  'parked messages': all('ptk-parked').length,
});
