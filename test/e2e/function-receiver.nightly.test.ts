import { describe, expect, test } from 'vitest';
import { post, pushBody } from '../support/deployables.ts';
import { sinkFunctions } from '../support/sink-functions.ts';

const { deployed } = sinkFunctions();

describe.each(['dedup', 'fifo'] as const)('the %s function', (name) => {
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
});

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
      // The function waits this long for the earlier message to be pushed.
      ackDeadlineSeconds: 10,
    },
  );
  await ptk.publish(
    'orders',
    ['b', 'c'].map((key) => ({ key, stream: 's', text: '' })),
  );
  await expect.poll(async () => (await sweep()) && keys(), { interval: 1_000 }).toEqual(['b', 'c']);
});
