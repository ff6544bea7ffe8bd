import { describe, expect, test, vi } from 'vitest';
import { connections, recorder } from '../support/connected.ts';

const { connectedAnew } = connections();

describe('a stream that stands still', () => {
  test('is named with its subscription, and goes on where it is told to', async () => {
    const ptk = await connectedAnew();
    const { got, handle, until } = recorder();
    let isMended = false;
    await ptk.subscribe('other', handle, { topic: 'orders' });
    await ptk.subscribe(
      'shipping',
      async (message) => {
        if (message.text() === 'b' && !isMended) throw new Error('no price');
        await handle(message);
      },
      { topic: 'orders', fifo: { maxAttempts: 1 } },
    );
    await ptk.publish(
      'orders',
      ['a', 'b', 'c'].map((text) => ({ key: text, text, stream: 'order-17' })),
    );
    await vi.waitUntil(async () => (await ptk.streams.blocked()).length > 0, { timeout: 15_000 });
    expect(await ptk.streams.blocked()).toMatchObject([{ subscription: 'shipping', stream: 'order-17', state: 'blocked', last: 1 }]);
    expect(await ptk.streams.status('other', 'order-17')).toMatchObject({ subscription: 'other', last: 3 });
    expect(await ptk.streams.skip('shipping', 'order-17', 7)).toMatchObject({ kind: 'refused' });
    isMended = true;
    expect(await ptk.streams.resume('shipping', 'order-17')).toMatchObject({ kind: 'done' });
    await until(6);
    expect(got.sort()).toEqual(['a', 'a', 'b', 'b', 'c', 'c']);
    expect(await ptk.streams.blocked()).toEqual([]);
    expect(await ptk.streams.replay('shipping', 'order-17', 2)).toMatchObject({ kind: 'done', status: { last: 1 } });
    expect(await ptk.streams.reset('shipping', 'order-17', { to: 3 })).toMatchObject({ kind: 'done', status: { last: 3 } });
  });
});
