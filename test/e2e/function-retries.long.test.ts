import { describe, expect, onTestFinished, test } from 'vitest';
import { freePort } from '../../demo/processes.ts';
import type { Toolkit } from '../../src/connect/api.ts';
import { connections } from '../support/connected.ts';
import { post, pushBody, startFunction } from '../support/deployables.ts';
import { served } from '../support/pushes.ts';

const { connectedAnew, environment, emulator, waitingKeys } = connections({ production: true });

type Pushed = { readonly message: { readonly attributes: Readonly<Record<string, string>> } };
type Answer = (key: string, earlier: number) => number | Promise<number>;

/** A function with a push subscription, a queue and an HTTP sink, as Terraform deploys it. */
async function deployed(
  name: 'dedup' | 'fifo',
  answer: Answer,
  variables: Record<string, string> = {},
  beforeSubscription?: (ptk: Toolkit) => Promise<unknown>,
) {
  const calls: Readonly<Record<string, string>>[] = [];
  const keys = () => calls.map((attributes) => attributes['ptk-key']);
  const sink = await served(async (request, response) => {
    const { message }: Pushed = JSON.parse(Buffer.concat(await request.toArray()).toString());
    const key = message.attributes['ptk-key'] ?? '';
    const earlier = keys().filter((one) => one === key).length;
    calls.push(message.attributes);
    response.writeHead(await answer(key, earlier)).end();
  });
  const ptk = await connectedAnew({ create: true });
  const location = `projects/${ptk.projectId}/locations/here`;
  const queue = `${location}/queues/retries`;
  await post(`http://${emulator().tasks.address}/v2/${location}/queues`, { name: queue });
  for (const topic of ['orders', 'dead']) await ptk.pubsub.createTopic(topic);
  await ptk.pubsub.createSubscription('dead', 'dead');
  await beforeSubscription?.(ptk);
  const port = await freePort();
  await ptk.pubsub.createSubscription('orders', 'billing', {
    pushConfig: { pushEndpoint: `http://127.0.0.1:${port}/` },
    ackDeadlineSeconds: 60,
    retryPolicy: { minimumBackoff: { nanos: 1e8 }, maximumBackoff: { nanos: 2e8 } },
  });
  const running = await startFunction(name, {
    ...environment(),
    PORT: String(port),
    CONSUMER: 'billing',
    SINK: sink,
    SUBSCRIPTION: 'billing',
    TASK_QUEUES: queue,
    DEAD_LETTER_TOPIC: 'dead',
    ...variables,
  });
  onTestFinished(() => running.kill());
  const logged = (text: string) =>
    running.log.filter(({ message }) => String(message).startsWith(text));
  const sweep = async () => (await fetch(`${running.url}/sweep`, { method: 'POST' })).json();
  return { ptk, running, calls, keys, logged, sweep };
}

describe.each(['dedup', 'fifo'] as const)('the %s function', (name) => {
  test('stores a failed or timed-out message and a dead letter, and runs them again', async () => {
    const answer: Answer = (key, earlier) => {
      if (earlier > 0) return 200;
      return key === 'hangs' ? new Promise(() => {}) : key === 'fails' ? 503 : 422;
    };
    const { ptk, calls, keys, logged, sweep } = await deployed(name, answer, {
      SINK_TIMEOUT_MS: '3000',
    });
    await ptk.publish(
      'orders',
      ['fails', 'hangs', 'refused'].map((key) => ({ key, stream: key, text: key })),
    );
    await expect.poll(() => keys().sort()).toEqual(['fails', 'fails', 'hangs', 'hangs', 'refused']);
    expect([logged('not acked'), waitingKeys('dead')]).toEqual([[], ['refused']]);

    expect(await ptk.deadLetters.retry({})).toBe(1);
    await expect.poll(async () => (await sweep()) && calls.length, { interval: 200 }).toBe(6);
    // The next consumer of a forwarded message has passed its sequence number.
    expect(calls.at(-1)).toHaveProperty('ptk-key', 'refused');
    expect(calls.at(-1)).not.toHaveProperty('ptk-seq');
  });
});

test('without a queue a function nacks, warns once, and a retried dead letter is published again', async () => {
  const answer: Answer = (key, earlier) => (earlier > 1 ? 200 : key === 'fails' ? 503 : 422);
  const { ptk, keys, logged } = await deployed('dedup', answer, { TASK_QUEUES: '' });
  await ptk.publish('orders', { key: 'fails', text: '' });
  await expect.poll(keys).toEqual(['fails', 'fails', 'fails']);
  expect(logged('a push was nacked')).toMatchObject([
    { message: expect.stringContaining('set TASK_QUEUES') },
  ]);
  await ptk.publish('orders', { key: 'refused', text: '' });
  await expect.poll(() => waitingKeys('dead')).toEqual(['refused']);
  expect(await ptk.deadLetters.retry({})).toBe(1);
  await expect.poll(() => keys().slice(3)).toEqual(['refused', 'refused']);
});

test('a message that fails near the end of its retention becomes a stored dead letter', async () => {
  const { ptk, running } = await deployed('dedup', () => 503, { SUBSCRIPTION: '' });
  const pushed = (key: string, subscription: string) => {
    const { message } = pushBody({ 'ptk-key': key }, '', key);
    const publishTime = new Date(Date.now() - 23 * 3_600_000).toISOString();
    return post(running.url, {
      message: { ...message, publishTime },
      subscription: `projects/${ptk.projectId}/subscriptions/${subscription}`,
    });
  };
  expect([await pushed('a', 'billing'), await pushed('b', 'eventarc-1')]).toEqual([500, 204]);
  expect(waitingKeys('dead')).toEqual(['b']);
  expect(await ptk.deadLetters.discard({ subscription: 'eventarc-1' })).toBe(1);
});
