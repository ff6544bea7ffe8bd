import { Query } from '@google-cloud/firestore';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { userData } from '../../support/databases/user-data.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';

const { connected, connectedAnew, tasks, withQueue } = connections();

// A connection with `relay: false` that is neither flushed nor closed stands for a process that
// died after its commit.
describe('a message published in a transaction', () => {
  test('arrives after the commit, in stream order, even behind a delayed message', async () => {
    const ptk = await connectedAnew();
    const { got, handle, until } = recorder();
    await ptk.subscribe('billing', handle, { topic: 'orders' });
    const published = await userData(ptk).transaction(async (transaction) => {
      const sent = await ptk.publish(
        'orders',
        [
          { key: 'a', text: 'a' },
          { key: 'b', text: 'b', stream: 's' },
          { key: 'c', text: 'c', stream: 's', delayMs: 400 },
          { key: 'd', text: 'd', stream: 's' },
          { key: 'e', text: 'e', delayMs: 100 },
        ],
        { transaction },
      );
      await userData(ptk).set('orders/17', { state: 'paid' }, transaction);
      return sent;
    });
    expect(published).toEqual([
      { key: 'a' },
      { key: 'b', sequence: 1 },
      { key: 'c', id: 'orders/c', sequence: 2, dueAt: expect.any(Date) },
      { key: 'd', sequence: 3 },
      { key: 'e', id: 'orders/e', dueAt: expect.any(Date) },
    ]);
    await until(5);
    expect(got.filter((text) => 'bcd'.includes(text))).toEqual(['b', 'c', 'd']);
  });

  test('never arrives after a rollback', async () => {
    const ptk = await connectedAnew();
    const { got, handle, until } = recorder();
    await ptk.subscribe('billing', handle, { topic: 'orders' });
    const failing = userData(ptk).transaction(async (transaction) => {
      await ptk.publish(
        'orders',
        [
          { key: 'a', text: 'a' },
          { key: 'b', text: 'b', delayMs: 1 },
          { key: 'c', text: 'c', stream: 's' },
        ],
        {
          transaction,
        },
      );
      throw new Error('out of stock');
    });
    await expect(failing).rejects.toThrow('out of stock');
    await ptk.publish('orders', { key: 'z', text: 'z', stream: 's' });
    await until(1);
    expect(got).toEqual(['z']);
  });

  test('is published by the next process if its publisher dies after the commit', async () => {
    const dying = await connectedAnew({ relay: false });
    await createSubscription(dying, 'billing', 'orders');
    await userData(dying).transaction((transaction) =>
      dying.publish(
        'orders',
        [
          { key: 'a', text: 'now' },
          { key: 'b', text: 'later', delayMs: 10 },
        ],
        { transaction },
      ),
    );
    const next = await connected();
    const { got, handle, until } = recorder();
    await next.subscribe('billing', handle, { topic: 'orders' });
    await until(2);
    expect(got.sort()).toEqual(['later', 'now']);
  });

  test('has its task once close() has resolved, also if the connection had not yet seen the commit', async () => {
    const job = await withQueue.connectedAnew();
    // Hides the commit from Firestore's listener, which would otherwise race with close().
    const listen = vi.spyOn(Query.prototype, 'onSnapshot').mockReturnValue(() => {});
    onTestFinished(() => listen.mockRestore());
    await userData(job).transaction((transaction) =>
      job.publish('orders', { key: 'a', text: 'a', delayMs: 3_600_000 }, { transaction }),
    );
    await job.close();
    expect(tasks()).toHaveLength(1);
  });

  test('is released without a task if its publisher has a queue and dies after the commit', async () => {
    const dying = await withQueue.connectedAnew({ relay: false });
    await createSubscription(dying, 'billing', 'orders');
    await userData(dying).transaction((transaction) =>
      dying.publish('orders', { key: 'a', text: 'later', delayMs: 10 }, { transaction }),
    );
    expect(tasks()).toEqual([]);
    const { got, handle, until } = recorder();
    await (await withQueue.connected()).subscribe('billing', handle, { topic: 'orders' });
    await until(1);
    expect(got).toEqual(['later']);
  });

  test('can be cancelled after the commit, before its task exists', async () => {
    const dying = await connectedAnew({ relay: false });
    await userData(dying).transaction((transaction) =>
      dying.publish(
        'orders',
        { key: 'a', id: 'call', text: 'call', delayMs: 300 },
        { transaction },
      ),
    );
    expect(await dying.delays.cancel('call')).toBe('cancelled');
    const next = await connected();
    const { got, handle, until } = recorder();
    await next.subscribe('orders', handle);
    await next.publish('orders', { key: 'last', text: 'last', delayMs: 600 });
    await until(1);
    expect(got).toEqual(['last']);
  });

  test('gets a new sequence number per delay; cancelled and replaced delays block nothing', async () => {
    const ptk = await connectedAnew();
    const { got, handle, until } = recorder();
    await ptk.subscribe('orders', handle);
    const call = { key: 'call', id: 'call', stream: 's' };
    expect(
      await ptk.publish('orders', { ...call, text: 'cancelled', delayMs: 60_000 }),
    ).toMatchObject({ sequence: 1 });
    expect(await ptk.delays.cancel('call')).toBe('cancelled');
    expect(
      await ptk.publish('orders', { ...call, text: 'replaced', delayMs: 60_000 }),
    ).toMatchObject({ sequence: 2 });
    expect(await ptk.publish('orders', { ...call, text: 'last', delayMs: 50 })).toMatchObject({
      sequence: 3,
    });
    expect(await ptk.publish('orders', { key: 'next', stream: 's', text: 'next' })).toMatchObject({
      sequence: 4,
    });
    await until(2);
    expect(got).toEqual(['last', 'next']);
    expect(await ptk.publish('orders', { key: 'call', stream: 's', text: 'last' })).toMatchObject({
      sequence: 5,
    });
    expect(await ptk.publish('orders', { key: 'end', stream: 's', text: 'end' })).toMatchObject({
      sequence: 6,
    });
    await until(3);
    expect(got).toEqual(['last', 'next', 'end']);
  });

  test('is rejected without a key, or if its delay id occurs twice in the list', async () => {
    const ptk = await connectedAnew();
    const db = userData(ptk);
    const keyless = db.transaction((transaction) =>
      ptk.publish('orders', { text: 'a' }, { transaction }),
    );
    await expect(keyless).rejects.toThrow('needs an explicit key');
    const sameId = db.transaction((transaction) =>
      ptk.publish(
        'orders',
        [
          { key: 'a', id: 'x', text: 'a' },
          { key: 'b', id: 'x', text: 'b' },
        ],
        { transaction },
      ),
    );
    await expect(sameId).rejects.toThrow('two delayed messages in the same call have the id "x"');
  });

  test('arrives once when concurrent transactions contend', async () => {
    const ptk = await connectedAnew();
    const db = userData(ptk);
    const { got, handle, until } = recorder();
    await ptk.subscribe('orders', handle);
    await db.set('stock/1', { left: 2 });
    const buy = (key: string) =>
      db.transaction(async (transaction) => {
        const stock = await db.get('stock/1', transaction);
        await ptk.publish('orders', { key, text: key, stream: 'orders' }, { transaction });
        await db.set('stock/1', { left: Number(stock?.left) - 1 }, transaction);
      });
    await Promise.all([buy('a'), buy('b')]);
    await until(2);
    expect(got.sort()).toEqual(['a', 'b']);
    expect(await db.get('stock/1')).toEqual({ left: 0 });
  });
});

