import { describe, expect, test, vi } from 'vitest';
import type { AnySubscribeOptions, Toolkit } from '../../../src/connect/api.ts';
import { deadLetter } from '../../../src/entry/index.ts';
import type { Delivered } from '../../../src/runtime/context/message.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';
import { hangMs } from '../../support/time/until.ts';

const { connectedAnew, waitingKeys } = connections();

const isOrdered = async ({ pubsub }: Toolkit, name: string) =>
  (await pubsub.subscription(name).getMetadata())[0].enableMessageOrdering;

describe.each(['subscribe', 'receive'] as const)('a subscription that %s creates', (call) => {
  async function started(handle: (given: never) => unknown, options?: AnySubscribeOptions) {
    const warn = vi.fn();
    const ptk = await connectedAnew({ log: { ...silentLog, warn, error: warn } });
    await (ptk[call] as Toolkit['subscribe'])(
      'orders',
      handle as never,
      { topic: 'orders', ...options } as never,
    );
    return { ptk, warnings: () => warn.mock.calls.map(([, text]) => text) };
  }

  test('keeps the order of an ordering key after a failure', async () => {
    const calls: string[] = [];
    const { ptk, warnings } = await started(({ key }: Delivered) => {
      if (calls.push(key) === 1) throw new Error('down');
    });
    const keys = ['placed', 'paid', 'sent'];
    await ptk.publish(
      'orders',
      keys.map((key) => ({ key, orderingKey: 'order-17', text: '' })),
    );
    await expect.poll(() => calls, { timeout: hangMs }).toEqual(['placed', ...keys]);
    expect(warnings().join()).not.toMatch(/ordering|incompatible/);
  });

  test('sorts a stream whose messages arrive in reverse under its name as the ordering key', async () => {
    const keys: string[] = [];
    const { ptk, warnings } = await started(({ key }: Delivered) => void keys.push(key), {
      fifo: { holdMs: 0 },
    });
    const topic = ptk.pubsub.topic('orders', { messageOrdering: true });
    for (const key of ['3', '2', '1']) {
      const attributes = { 'ptk-key': key, 'ptk-stream': 's', 'ptk-epoch': '1', 'ptk-seq': key };
      await topic.publishMessage({ data: Buffer.from(key), attributes, orderingKey: 's' });
    }
    await expect.poll(() => keys, { timeout: hangMs }).toEqual(['1', '2', '3']);
    expect([await isOrdered(ptk, 'orders'), warnings()]).toEqual([true, []]);
  });
});

test('a pushed backlog of a stream with an ordering key does not wait for a batch at each message', async () => {
  const ptk = await connectedAnew();
  const keys: string[] = [];
  const receiver = await ptk.receive(
    'orders',
    (batch) => void keys.push(...batch.map(({ key }) => key)),
    { topic: 'orders', batch: { waitMs: 600_000 } },
  );
  const sent = Array.from({ length: 10 }, (_, index) => String(index + 1));
  for (const key of sent) {
    const attributes = { 'ptk-key': key, 'ptk-stream': 's', 'ptk-epoch': '1', 'ptk-seq': key };
    const publishTime = new Date(Date.now() - 600_000);
    const message = { messageId: key, publishTime, attributes, orderingKey: 's' };
    const body = JSON.stringify({ message });
    await receiver.fetch(new Request('http://127.0.0.1/', { method: 'POST', body }));
  }
  expect(keys).toEqual(sent);
});

test('an existing subscription, and that of the dead letters, have no ordering', async () => {
  const ptk = await connectedAnew();
  await createSubscription(ptk, 'orders');
  await ptk.subscribe('orders', () => deadLetter('refused', 'no customer'));
  await ptk.publish('orders', { key: 'a', text: '' });
  await ptk.settled();
  expect(waitingKeys('dead-letters')).toContain('a');
  expect([await isOrdered(ptk, 'orders'), await isOrdered(ptk, 'dead-letters')]).toEqual([
    false,
    false,
  ]);
});
