import { describe, expect, onTestFinished, test } from 'vitest';
import type { Toolkit, TransactionHandler } from '../../../src/connect/api.ts';
import { openToolkit } from '../../../src/connect/open.ts';
import { system } from '../../../src/entry/index.ts';
import { postgres } from '../../../src/entry/postgres.ts';
import { createOutbox } from '../../../src/low-level/outbox.ts';
import type { Delivered } from '../../../src/runtime/context/message.ts';
import { firestoreStreamStore } from '../../../src/shared/backends/firestore/streams.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { onFirestore, onPostgres } from '../../support/databases/database-under-test.ts';
import { newPool } from '../../support/databases/postgres-schemas.ts';
import { newSchema } from '../../support/databases/postgres-stores.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';

const { connectedAnew, emulator } = connections();
const hourMs = 3_600_000;

/** Subscribes to each topic. @returns what has arrived, as `topic key stream sequence body` */
async function listen(ptk: Toolkit, ...topics: string[]): Promise<string[]> {
  const got: string[] = [];
  const note = (topic: string, { attributes, text }: Delivered) =>
    got.push(
      [
        topic,
        attributes['ptk-key'],
        attributes['ptk-stream'] ?? '-',
        attributes['ptk-seq'] ?? '-',
        text(),
      ].join(' '),
    );
  for (const topic of topics) await ptk.subscribe(topic, (message) => void note(topic, message));
  return got;
}

/** Runs a handler for one message with the key `k`. */
async function handleOne(ptk: Toolkit, handle: TransactionHandler, stream?: string): Promise<void> {
  await ptk.subscribe('orders', handle, { transaction: true });
  await ptk.publish('orders', { key: 'k', text: 'order', stream });
}

async function delayed(ptk: Toolkit) {
  const all = [];
  for await (const one of ptk.delays.list()) all.push(one);
  return all;
}

