import { attribute, fullTopicName } from '../../../../src/shared/core/message.ts';
import type { Publisher } from '../../../../src/shared/core/ports.ts';
import { parkedFor } from '../../../../src/shared/fifo/store.ts';
import { createStage, type Stage } from '../../engine/environment.ts';
import type { Machine } from '../../engine/machine.ts';
import { type Placed, strikesOn } from '../../engine/process-faults.ts';
import { createQueue, type Queue } from '../../fakes/cloud-tasks.ts';
import { type Broker, createBroker } from '../../fakes/pubsub.ts';
import { openOn } from '../../toolkit/connect.ts';
import type { Host } from '../../toolkit/ports.ts';
import { projectId } from '../../toolkit/settings.ts';
import { minute, startMs } from '../basic/plan.ts';
import { subscriptionPath, topicPath } from '../teams/names.ts';
import { hostIn, publish, startWorker, subscriptionName } from './apps.ts';
import { type Look, observe } from './observer.ts';
import { type Plan, starvedStream } from './plan.ts';

export interface World extends Stage {
  readonly plan: Plan;
  readonly broker: Broker;
  readonly publisher: Publisher;
  readonly queue: Queue;
  /** Includes those that have ended. */
  readonly workers: readonly Placed[];
  readonly handledAtMs: number[];
  /** When the last message was handled that had waited for over a minute. */
  readonly backlog: { endMs: number };
}

export interface Outcome
  extends Pick<World, 'plan' | 'story' | 'misfortunes' | 'handledAtMs' | 'backlog'> {
  readonly accepted: { readonly size: number };
  readonly machines: readonly Machine[];
  readonly looks: readonly Look[];
  /** Infinite if the run has no fault, or its workers were killed when no stream was parked. */
  readonly faultAtMs: number;
}

/** How long after the start of the backfill its workers, or Pub/Sub's answers, stop. */
const stopAfterMs = 45_000;

function slowPublisher({ time, sinceMs }: Stage, plan: Plan, broker: Broker): Publisher {
  const { publishMs, fault } = plan.setup;
  return {
    async publish(topic, messages) {
      await time.pause(publishMs);
      if (fault === 'unpublished' && sinceMs() > plan.backfillAtMs + stopAfterMs)
        await new Promise(() => {});
      return broker.publisher.publish(fullTopicName(topic, projectId), messages);
    },
  };
}

/** Parks the first message of the starved stream, as a worker does that dies right afterwards. */
async function parkStarved({ ports }: Host, nowMs: number): Promise<void> {
  const position = { consumer: subscriptionName, stream: starvedStream, epoch: 1, seq: 1 };
  const message = {
    messageId: starvedStream,
    data: Buffer.from('x'),
    attributes: {
      [attribute.stream]: starvedStream,
      [attribute.epoch]: '1',
      [attribute.sequence]: '1',
    },
    orderingKey: '',
    publishTimeMs: nowMs,
    subscription: subscriptionPath(subscriptionName),
    deliveryAttempt: undefined,
  };
  await (await ports.store()).cursors.park(parkedFor(position, message, 'early', nowMs, minute));
}

/** An operator runs `status` while a service works through a backlog. */
export async function simulate(plan: Plan, isTold = false): Promise<Outcome> {
  const stage = createStage(plan, isTold);
  const { time, diceOf, tell, isDown, deliveryTrouble: trouble } = stage;
  const { fault, reorderedMs } = plan.setup;
  const broker = createBroker({ time, dice: diceOf('broker'), tell, trouble, isDown, onAck() {} });
  const queue = createQueue({ time, dice: diceOf('queue'), trouble, releasers: () => [] });
  const workers: Placed[] = [];
  const publisher = slowPublisher(stage, plan, broker);
  const world: World = {
    ...stage,
    plan,
    broker,
    publisher,
    queue,
    workers,
    handledAtMs: [],
    backlog: { endMs: 0 },
  };
  const order = diceOf('order of the backlog');
  broker.subscribe({
    topic: topicPath('orders'),
    name: subscriptionPath(subscriptionName),
    isPush: false,
    ackDeadlineMs: 10_000,
    hasFlowControl: true,
    lateMsOf({ attributes: { [attribute.stream]: stream, [attribute.sequence]: sequence } }) {
      if (stream === starvedStream) return sequence === '1' ? Number.POSITIVE_INFINITY : 0;
      return stream === undefined ? 0 : order.below(reorderedMs);
    },
  });
  for (const place of plan.skewsMs.keys()) workers.push(startWorker(world, place));
  const strike = strikesOn(stage, workers, (place) => startWorker(world, place));
  for (const one of plan.disasters) time.at(startMs + one.atMs, () => strike(one));

  const host = hostIn(world, stage.startMachine('publisher', 0), plan.setup.publisherCallMs);
  const { toolkit } = openOn(host, {}, {});
  const send = (publishing: () => Promise<unknown>) =>
    void publishing().catch((error: unknown) => tell(() => `publish fails: ${error}`));
  for (const one of plan.publishings)
    time.at(startMs + one.atMs, () => send(() => publish(toolkit, one)));

  let faultAtMs = Number.POSITIVE_INFINITY;
  time.at(startMs + plan.backfillAtMs + stopAfterMs, () => {
    const starved = [1, 2].map((seq) => ({
      key: `starved/${seq}`,
      stream: starvedStream,
      text: 'x',
    }));
    if (fault === 'lost') send(() => toolkit.publish('orders', starved));
    if (fault === 'overtaken') send(() => parkStarved(host, time.nowMs()));
    if (fault === 'stopped') for (const { machine } of workers) machine.kill();
    if (fault && (fault !== 'stopped' || stage.all('ptk-parked').length > 0))
      faultAtMs = stage.sinceMs();
    tell(() => `fault: ${fault ?? 'none'}`);
  });
  const looks: Look[] = [];
  void observe(world, looks);
  await time.runUntil(startMs + plan.troubledMs);
  const machines = workers.map(({ machine }) => machine);
  return { ...world, accepted: { size: broker.log.length }, machines, looks, faultAtMs };
}
