import { expect, onTestFinished, test } from 'vitest';
import { startFunction } from '../../support/processes/deployables.ts';
import { numbered, sinkFunctions } from '../support/sink-functions.ts';

const { deployed, backlog, emulator } = sinkFunctions();
const inAnHour = { 'ptk-delay-ms': '3600000' };

test.each(['dedup', 'fifo'] as const)(
  'the %s function stores a delayed message, and warns once about ordering keys that it cannot honour',
  async (name) => {
    const { publish, keys, logged } = await deployed(name, () => 204);
    await publish('later', inAnHour, 'a');
    await publish('now', {}, 'b');
    await expect.poll(() => backlog('billing')).toBe(0);
    expect(keys()).toEqual(['now']);
    await expect.poll(() => logged('ordering key not honoured')).toHaveLength(1);
  },
);

test('a function without a queue nacks a delayed message, and names the fix', async () => {
  const { publish, keys, logged } = await deployed('dedup', () => 204, { TASK_QUEUES: '' });
  await publish('later', inAnHour);
  await expect.poll(() => logged('a push was nacked')).toHaveLength(1);
  expect([keys(), backlog('billing')]).toEqual([[], 1]);
});

test('a topic sink gets a delayed message at once, and each stream under an ordering key', async () => {
  const { ptk, publish } = await deployed('fifo', () => 204, { SINK: 'topic:out' });
  await ptk.pubsub.createTopic('out');
  const [{ name }] = await ptk.pubsub.createSubscription('out', 'out');
  await publish('a', { ...numbered('s', 1), ...inAnHour });
  await publish('b', numbered('s', 2), 'own');
  await expect
    .poll(() =>
      emulator()
        .pubsub.messages(name)
        .map(({ message }) => message),
    )
    .toMatchObject([{ orderingKey: 's', attributes: inAnHour }, { orderingKey: 'own' }]);
});

test("a function that reads the delay function's input does not wait for the due time", async () => {
  const { ptk, settings, publish, keys } = await deployed('dedup', () => 204);
  await ptk.pubsub.createSubscription('orders', 'delay');
  const delay = await startFunction('delay', {
    ...settings,
    SUBSCRIPTION: 'delay',
    FINAL_TOPIC: 'dead',
  });
  onTestFinished(() => delay.kill());
  await publish('audited', inAnHour);
  await expect.poll(keys).toEqual(['audited']);
});
