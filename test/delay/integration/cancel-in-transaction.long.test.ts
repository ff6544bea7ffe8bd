import { expect, test } from 'vitest';
import { silentLog } from '../../../src/testing/doubles.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';

const { connected, connectedAnew, tasks, withQueue } = connections();

const id = 'orders/timeout';
const timeout = { key: 'timeout', stream: 's', text: 'timeout', delayMs: 3_600_000 };
const next = { key: 'next', stream: 's', text: 'next' };

async function begin() {
  const warnings: string[] = [];
  const ptk = await connectedAnew({
    log: { ...silentLog, warn: (_, text) => void warnings.push(text) },
  });
  const { got, handle, until } = recorder();
  await ptk.subscribe('billing', handle, { topic: 'orders' });
  return { ptk, got, until, warnings };
}

test('a committed cancellation lets the stream continue without the message', async () => {
  const { ptk, got, until, warnings } = await begin();
  await ptk.publish('orders', [timeout, next]);
  const outcome = await userData(ptk).transaction(async (transaction) => {
    await userData(ptk).set('orders/17', { state: 'paid' }, transaction);
    return ptk.delays.cancel(id, { transaction });
  });
  await until(1);
  expect({ outcome, got, warnings }).toEqual({ outcome: 'cancelled', got: ['next'], warnings: [] });
});

test('after a rollback the message keeps its place, even if the transaction also replaced it', async () => {
  const { ptk, got, until } = await begin();
  await ptk.publish('orders', [timeout, next]);
  const failing = userData(ptk).transaction(async (transaction) => {
    await ptk.delays.cancel(id, { transaction });
    await ptk.publish('orders', { ...timeout, text: 'replacement' }, { transaction });
    throw new Error('the payment was not saved');
  });
  await expect(failing).rejects.toThrow('the payment was not saved');
  await ptk.settled();
  expect(await ptk.delays.reschedule(id, { delayMs: 1 })).toBe('rescheduled');
  await until(2);
  expect(got).toEqual(['timeout', 'next']);
  expect(await ptk.transaction((transaction) => ptk.delays.cancel(id, { transaction }))).toBe(
    'tooLate',
  );
});

test('calls that are not awaited apply in order, and before the commit', async () => {
  const { ptk, got, until } = await begin();
  await ptk.transaction((transaction) => {
    void ptk.publish('orders', [timeout, next], { transaction });
    void ptk.delays.cancel(id, { transaction });
  });
  await until(1);
  expect(got).toEqual(['next']);
});

test('another process frees the stream if the cancelling process dies after its commit', async () => {
  const dying = await connectedAnew({ relay: false });
  await createSubscription(dying, 'billing', 'orders');
  await dying.publish('orders', [timeout, next]);
  await userData(dying).transaction((transaction) => dying.delays.cancel(id, { transaction }));
  const { got, handle, until } = recorder();
  await (await connected()).subscribe('billing', handle, { topic: 'orders' });
  await until(1);
  expect(got).toEqual(['next']);
});

test('the task is deleted only after the commit', async () => {
  const ptk = await withQueue.connectedAnew();
  await ptk.publish('orders', timeout);
  await ptk.transaction(async (transaction) => {
    await ptk.delays.cancel(id, { transaction });
    expect(tasks()).toHaveLength(1);
  });
  expect(tasks()).toEqual([]);
});

test('a cancellation creates no task for a later message with the same id', async () => {
  const cancelling = await withQueue.connectedAnew({ relay: false });
  const publishing = await withQueue.connected({ relay: false });
  await userData(cancelling).transaction((transaction) =>
    cancelling.delays.cancel(id, { transaction }),
  );
  await userData(publishing).transaction((transaction) =>
    publishing.publish('orders', timeout, { transaction }),
  );
  await cancelling.flush();
  expect(tasks()).toEqual([]);
  await publishing.flush();
  expect(tasks()).toHaveLength(1);
});

test('a key in place of the id is refused with the id', async () => {
  const { ptk } = await begin();
  await ptk.publish('orders', timeout);
  await expect(
    userData(ptk).transaction((transaction) => ptk.delays.cancel('timeout', { transaction })),
  ).rejects.toThrow(`use its id: "${id}"`);
});

test('cancel may be a callback of map', async () => {
  const { ptk } = await begin();
  expect(await Promise.all(['a', 'b'].map(ptk.delays.cancel))).toEqual(['unknown', 'unknown']);
});

test('a transaction in place of the options is refused, and cancels nothing', async () => {
  const { ptk } = await begin();
  await ptk.publish('orders', timeout);
  await expect(
    ptk.transaction((transaction) => ptk.delays.cancel(id, transaction as never)),
  ).rejects.toThrow('write cancel(id, { transaction })');
  expect(await ptk.delays.get(id)).toMatchObject({ state: 'pending' });
});