describe('a handler with a transaction', () => {
  test('commits its writes and publishes once, despite a failure and a duplicate', async () => {
    const ptk = await connectedAnew();
    const db = userData(ptk);
    const { got, handle, until } = recorder();
    await ptk.subscribe('receipts', handle);
    const runs = vi.fn();
    await ptk.subscribe(
      'ledger',
      async (message, { transaction, send }) => {
        const account = await db.get('accounts/7', transaction);
        runs();
        if (runs.mock.calls.length === 1) throw new Error('once');
        await send({ topic: 'receipts', text: undefined, json: message.text() } as never);
        await ptk.publish(
          'receipts',
          { key: `by publish ${message.text()}`, text: `published ${message.text()}` },
          { transaction },
        );
        await db.set(
          'accounts/7',
          { total: Number(account?.total ?? 0) + Number(message.text()) },
          transaction,
        );
      },
      { topic: 'bookings', transaction: true },
    );
    for (const amount of [5, 5, 7])
      await ptk.publish('bookings', {
        key: `booking ${amount}`,
        stream: 'account-7',
        text: String(amount),
      });
    await until(4);
    expect(await db.get('accounts/7')).toEqual({ total: 12 });
    expect(got.sort()).toEqual(['"5"', '"7"', 'published 5', 'published 7']);
  });
});