describe('send', () => {
  test('that fails before its handler returns, and is not awaited, fails the run', async () => {
    const ptk = await connectedAnew();
    let runs = 0;
    await handleOne(ptk, async (_, { send, transaction }) => {
      if (++runs === 1) void send({ topic: 'steps', txt: 'mistyped' } as never);
      await userData(ptk).get('orders/17', transaction);
      await userData(ptk).set('orders/17', { runs }, transaction);
    });
    await expect.poll(() => userData(ptk).get('orders/17')).toEqual({ runs: 2 });
  });

  test('of two consumers of one message reaches one stream twice', async () => {
    const ptk = await connectedAnew();
    const got = await listen(ptk, 'steps');
    for (const name of ['billing', 'shipping'])
      await ptk.subscribe(
        name,
        (_, { send }) => send({ topic: 'steps', stream: 's', text: name }).then(() => {}),
        {
          topic: 'orders',
          transaction: true,
        },
      );
    await ptk.publish('orders', { key: 'k', text: 'order' });
    await expect
      .poll(() => got.map((line) => line.split(' ').at(-1)).toSorted())
      .toEqual(['billing', 'shipping']);
  });

  test('with instructions for a delay function publishes at once, and keeps them', async () => {
    const ptk = await connectedAnew();
    await createSubscription(ptk, 'delay');
    await handleOne(
      ptk,
      async (_, { send }) =>
        void (await send({
          topic: 'delay',
          text: 'a',
          delayMs: hourMs,
          attributes: { 'ptk-target': 'due' },
        })),
    );
    const waiting = () =>
      emulator().pubsub.messages(`projects/${ptk.projectId}/subscriptions/delay`);
    await expect
      .poll(waiting)
      .toMatchObject([
        { message: { attributes: { 'ptk-target': 'due', 'ptk-deliver-at': expect.any(String) } } },
      ]);
  });

  test('numbers a stream in the order of the calls, awaited or not, and the handler may read afterwards', async () => {
    const ptk = await connectedAnew();
    const got = await listen(ptk, 'steps');
    await handleOne(ptk, async (_, { send, transaction }) => {
      await send({ topic: 'steps', stream: 's', json: 1 });
      await userData(ptk).get('orders/17', transaction);
      await userData(ptk).set('orders/17', {}, transaction);
      void send({ topic: 'steps', stream: 's', text: 'two', delayMs: 1 });
      const data = Buffer.from('3');
      void send({ topic: 'steps', stream: 's', data });
      data.fill('x');
    });
    await expect
      .poll(() => got)
      .toEqual(['steps k>0 s 1 1', 'steps k>1 s 2 two', 'steps k>2 s 3 3']);
  });

  test('delays until `deliverAt`, and two consumers do not replace each other’s message', async () => {
    const ptk = await connectedAnew();
    const dueAtMs = Date.now() + hourMs;
    const remind: TransactionHandler = (_, { send }) =>
      send({ topic: 'calls', json: {}, deliverAt: new Date(dueAtMs) });
    await ptk.subscribe('second', remind, { topic: 'orders', transaction: true });
    await handleOne(ptk, remind);
    await expect.poll(() => delayed(ptk)).toMatchObject([{ dueAtMs }, { dueAtMs }]);
  });

  // Firestore only: streams without sequence numbers come from the low-level outbox, which does not
  // support Postgres.
  if (onFirestore)
    test('continues a stream that began without sequence numbers, to any topic', async () => {
      const ptk = await connectedAnew();
      const got = await listen(ptk, 'steps', 'mails');
      const outbox = createOutbox({
        streams: firestoreStreamStore(ptk.firestore, system.clock),
        system,
      });
      await userData(ptk).transaction((transaction) =>
        outbox.add(transaction, { topic: 'steps', stream: 's', key: 'old', data: 'old' }),
      );
      await handleOne(ptk, async (_, { send }) => {
        await send({ topic: 'steps', stream: 's', text: 'new' });
        await send({ topic: 'mails', stream: 's', text: 'mail' });
        await send({ topic: 'mails', stream: 's', text: 'later', delayMs: 1 });
      });
      await expect
        .poll(() => got.toSorted())
        .toEqual([
          'mails k>1 - - mail',
          'mails k>2 - - later',
          'steps k>0 - - new',
          'steps old - - old',
        ]);
    });

  test('may use one stream name for several topics', async () => {
    const ptk = await connectedAnew();
    const got = await listen(ptk, 'steps', 'mails');
    await handleOne(ptk, async (_, { send }) => {
      for (const topic of ['steps', 'steps', 'mails', 'mails'])
        await send({ topic, stream: 's', text: 'x' });
    });
    await expect
      .poll(() => got.toSorted())
      .toEqual([
        'mails k>2 s@mails 1 x',
        'mails k>3 s@mails 2 x',
        'steps k>0 s 1 x',
        'steps k>1 s 2 x',
      ]);
  });

  test('without queues keeps a delayed message in the database until it is due', async () => {
    const first = await connectedAnew();
    const { projectId, pubsub } = first;
    const database = onPostgres
      ? { database: postgres(newPool(), { schema: newSchema() }) as never }
      : { firestore: first.firestore };
    // Without an emulator in its environment, the connection has no default queue, as on Google
    // Cloud.
    const ptk: Toolkit = await openToolkit(
      { projectId, pubsub, ...database, create: true, log: silentLog },
      {},
    );
    onTestFinished(() => ptk.close());
    const got = await listen(ptk, 'mails');
    await handleOne(ptk, async (_, { send }) => {
      await send({ topic: 'mails', text: 'later', delayMs: hourMs });
      await send({ topic: 'mails', text: 'soon', delayMs: 1 });
    });
    await expect.poll(() => got).toEqual(['mails k>1 - - soon']);
    expect(await delayed(ptk)).toContainEqual(
      expect.objectContaining({ id: 'orders/mails/k>0', state: 'pending' }),
    );
    // Closes this connection now, because the first connection owns the clients and will close
    // them.
    await ptk.close();
  });
});
