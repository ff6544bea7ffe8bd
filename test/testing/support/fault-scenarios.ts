import { expect } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import type { ManualTime } from '../../../src/entry/emulator.ts';
import type { Scenario } from '../../../src/testing/index.ts';

const publishThree = async (
  ptk: Toolkit,
  more: { readonly stream?: string; readonly delayMs?: number } = {},
) => {
  for (const text of ['a', 'b', 'c']) await ptk.publish('orders', { key: text, text, ...more });
};

/**
 * Correct handlers, for which `underFaults` must pass with every seed. They allow only one attempt,
 * so an injected fault that wrongly counted as a handler failure would fail the test.
 */
export const correctScenarios = {
  async 'an effect under its idempotency key'(ptk) {
    const keys = new Set();
    await ptk.subscribe('orders', (_, { idempotencyKey }) => void keys.add(idempotencyKey), {
      retry: { attempts: 1 },
    });
    await publishThree(ptk);
    await ptk.settled();
    expect([keys.size, await ptk.deadLetters.count()]).toEqual([3, 0]);
  },
  async 'a stream that appends in a transaction'(ptk) {
    const order = ptk.firestore.doc('orders/17');
    await order.create({ steps: '' });
    await ptk.subscribe(
      'orders',
      async (message, { transaction }) =>
        transaction.set(order, {
          steps: (await transaction.get(order)).get('steps') + message.text(),
        }),
      { transaction: true, retry: { attempts: 1 } },
    );
    await publishThree(ptk, { stream: 'order-17' });
    await ptk.settled();
    expect((await order.get()).get('steps')).toBe('abc');
  },
  async 'a batch that counts in a transaction'(ptk) {
    const total = ptk.firestore.doc('totals/orders');
    await total.create({ count: 0 });
    await ptk.subscribe(
      'orders',
      async (messages, { transaction }) =>
        transaction.set(total, {
          count: (await transaction.get(total)).get('count') + messages.length,
        }),
      { transaction: true, batch: { size: 10, waitMs: 1_000 } },
    );
    await publishThree(ptk);
    await ptk.settled();
    expect((await total.get()).get('count')).toBe(3);
  },
  async 'delayed messages whose handler sends'(ptk, { time }) {
    const mails = new Set();
    await ptk.subscribe('mails', (message) => void mails.add(message.text()));
    await ptk.subscribe(
      'orders',
      (message, { send }) => send({ topic: 'mails', text: message.text() }),
      { transaction: true },
    );
    await publishThree(ptk, { delayMs: 1 });
    await ptk.settled();
    expect(mails.size).toBe(0);
    await time.advance(1);
    await ptk.settled();
    expect(mails.size).toBe(3);
  },
} satisfies Record<string, Scenario<ManualTime>>;
