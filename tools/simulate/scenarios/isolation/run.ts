import { basename } from 'node:path';
import { attribute } from '../../../../src/shared/core/message.ts';
import type { DeadLetterRecord } from '../../../../src/shared/failures/dead-letters/store.ts';
import { createStage, type Stage } from '../../engine/environment.ts';
import type { Machine } from '../../engine/machine.ts';
import { type Strike, strikesOn } from '../../engine/process-faults.ts';
import { createQueue, type Queue, type Releaser } from '../../fakes/cloud-tasks.ts';
import { type Broker, createBroker, type Delivery, type Published } from '../../fakes/pubsub.ts';
import { minute, startMs } from '../basic/plan.ts';
import { soleSubscription } from '../serverless/callers.ts';
import { topicPath } from '../teams/names.ts';
import type { Call, LoggedError, Outcome, Run } from './outcome.ts';
import { type Item, type Plan, subscriptionName } from './plan.ts';
import { startWorker, type Worker } from './workers.ts';

export type World = Stage & {
  readonly plan: Plan;
  readonly items: ReadonlyMap<string, Item>;
  readonly calls: Call[];
  readonly runs: Run[];
  readonly errors: LoggedError[];
  readonly broker: Broker;
  readonly queue: Queue;
  /** Includes those that have ended. */
  readonly workers: readonly Worker[];
  readonly strike: Strike;
};

/** Work that is unfinished this long after the incident and its long runs is stuck. */
const longestMinutes = 15;

/** The front end answers 503 for an instance that ends during a wake-up. */
const wakeUpsTo = (front: Machine, { machine, request }: Worker): Releaser => ({
  machine: front,
  answer: ({ body, headers }) =>
    new Promise((resolve) => {
      machine.here(() => void request(String(body), headers).then((status) => resolve({ status })));
      void machine.killed.then(() => resolve({ status: 503 }));
    }),
});

function createWorld(plan: Plan, isTold: boolean): World {
  const stage = createStage(plan, isTold);
  const { time, diceOf, tell, isDown, deliveryTrouble: trouble } = stage;
  const workers: Worker[] = [];
  const front = stage.startMachine('front end', 0, false);
  const releasers = () => workers.filter((one) => one.isOpen()).map((one) => wakeUpsTo(front, one));
  const world: World = {
    ...stage,
    plan,
    workers,
    items: new Map(plan.items.map((item) => [item.id, item])),
    calls: [],
    runs: [],
    errors: [],
    broker: createBroker({ time, dice: diceOf('broker'), tell, trouble, isDown, onAck() {} }),
    queue: createQueue({ time, dice: diceOf('queue'), trouble, releasers }),
    strike: strikesOn(stage, workers, (place) => startWorker(world, place)),
  };
  world.broker.subscribe({
    ...soleSubscription(subscriptionName, plan.setup, plan.items),
    ackDeadlineMs: plan.setup.delivery === 'push' ? minute : 10_000,
    hasFlowControl: true,
    doublingBackOff: plan.setup.doublingBackOff,
  });
  for (const place of plan.skewsMs.keys()) workers.push(startWorker(world, place));
  for (const [index, atMs] of plan.joinsAtMs.entries())
    time.at(startMs + atMs, () => workers.push(startWorker(world, plan.skewsMs.length + index)));
  return world;
}

const keyOf = ({ outgoing }: Published): string => outgoing.attributes[attribute.key] ?? '';

const sinceStart = ({ beganAtMs, end, ...delivery }: Delivery): Delivery => ({
  ...delivery,
  beganAtMs: beganAtMs - startMs,
  ...(end && { end: { ...end, atMs: end.atMs - startMs } }),
});

/** Slow, failing and crashing messages arrive beside healthy ones. */
export async function simulate(plan: Plan, isTold = false): Promise<Outcome> {
  const world = createWorld(plan, isTold);
  const { time, broker, runs, sinceMs } = world;
  const sequences = new Map<string, number>();
  const positionIn = (stream: string) => {
    sequences.set(stream, (sequences.get(stream) ?? 0) + 1);
    const sequence = String(sequences.get(stream));
    return { [attribute.stream]: stream, [attribute.epoch]: '1', [attribute.sequence]: sequence };
  };
  const publish = ({ id, stream, orderingKey }: Item) => {
    const attributes = { [attribute.key]: id, ...(stream !== undefined && positionIn(stream)) };
    const message = { data: Buffer.from(id), attributes, ...(orderingKey && { orderingKey }) };
    void broker.publisher.publish(topicPath('orders'), [message]);
  };
  for (const one of plan.disasters) time.at(startMs + one.atMs, () => world.strike(one));
  for (const { atMs, forMs } of plan.outages)
    time.at(startMs + atMs, () => world.tell(() => `the database is down for ${forMs} ms`));
  for (const item of plan.items) time.at(startMs + item.atMs, () => publish(item));

  const isBlocked = plan.setup.onPoison === 'block';
  const left = () =>
    broker.waiting() +
    (isBlocked ? 0 : world.all('ptk-parked').length) +
    world.all('ptk-retries').length;
  const longRunsMs = plan.items
    .filter(({ behaviour }) => behaviour === 'long')
    .reduce((sum, { takesMs = 0 }) => sum + takesMs, 0);
  await time.runUntil(startMs + plan.troubledMs);
  while (left() > 0 && sinceMs() < plan.troubledMs + longRunsMs + longestMinutes * minute)
    await time.runUntil(time.nowMs() + minute / 4);

  const publishedTo = (name: string) => broker.log.filter(({ topic }) => basename(topic) === name);
  return {
    plan,
    calls: world.calls,
    runs,
    runsById: Map.groupBy(runs, ({ id }) => id),
    deliveries: Map.groupBy(broker.deliveries.map(sinceStart), ({ key }) => key),
    lives: world.workers.map(({ life }) => life),
    accepted: new Set(publishedTo('orders').map(keyOf)),
    machines: world.workers.map(({ machine }) => machine),
    deadLetters: new Set([
      ...[...broker.forwarded, ...publishedTo('dead')].map(keyOf),
      ...world.all<DeadLetterRecord>('ptk-dead-letters').map(({ key }) => key),
    ]),
    diverted: new Set(publishedTo('diverted').map(keyOf)),
    parked: world.all('ptk-parked').length,
    errors: world.errors,
    streamEnds: broker.streamEndsMs.length,
    misfortunes: world.misfortunes,
    story: world.story,
  };
}
