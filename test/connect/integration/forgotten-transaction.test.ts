import { once } from 'node:events';
import { type AddressInfo, createServer, Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { connections, recorder } from '../../support/setups/connected.ts';

const { connected, connectedAnew } = connections();

const refusal = (call: string) => ({
  code: 'INVALID_SETTINGS',
  message: expect.stringMatching(`^${call} was called inside a transaction.*transaction: false`),
});

test('inside a transaction, each call that takes one is refused without it, on any connection', async () => {
  const ptk = await connectedAnew();
  const other = await connected();
  const { got, handle } = recorder();
  await ptk.subscribe('orders', handle);
  const { id = '' } = await ptk.publish('orders', { key: 'later', text: '', delayMs: 3_600_000 });
  await ptk.transaction(async () => {
    for (const publish of [
      () => ptk.publish('orders', { text: 'a' }),
      () => ptk.publish('orders', [{ text: 'a' }], { transaction: undefined }),
      () => ptk.topic('orders').publish('a'),
      () => other.publish('orders', { text: 'a' }),
    ])
      await expect(publish()).rejects.toMatchObject(refusal('publish'));
    await expect(ptk.delays.cancel(id)).rejects.toMatchObject(refusal('delays.cancel'));
  });
  await ptk.settled();
  expect(got).toEqual([]);
  expect(await ptk.delays.get(id)).toMatchObject({ state: 'pending' });
});

test('transaction: false takes effect although the transaction rolls back', async () => {
  const ptk = await connectedAnew();
  const { got, handle } = recorder();
  await ptk.subscribe('orders', handle);
  const { id = '' } = await ptk.publish('orders', { key: 'later', text: '', delayMs: 3_600_000 });
  const rolledBack = ptk.transaction(async () => {
    await ptk.publish('orders', { text: 'plain' }, { transaction: false });
    await ptk.topic('orders').publish('typed', { transaction: false });
    await ptk.delays.cancel(id, { transaction: false });
    throw new Error('out of stock');
  });
  await expect(rolledBack).rejects.toThrow('out of stock');
  await ptk.settled();
  expect(got.sort()).toEqual(['"typed"', 'plain']);
  expect(await ptk.delays.get(id)).toMatchObject({ state: 'cancelled' });
});

test('a callback that a transaction has left behind may publish once the transaction has ended', async () => {
  const ptk = await connectedAnew();
  const { got, handle } = recorder();
  await ptk.subscribe('orders', handle);
  const ended = Promise.withResolvers<void>();
  const { publishing } = await ptk.transaction(() => ({
    publishing: ended.promise.then(() => ptk.publish('orders', { text: 'afterwards' })),
  }));
  ended.resolve();
  await publishing;
  await ptk.settled();
  expect(got).toEqual(['afterwards']);
});

test("a pool's socket that a transaction happens to open may publish from the callbacks of others", async () => {
  const ptk = await connectedAnew();
  const { got, handle } = recorder();
  await ptk.subscribe('orders', handle);
  const server = createServer((peer) => peer.end('row')).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const socket = new Socket();
  const publishing = new Promise((resolve) =>
    socket.once('data', () =>
      resolve(setImmediate().then(() => ptk.publish('orders', { text: 'unrelated' }))),
    ),
  );
  await ptk.transaction(async () => {
    await once(socket.connect((server.address() as AddressInfo).port, '127.0.0.1'), 'connect');
    await publishing;
    await expect(ptk.publish('orders', { text: 'own' })).rejects.toMatchObject(refusal('publish'));
  });
  await ptk.settled();
  expect(got).toEqual(['unrelated']);
});

test('a batch handler is inside its transaction until the promises in its array have settled', async () => {
  const ptk = await connectedAnew();
  await ptk.subscribe('orders', () => {});
  const errors: unknown[] = [];
  const handleOne = async () => {
    await setImmediate();
    await ptk.publish('orders', { text: 'a' }).catch((error) => errors.push(error));
  };
  await ptk.subscribe('carts', (messages) => messages.map(handleOne), {
    transaction: true,
    batch: { size: 1 },
  });
  await ptk.publish('carts', { text: 'a' });
  await ptk.settled();
  expect(errors).toMatchObject([refusal('publish')]);
});

if (onPostgres)
  test("the callback of a transaction's query is inside that transaction", async () => {
    const ptk = await connectedAnew();
    await ptk.subscribe('orders', () => {});
    const publishing = ptk.transaction(
      (client) =>
        new Promise((resolve) =>
          Object(client).query('SELECT 1', () => resolve(ptk.publish('orders', { text: 'a' }))),
        ),
    );
    await expect(publishing).rejects.toMatchObject(refusal('publish'));
  });
