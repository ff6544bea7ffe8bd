import express from 'express';
import { expect, onTestFinished } from 'vitest';
import { chargeOnce } from '../../examples/dedup.ts';
import { remindAt } from '../../examples/delay.ts';
import { followOrder } from '../../examples/fifo.ts';
import { takePushes } from '../../examples/push.ts';
import { finalTopic, queue, subscription, topic } from '../../examples/setting.ts';
import { safeSubscription } from '../../src/shared/backends/google/safe-resources.ts';
import { ack } from '../../src/shared/core/delivery.ts';
import type { Message } from '../../src/shared/core/message.ts';
import { keptDeadLetters } from '../../src/testing/doubles.ts';
import { listenTo } from '../support/clients/received.ts';
import { startAppEngine } from '../support/processes/deployables.ts';
import { burst, type Deployment, eventually, example, orders, serve } from './example.ts';
import { createQueue, pushTo } from './pushes.ts';

/** The low-level API creates no resources. */
async function createOrders(deployment: Deployment) {
  const { pubsub } = await deployment.observer();
  const [created] = await pubsub.createTopic(topic);
  await created.createSubscription(subscription, safeSubscription('subscriber').fields);
  const publish = (key: string, attributes = {}) =>
    created.publishMessage({
      data: Buffer.from(key),
      attributes: { 'ptk-key': key, ...attributes },
    });
  return { pubsub, publish };
}

const keys = orders.map(({ key }) => key).sort();

example('dedup.ts', 'orders that are published twice are charged once', async (deployment) => {
  const { publish } = await createOrders(deployment);
  const charged: string[] = [];
  const pull = await chargeOnce(async (order) => void charged.push(order));
  onTestFinished(() => pull.close());
  const others = keys.filter((key) => key !== 'order-17');
  await Promise.all(others.flatMap((key) => [publish(key), publish(key)]));
  await eventually(() => charged.toSorted()).toEqual(keys);
});

example('fifo.ts', 'steps are handled in order', async (deployment) => {
  await createOrders(deployment);
  deployment.emulator.faults.add({ kind: 'reorder', probability: 0.5, delayMs: 200 });
  const steps = burst.map((n) => `step-${n}`);
  const handled: string[] = [];
  const pull = await followOrder(steps, async (step) => void handled.push(step));
  onTestFinished(() => pull.close());
  await eventually(() => handled).toEqual(steps);
});

example(
  'delay.ts',
  'reminders reach the final topic, and none is early',
  async (deployment) => {
    const { pubsub, publish } = await createOrders(deployment);
    await Promise.all([pubsub.createTopic(finalTopic), createQueue(deployment, queue)]);
    const appEngine = await startAppEngine({
      ...deployment.env,
      PORT: deployment.appEnginePort,
      FINAL_TOPIC: finalTopic,
      TASK_QUEUES: queue,
    });
    onTestFinished(() => appEngine.kill());
    const due = await listenTo(pubsub, finalTopic);
    onTestFinished(() => due.close());
    const dueAt = new Date(Date.now() + 3_000);
    const pull = await remindAt(dueAt.getTime());
    onTestFinished(() => pull.close());
    await Promise.all(keys.map((key) => publish(key, { 'ptk-deliver-at': dueAt.toISOString() })));
    await eventually(() => due.messages.map(({ data }) => String(data)).sort()).toEqual([
      'call back',
      ...keys,
    ]);
    expect(due.messages.filter(({ received }) => received < dueAt.getTime())).toEqual([]);
  },
  { usesAppEngine: true },
);

example(
  'push.ts',
  'a push is acked if its handler returns, and nacked if it throws',
  async (deployment) => {
    const runs: string[] = [];
    const handle = async ({ attributes: { 'ptk-key': key = '' } }: Message) => {
      const isFirst = !runs.includes(key);
      runs.push(key);
      if (key === 'order-17' && isFirst) throw new Error('outage');
      return ack('processed');
    };
    const app = express();
    takePushes(app, { handle, deadLetters: keptDeadLetters(), log: deployment.log });
    const ptk = await deployment.observer();
    await pushTo(deployment, ptk, { topic, name: subscription, endpoint: await serve(app) });
    await ptk.publish(topic, orders);
    await eventually(() => runs.toSorted()).toEqual([...keys, 'order-17'].sort());
  },
);
