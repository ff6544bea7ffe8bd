import type { Transaction } from '@google-cloud/firestore';
import type { PoolClient } from 'pg';
import { describe, expect, test } from 'vitest';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';

const { connectedAnew, waitingKeys } = connections();

describe('several publish calls in one transaction', () => {
  test('go to any topics, and are numbered in the order of the calls, delayed or not', async () => {
    const ptk = await connectedAnew();
    const [orders, mails] = [recorder(), recorder()];
    await ptk.subscribe('orders', orders.handle);
    await ptk.subscribe('mails', mails.handle);
    await ptk.publish('orders', { key: 'created', stream: 's', text: 'created' });
    const published = await userData(ptk).transaction(async (transaction) => {
      const order = (key: string, more = {}) =>
        ptk.publish('orders', { key, stream: 's', text: key, ...more }, { transaction });
      await userData(ptk).set('orders/17', {}, transaction);
      await ptk.publish('mails', { key: 'mail', text: 'mail' }, { transaction });
      return [
        await order('a'),
        ...(await Promise.all([order('b', { delayMs: 1 }), order('c'), order('a'), order('d')])),
      ];
    });
    expect(published.map(({ sequence }) => sequence)).toEqual([2, 3, 4, 2, 5]);
    await Promise.all([orders.until(5), mails.until(1)]);
    expect([orders.got, mails.got]).toEqual([['created', 'a', 'b', 'c', 'd'], ['mail']]);
  });

  test('get consecutive sequence numbers when made concurrently', async () => {
    const ptk = await connectedAnew();
    const { got, handle, until } = recorder();
    await ptk.subscribe('orders', handle);
    const order = (key: string, transaction?: Transaction) =>
      ptk.publish('orders', { key, stream: 's', text: key }, { transaction });
    await order('a');
    const published = await userData(ptk).transaction((transaction) =>
      Promise.all([...'bcd'].map((key) => order(key, transaction))),
    );
    expect(published.map(({ sequence }) => sequence)).toEqual([2, 3, 4]);
    await until(4);
    expect(got.join('')).toBe('abcd');
  });

  test('are committed even if nobody awaits them', async () => {
    const ptk = await connectedAnew();
    const { got, handle, until } = recorder();
    await ptk.subscribe('orders', handle);
    // The toolkit cannot hold back a COMMIT that the application sends to Postgres itself.
    await (onPostgres ? ptk : userData(ptk)).transaction(async (transaction) => {
      for (const key of ['a', 'b'])
        void ptk.publish('orders', { key, stream: 's', text: key }, { transaction });
    });
    await until(2);
    expect(got).toEqual(['a', 'b']);
  });

  test('with the same delay id deliver only the last message, without blocking the stream', async () => {
    const ptk = await connectedAnew();
    const { got, handle, until } = recorder();
    await ptk.subscribe('orders', handle);
    await userData(ptk).transaction(async (transaction) => {
      for (const key of ['a', 'b', 'c'])
        await ptk.publish(
          'orders',
          { key, id: 'call', stream: 's', text: key, delayMs: 1 },
          { transaction },
        );
      await ptk.publish('orders', { key: 'end', stream: 's', text: 'end' }, { transaction });
    });
    await until(2);
    expect(got).toEqual(['c', 'end']);
  });

  test('that replace a delayed message publish no tombstone for it if they roll back', async () => {
    const ptk = await connectedAnew();
    await createSubscription(ptk, 'orders');
    const call = (key: string, transaction?: Transaction) =>
      ptk.publish(
        'orders',
        { key, id: 'call', stream: 's', text: key, delayMs: 3_600_000 },
        { transaction },
      );
    await call('first');
    const failing = userData(ptk).transaction(async (transaction) => {
      for (const key of ['a', 'b']) await call(key, transaction);
      throw new Error('out of stock');
    });
    await expect(failing).rejects.toThrow('out of stock');
    expect(waitingKeys('orders')).toEqual([]);
  });

  test.each([
    ['in a stream', { stream: 'account' }],
    ['without a stream', {}],
  ])('of a handler %s commit with its run, and those of a failed run do not', async (_, stream) => {
    const ptk = await connectedAnew();
    const { got, handle, until } = recorder();
    await ptk.subscribe('receipts', handle);
    await createSubscription(ptk, 'bookings');
    await ptk.publish(
      'bookings',
      ['1', '2', '3'].map((key) => ({ key, text: key, ...stream })),
    );
    let hasFailed = false;
    await ptk.subscribe(
      'bookings',
      async (message, { transaction }) => {
        const receipt = (key: string) =>
          ptk.publish('receipts', { key, stream: 'receipts', text: key }, { transaction });
        if (message.text() === '2' && !hasFailed) {
          hasFailed = true;
          await receipt('discarded');
          throw new Error('once');
        }
        await userData(ptk).create(`bookings/${message.text()}`, {}, transaction);
        await receipt(`${message.text()}a`);
        void receipt(`${message.text()}b`);
      },
      { transaction: true, ...(!('stream' in stream) && { concurrency: 1 }) },
    );
    await until(6);
    expect('stream' in stream ? got : got.toSorted()).toEqual(['1a', '1b', '2a', '2b', '3a', '3b']);
  });
});

test('a read that fails beside a pending publish fails the transaction, and leaves no unhandled rejection', async () => {
  const ptk = await connectedAnew();
  const tooMany = Array.from({ length: 31 }, (_, index) => index);
  const invalidRead = (transaction: Transaction): Promise<unknown> =>
    onPostgres
      ? (transaction as unknown as PoolClient).query('select 1 / 0')
      : transaction.get(ptk.firestore.collection('orders').where('a', 'in', tooMany));
  const running = userData(ptk).transaction((transaction) =>
    Promise.all([
      invalidRead(transaction),
      ptk.publish('orders', { key: 'a', text: 'a' }, { transaction }),
    ]),
  );
  await expect(running).rejects.toMatchObject({ code: onPostgres ? '22012' : 3 });
});

test('other data under a key that still waits in the outbox are reported as a conflict, and replace nothing', async () => {
  const ptk = await connectedAnew({ relay: false });
  await ptk.subscribe('payments', () => {});
  const payments = [100, 999, 100].map((json) => ({ key: 'payment-1', json }));
  await userData(ptk).transaction((transaction) =>
    ptk.publish('payments', payments, { transaction }),
  );
  expect(await storedIn(ptk, 'outbox').count()).toBe(2);
  await ptk.flush();
  await expect
    .poll(() => ptk.deadLetters.count({ reason: 'conflict' }), { timeout: 60_000 })
    .toBe(1);
});
