import { describe, expect, test } from 'vitest';
import { served } from '../../support/clients/pushes.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { post, pushBody } from '../../support/processes/deployables.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { sinkFunctions } from '../support/sink-functions.ts';

const { deployed } = sinkFunctions();

describe.each(searchSize<('dedup' | 'fifo')[]>({ usual: ['fifo'], search: ['dedup', 'fifo'] }))(
  'the %s function',
  (name) => {
    test('creates a span for each sink call, under the span that sent the message', async () => {
      const { ptk, running } = await deployed(name, (_, earlier) => (earlier > 0 ? 200 : 503), {
        NODE_OPTIONS: `--import=${new URL('../support/span-printer.ts', import.meta.url)}`,
      });
      const parentId = 'b7ad6b7169203331';
      const traceparent = `00-${'a'.repeat(32)}-${parentId}-01`;
      await ptk.publish('orders', { key: 'a', stream: 's', text: '', attributes: { traceparent } });
      await expect
        .poll(() => running.log.filter(({ span }) => span === 'process billing'))
        .toMatchObject([
          { parentId, attributes: { 'ptk.attempt': 1, 'error.type': 'SERVICE_UNAVAILABLE' } },
          { parentId, attributes: { 'ptk.attempt': 2, 'ptk.verdict': 'ack' } },
        ]);
    });
  },
);

test('a function rejects a push that SINK_RATE_PER_SECOND does not admit in time', async () => {
  const { running, calls } = await deployed('dedup', () => 200, { SINK_RATE_PER_SECOND: '0.01' });
  const statuses = await Promise.all(
    ['a', 'b'].map((key) => post(running.url, pushBody({ 'ptk-key': key }, '', key))),
  );
  expect([statuses.sort(), calls.length]).toEqual([[204, 429], 1]);
});

test('the fifo function joins a stream that is older than its subscription', async () => {
  const { ptk, keys, sweep } = await deployed(
    'fifo',
    () => 200,
    { FIFO_GAP_TIMEOUT_MS: '1000', FIFO_SWEEP_AFTER_MS: '1000' },
    {
      beforeSubscription: (early) => early.publish('orders', { key: 'a', stream: 's', text: '' }),
      // The ack deadline is also how long the function waits for the missing first message.
      ackDeadlineSeconds: 10,
    },
  );
  await ptk.publish(
    'orders',
    ['b', 'c'].map((key) => ({ key, stream: 's', text: '' })),
  );
  await expect.poll(async () => (await sweep()) && keys(), { interval: 1_000 }).toEqual(['b', 'c']);
});

test('the fifo function runs the streams that another process resumes, without a sweep', async () => {
  let status = 503;
  const { ptk, keys } = await deployed('fifo', () => status, {
    FIFO_MAX_ATTEMPTS: '1',
    FIFO_START_AT: '1',
    FIFO_SWEEP_AFTER_MS: '3600000',
  });
  await ptk.publish(
    'orders',
    ['a1', 'a2', 'b1'].map((key) => ({ key, stream: key.slice(0, 1), text: '' })),
  );
  for (const stream of ['a', 'b'])
    await expect
      .poll(() => ptk.streams.status('billing', stream))
      .toMatchObject({ state: 'blocked' });
  status = 200;
  expect(await ptk.streams.resumeAll('billing')).toBe(2);
  await expect.poll(() => keys().slice(2).sort()).toEqual(['a1', 'a2', 'b1']);
});

const pushedBy = (subscription: string, more = {}) => ({
  message: { messageId: '1', data: 'eA==' },
  subscription,
  ...more,
});

test('a function stores only the retries of its own subscription, and nacks those of others', async () => {
  const { ptk, running, logged } = await deployed('dedup', () => 503);
  const statuses = [];
  for (const name of [
    `projects/${ptk.projectId}/subscriptions/billing`,
    `projects/${ptk.projectId}/subscriptions/other`,
    'projects/another/subscriptions/billing',
  ])
    statuses.push(await post(running.url, pushedBy(name)));
  expect([statuses, await storedIn(ptk, 'retries').count()]).toEqual([[204, 500, 500], 1]);
  expect(logged('a push was nacked')).toMatchObject([
    { message: expect.stringContaining('its own function') },
  ]);
});

test('a retried dead letter of another subscription is published again', async () => {
  const { ptk, running, calls } = await deployed('dedup', (_, earlier) => (earlier ? 200 : 422));
  await ptk.pubsub.createSubscription('orders', 'other');
  await post(running.url, pushedBy(`projects/${ptk.projectId}/subscriptions/other`));
  expect(await ptk.deadLetters.retry({})).toBe(1);
  await expect.poll(() => calls.length).toBe(2);
});

test('without a queue, each delivery under a dead-letter policy reaches a sink that sends Retry-After', async () => {
  let calls = 0;
  const SINK = await served((_, response) => {
    calls += 1;
    response.writeHead(503, { 'retry-after': '600' }).end();
  });
  const { ptk, running } = await deployed('dedup', () => 200, { SINK, TASK_QUEUES: '' });
  const own = `projects/${ptk.projectId}/subscriptions/billing`;
  for (const deliveryAttempt of [1, 2]) await post(running.url, pushedBy(own, { deliveryAttempt }));
  expect(calls).toBe(2);
});

test('dedup keeps the order of an ordering key whose messages belong to a stream', async () => {
  const answer = (key: string, earlier: number) => (key === 'n1' && earlier === 0 ? 503 : 200);
  const { ptk, keys } = await deployed('dedup', answer, {}, { isOrdered: true });
  const topic = ptk.pubsub.topic('orders', { messageOrdering: true });
  for (const seq of ['1', '2']) {
    const attributes = {
      'ptk-key': `n${seq}`,
      'ptk-stream': 's',
      'ptk-seq': seq,
      'ptk-epoch': '1',
    };
    await topic.publishMessage({ data: Buffer.from('x'), attributes, orderingKey: 's' });
  }
  await expect.poll(keys).toEqual(['n1', 'n1', 'n2']);
});

test('an instance that cannot read its subscription does not overtake a stored retry', async () => {
  const answer = (key: string) => (key === 'first' ? 503 : 200);
  const { ptk, running, keys, startInstance } = await deployed(
    'dedup',
    answer,
    {},
    { isOrdered: true },
  );
  const ordered = (key: string) => ({
    message: { messageId: key, data: 'eA==', orderingKey: 'k', attributes: { 'ptk-key': key } },
    subscription: `projects/${ptk.projectId}/subscriptions/billing`,
  });
  expect(await post(running.url, ordered('first'))).toBe(204);
  await ptk.pubsub.subscription('billing').delete();
  const second = await startInstance();
  expect(await post(second.url, ordered('second'))).not.toBe(204);
  expect(keys()).not.toContain('second');
});

test('the fifo function warns that it does not evaluate a filter', async () => {
  const { logged } = await deployed('fifo', () => 200, {}, { filter: 'attributes.type = "a"' });
  await expect.poll(() => logged('a function does not evaluate the filter')).toHaveLength(1);
});
