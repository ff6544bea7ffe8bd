import { basename } from 'node:path';
import { attribute } from '../../../../src/shared/core/message.ts';
import type { DeadLetterRecord } from '../../../../src/shared/failures/dead-letters/store.ts';
import { createStage, type Stage } from '../../engine/environment.ts';
import { type Strike, strikesOn } from '../../engine/process-faults.ts';
import { createQueue, type Queue, type Releaser } from '../../fakes/cloud-tasks.ts';
import { type Broker, createBroker, type Published } from '../../fakes/pubsub.ts';
import { minute, startMs } from '../basic/plan.ts';
import { soleSubscription } from '../serverless/callers.ts';
import { topicPath } from '../teams/names.ts';
import type { Outcome, Run } from './outcome.ts';
import { type Item, type Plan, subscriptionName } from './plan.ts';
import { startWorker, type Worker } from './workers.ts';

export type World = Stage & {
  readonly plan: Plan;
  readonly items: ReadonlyMap<string, Item>;
  readonly runs: Run[];
  readonly broker: Broker;
  readonly queue: Queue;
  /** Includes those that have ended. */
  readonly workers: readonly Worker[];
  readonly strike: Strike;
};

/** Work that is unfinished this long after the incident is stuck. */
const longestMinutes = 15;

const wakeUpsTo = ({ machine, request }: Worker): Releaser => ({
  machine,
  answer: async ({ body, headers }) => ({ status: await request(String(body), headers) }),
});

function createWorld(plan: Plan, isTold: boolean): World {
  const stage = createStage(plan, isTold);
  const { time, diceOf, tell, isDown, deliveryTrouble: trouble } = stage;
  const workers: Worker[] = [];
  const releasers = () => workers.filter((worker) => worker.isOpen()).map(wakeUpsTo);
  const world: World = {
    ...stage,
    plan,
    workers,
    items: new Map(plan.items.map((item) => [item.id, item])),
    runs: [],
    broker: createBroker({ time, dice: diceOf('broker'), tell, trouble, isDown, onAck() {} }),
    queue: createQueue({ time, dice: diceOf('queue'), trouble, releasers }),
    strike: strikesOn(stage, workers, (place) => startWorker(world, place)),
  };
  world.broker.subscribe({
    ...soleSubscription(subscriptionName, plan.setup, plan.items),
    ackDeadlineMs: plan.setup.delivery === 'push' ? minute : 10_000,
    hasFlowControl: true,
  });
  for (const place of plan.skewsMs.keys()) workers.push(startWorker(world, place));
  return world;
}

const keyOf = ({ outgoing }: Published): string => outgoing.attributes[attribute.key] ?? '';

/** Slow, failing and crashing messages arrive beside healthy ones, while all services work. */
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
  for (const item of plan.items) time.at(startMs + item.atMs, () => publish(item));

  const isBlocked = plan.setup.onPoison === 'block';
  const left = () =>
    broker.waiting() +
    (isBlocked ? 0 : world.all('ptk-parked').length) +
    world.all('ptk-retries').length;
  await time.runUntil(startMs + plan.troubledMs);
  while (left() > 0 && sinceMs() < plan.troubledMs + longestMinutes * minute)
    await time.runUntil(time.nowMs() + minute / 4);

  const publishedTo = (name: string) => broker.log.filter(({ topic }) => basename(topic) === name);
  return {
    plan,
    runs,
    accepted: new Set(publishedTo('orders').map(keyOf)),
    machines: world.workers.map(({ machine }) => machine),
    deadLetters: new Set([
      ...[...broker.forwarded, ...publishedTo('dead')].map(keyOf),
      ...world.all<DeadLetterRecord>('ptk-dead-letters').map(({ key }) => key),
    ]),
    diverted: new Set(publishedTo('diverted').map(keyOf)),
    parked: world.all('ptk-parked').length,
    misfortunes: world.misfortunes,
    story: world.story,
  };
}
