import { describe, expect, test } from 'vitest';
import { deadLetter, ToolkitError } from '../../../src/entry/index.ts';
import { payloadKey } from '../../../src/entry/keys.ts';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew } = connections().withQueue;

async function logging() {
  const entries: { text: string }[] = [];
  const keep = (fields: object, text: string) => void entries.push({ ...fields, text });
  const ptk = await connectedAnew({ log: { debug() {}, info: keep, warn: keep, error: keep } });
  return { ptk, logged: (text: string) => () => entries.filter((entry) => entry.text === text) };
}

describe.each(['subscribe', 'receive'] as const)('the log of %s', (call) => {
  const about = { subscription: 'billing', key: 'order-17' };

  test.each([{}, { stream: 's' }])(
    'names the subscription and key of a dead letter, also after a retry: %j',
    async (fields) => {
      const { ptk, logged } = await logging();
      await ptk[call as 'subscribe']('billing', () => deadLetter('refused', 'no'), {
        topic: 'orders',
      });
      await ptk.publish('orders', { key: 'order-17', text: '', ...fields });
      await expect.poll(logged('dead letter')).toMatchObject([about]);
      expect(await ptk.deadLetters.retry({})).toBe(1);
      await expect.poll(logged('dead letter')).toMatchObject([about, about]);
    },
  );

  test('names the custom key of a message that has exhausted its attempts', async () => {
    const { ptk, logged } = await logging();
    const fail = () => Promise.reject(new Error('no'));
    await ptk[call as 'subscribe']('billing', fail, {
      topic: 'orders',
      key: payloadKey('$.id'),
      retry: { attempts: 2, minMs: 0 },
    });
    await ptk.publish('orders', { json: { id: 17 } });
    await expect.poll(logged('dead letter')).toHaveLength(1);
    const { value: letter } = await ptk.deadLetters.list()[Symbol.asyncIterator]().next();
    const expected = { subscription: 'billing', key: letter.key };
    expect([...logged('handler failed')(), ...logged('dead letter')()]).toMatchObject([
      expected,
      expected,
      expected,
    ]);
  });

  test.each([
    [{ transaction: true }, {}],
    [{ shadow: true }, {}],
    [{ transaction: true }, { stream: 's' }],
  ])(
    'names the custom key under which a dead letter is stored: %j, %j',
    async (options, fields) => {
      const { ptk, logged } = await logging();
      const name = `projects/${ptk.projectId}/subscriptions/billing`;
      await ptk[call as 'subscribe'](name, () => deadLetter('refused', 'no'), {
        topic: 'orders',
        key: payloadKey('$.id'),
        ...(options as object),
      });
      await ptk.publish('orders', { key: 'order-17', json: { id: 17 }, ...fields });
      await expect
        .poll(logged('dead letter'))
        .toMatchObject([{ subscription: 'billing', key: '[17]' }]);
      expect(await ptk.deadLetters.count({ key: '[17]' })).toBe(1);
    },
  );

  test('names the subscription of a duplicate in shadow mode', async () => {
    const { ptk, logged } = await logging();
    await ptk[call as 'subscribe']('billing', () => {}, { topic: 'orders', shadow: true });
    for (const _ of [1, 2]) await ptk.publish('orders', { key: 'order-17', text: '' });
    await expect.poll(logged('would not have run')).toMatchObject([about]);
  });

  test('reports an error that the handler throws as its failure, even with the code of a store outage', async () => {
    const { ptk, logged } = await logging();
    let runs = 0;
    const handle = () => {
      if (++runs === 1) throw new ToolkitError('STORE_UNAVAILABLE', 'connection lost');
    };
    await ptk[call as 'subscribe']('billing', handle, { topic: 'orders', transaction: true });
    await ptk.publish('orders', { key: 'order-17', stream: 's', text: '' });
    await expect.poll(() => runs).toBe(2);
    expect(logged('delivery not handled')()).toEqual([]);
    expect(logged('handler failed')()).toMatchObject([
      { subscription: 'billing', stream: 's', reason: 'connection lost' },
    ]);
  });
});
