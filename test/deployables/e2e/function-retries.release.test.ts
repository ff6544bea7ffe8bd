import { describe, expect, test } from 'vitest';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { post, pushBody } from '../../support/processes/deployables.ts';
import { type Answer, sinkFunctions } from '../support/sink-functions.ts';

const { deployed, waitingKeys } = sinkFunctions();

describe.each(['dedup', 'fifo'] as const)('the %s function', (name) => {
  test('gives its sink the deliveryAttempt of a stored retry', async () => {
    const plan = { maxDeliveryAttempts: 100 };
    const answer: Answer = (_, earlier) => (earlier < 2 ? 503 : 200);
    const { ptk, deliveryAttempts, logged } = await deployed(
      name,
      answer,
      { LOG_LEVEL: 'debug' },
      plan,
    );
    await ptk.publish('orders', { key: 'a', stream: 's', text: '' });
    await expect.poll(() => deliveryAttempts).toHaveLength(3);
    expect(deliveryAttempts).toEqual([1, 2, 3]);
    expect([...logged('not acked'), ...logged('permission not checked')]).toEqual([]);
  });

  test('stores a message whose sink call times out, and completes the message in a later call', async () => {
    const hangOnce: Answer = (_, earlier) => (earlier > 0 ? 200 : new Promise(() => {}));
    const { ptk, calls, logged } = await deployed(name, hangOnce, {
      SINK_TIMEOUT_MS: '1000',
      LOG_LEVEL: 'debug',
    });
    await ptk.publish('orders', { key: 'a', stream: 's', text: '' });
    if (name === 'fifo')
      await expect.poll(() => ptk.streams.status('billing', 's')).toMatchObject({ last: 1 });
    else
      await expect
        .poll(storedIn(ptk, 'dedup').records)
        .toContainEqual(expect.objectContaining({ key: 'a', state: 'done' }));
    expect(calls.length).toBeGreaterThanOrEqual(2);
    expect(logged('not acked')).toEqual([]);
  });

  test('stores a failed message and a dead letter, and runs them again', async () => {
    const answer: Answer = (key, earlier) => (earlier > 0 ? 200 : key === 'fails' ? 503 : 422);
    const { ptk, calls, keys, logged, sweep } = await deployed(name, answer, {
      LOG_LEVEL: 'debug',
    });
    await ptk.publish(
      'orders',
      ['fails', 'refused'].map((key) => ({ key, stream: key, text: key })),
    );
    await expect.poll(() => keys().sort()).toEqual(['fails', 'fails', 'refused']);
    await expect.poll(() => waitingKeys('dead')).not.toEqual([]);
    expect([logged('not acked'), waitingKeys('dead')]).toEqual([[], ['refused']]);

    expect(await ptk.deadLetters.retry({})).toBe(1);
    await expect.poll(async () => (await sweep()) && calls.length, { interval: 200 }).toBe(4);
    // The retried message is forwarded without its sequence number, because a downstream consumer
    // has already moved past that number.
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
