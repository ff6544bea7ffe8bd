import express from 'express';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { Receiver, Toolkit } from '../../../src/connect/api.ts';
import { connect } from '../../../src/connect/connect.ts';
import { manualTime } from '../../../src/entry/emulator.ts';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import { nack } from '../../../src/shared/core/delivery.ts';
import { envelope, lines, numbered, post, push, served } from '../../support/clients/pushes.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import {
  databaseOptions,
  onFirestore,
  onPostgres,
} from '../../support/databases/database-under-test.ts';
import { alreadyExists, userData } from '../../support/databases/user-data.ts';
import { connections, queueOf, recorder } from '../../support/setups/connected.ts';
import { hangMs } from '../../support/time/until.ts';

const { connected, connectedAnew, emulator, tasks, withQueue } = connections();
const token = {
  audience: 'https://shop.example.com',
  account: 'push@shop.iam.gserviceaccount.com',
};

const bearer = async (audience = token.audience, email = token.account) => ({
  authorization: `Bearer ${await emulator().identity.token({ audience, email })}`,
});

/**
 * Creates a subscription that nobody pulls.
 * @returns a function that lists the keys of the messages waiting in it
 */
async function watched(ptk: Toolkit, topic: string) {
  await ptk.pubsub.topic(topic).get({ autoCreate: true });
  await ptk.pubsub.createSubscription(topic, `${topic}-watched`);
  const name = `projects/${ptk.projectId}/subscriptions/${topic}-watched`;
  return () => [
    ...new Set(
      emulator()
        .pubsub.messages(name)
        .map(({ message }) => message.attributes['ptk-key']),
    ),
  ];
}

/** A push service that has CPU only during requests. */
async function service(
  handle: Parameters<Toolkit['receive']>[1] | ((...given: never[]) => unknown),
  options: object = {},
) {
  let receiver: Receiver;
  const endpoint = await served((request, response) => void receiver.listener(request, response));
  const ptk = await withQueue.connectedAnew({ cpu: 'requests' });
  receiver = await ptk.receive(
    'shipping',
    handle as never,
    { topic: 'orders', token, endpoint, ...options } as never,
  );
  return { ptk, receiver: () => receiver };
}

describe('the forms of a receiver', () => {
  test('the listener handles pushes once and in order, with their token, behind a body parser or without', async () => {
    const { got, handle, until } = recorder();
    const ptk = await connectedAnew();
    const app = express();
    const endpoint = `${await served(app)}/pubsub`;
    const shipping = await ptk.receive('shipping', handle, { topic: 'orders', token, endpoint });
    let count = 0;
    app.post(
      '/pubsub',
      (request, response, next) => (count++ % 2 ? express.json()(request, response, next) : next()),
      shipping.listener,
    );
    await ptk.publish(
      'orders',
      ['a', 'b', 'c', 'd'].map((text) => ({ key: text, stream: 's', text })),
    );
    await until(4);
    await ptk.publish(
      'orders',
      ['e', 'e'].map((text) => ({ key: text, text })),
    );
    await ptk.settled();
    expect(got).toEqual(['a', 'b', 'c', 'd', 'e']);
  });

  test('fetch puts a stream in order and drops duplicates', async () => {
    const { got, handle } = recorder();
    const shipping = await (await connectedAnew()).receive('shipping', handle);
    for (const seq of [3, 1, 1, 2, 3]) expect(await push(shipping, numbered(seq))).toBe(204);
    expect(got).toEqual(['n1', 'n2', 'n3']);
  });

  test('event takes a CloudEvent and the arguments of a background function, and rejects for a redelivery', async () => {
    const got: string[] = [];
    const ptk = await connectedAnew();
    const shipping = await ptk.receive(
      'shipping',
      (message) => (message.text() === 'bad' ? nack('early') : got.push(message.text())),
      { token },
    );
    const data = { ...envelope('a'), subscription: 'projects/p/subscriptions/eventarc-1' };
    await shipping.event({ id: '1', specversion: '1.0', context: { eventId: '1' }, data });
    await shipping.event(
      { data: Buffer.from('b').toString('base64') },
      { eventId: '2', eventType: 'google.pubsub.topic.publish' },
    );
    expect(got).toEqual(['a', 'b']);
    await expect(shipping.event({ data: envelope('bad') })).rejects.toMatchObject({
      code: 'SERVICE_UNAVAILABLE',
    });
    await expect(
      shipping.event({ context: { eventId: '3' }, data: { bucket: 'b' } }),
    ).rejects.toMatchObject({ code: 'MALFORMED_MESSAGE' });
  });

  test.each([
    ['{}'],
    [''],
    ['text'],
    ['[]'],
    ['{"message":"hello"}'],
    ['{"context":{"eventId":"1"},"data":{"name":"x"}}'],
  ])('the body %j is refused', async (body) => {
    const handle = vi.fn();
    const shipping = await (await connectedAnew()).receive('shipping', handle);
    expect(await push(shipping, body)).toBe(400);
    expect(
      (
        await shipping.fetch(
          new Request('http://localhost/', { method: 'POST', body: Buffer.from(body) }),
        )
      ).status,
    ).toBe(400);
    expect(handle).not.toHaveBeenCalled();
  });

  test('an unwrapped push is a message, even if it looks like a wake-up', async () => {
    const { got, handle } = recorder();
    const shipping = await (await connectedAnew()).receive('shipping', handle);
    const body = '{"ptkWake":1,"subscription":"shipping"}';
    expect(
      await push(shipping, body, { 'x-goog-pubsub-message-id': '7', 'x-cloudtasks-taskname': 'x' }),
    ).toBe(204);
    expect(got).toEqual([body]);
  });

  test('with a topic alone, an emulator pushes to the process, also to its next run', async () => {
    const { got, handle } = recorder();
    const first = await connectedAnew();
    await first.topic('orders').receive('shipping', handle, { token });
    await first.close();
    const ptk = await connected();
    await ptk.receive('shipping', handle, { topic: 'orders', token });
    await ptk.publish('orders', { key: 'a', text: 'a' });
    await ptk.settled();
    expect(got).toEqual(['a']);
  });

  test('concurrency limits the handlers, and a pause nacks', async () => {
    const running = { now: 0, most: 0 };
    const ptk = await connectedAnew();
    const handle = async () => {
      running.most = Math.max(running.most, ++running.now);
      await userData(ptk).get('a/b');
      running.now -= 1;
    };
    const shipping = await ptk.receive('shipping', handle, { concurrency: 1 });
    expect(await Promise.all(['a', 'b', 'c'].map((key) => push(shipping, envelope(key))))).toEqual([
      204, 204, 204,
    ]);
    expect(running.most).toBe(1);
    shipping.pause();
    expect(await push(shipping, envelope('d'))).toBe(429);
    expect((await ptk.health()).subscriptions).toMatchObject([
      { name: 'shipping', state: 'paused' },
    ]);
    shipping.resume();
    expect(await push(shipping, envelope('d'))).toBe(204);
    await shipping.close();
    expect(await push(shipping, envelope('e'))).toBe(429);
  });
});

describe('a receiver rejects', () => {
  test('a push without the right token, which is not logged', async () => {
    const [handle, { log, logged }] = [vi.fn(), lines()];
    const shipping = await (await connectedAnew({ log })).receive('shipping', handle, { token });
    const forged = `${(await bearer()).authorization.slice(0, -8)}AAAAAAAA`;
    expect(await push(shipping, envelope('a'))).toBe(401);
    for (const headers of [
      await bearer('https://other'),
      await bearer(undefined, 'x@y.z'),
      { authorization: forged },
      { authorization: 'Bearer secret' },
    ])
      expect(await push(shipping, envelope('a'), headers)).toBe(403);
    expect(handle).not.toHaveBeenCalled();
    expect(logged.join()).not.toMatch(/eyJ|secret/);
    expect(await push(shipping, envelope('a'), await bearer())).toBe(204);
  });

  test.each([
    [{ token: { audience: 'a' } }, 'token.account is undefined'],
    [{ token: true }, 'token is invalid; it must be platform, or { audience, account }'],
    [{ token: { ...token, email: 'x' } }, 'no option token.email'],
    [{ pull: {} }, 'It is an option of subscribe'],
    [{ endpoint: 'shop.example.com' }, 'a URL such as'],
  ])('the options %j', async (options, text) => {
    await expect(
      (await connectedAnew()).receive('shipping', () => {}, options as never),
    ).rejects.toThrow(text);
  });

  test('subscribe on a push subscription names receive, and a push of another subscription is not acked', async () => {
    const { ptk, receiver } = await service(() => {});
    await expect(ptk.subscribe('shipping', () => {})).rejects.toThrow('use ptk.receive');
    expect(
      await push(
        receiver(),
        { ...envelope('a'), subscription: 'projects/p/subscriptions/billing' },
        await bearer(),
      ),
    ).toBe(400);
  });

  test('pushes without metadata, but only warns of a tokenless, pull or missing subscription', async () => {
    const { log, logged } = lines();
    const ptk = await connectedAnew({ log });
    const [topic] = await ptk.pubsub.createTopic('orders');
    const pushEndpoint = await served(() => {});
    await topic.createSubscription('bare', { pushConfig: { pushEndpoint, noWrapper: {} } });
    await topic.createSubscription('open', { pushConfig: { pushEndpoint } });
    await topic.createSubscription('pulled');
    await expect(ptk.receive('bare', () => {})).rejects.toThrow('--push-no-wrapper-write-metadata');
    for (const name of ['open', 'pulled', 'absent']) await ptk.receive(name, () => {}, { token });
    expect(logged).toEqual(
      ['pushes with no token', 'a pull subscription', 'does not exist'].map((text) =>
        expect.stringContaining(text),
      ),
    );
  });
});

describe('the endpoint of an existing subscription', () => {
  test('gets a warning if it differs from the option, apart from its query, which is not logged', async () => {
    const warn = vi.fn();
    const ptk = await connectedAnew({ log: { ...lines().log, warn } });
    const [topic] = await ptk.pubsub.createTopic('orders');
    const url = await served(() => {});
    const endpoints = {
      same: '/new?key=secret',
      eventarc: '/?__GCP_CloudEventsMode=CUSTOM_PUBSUB',
      other: '/old?key=secret',
    };
    for (const [name, path] of Object.entries(endpoints)) {
      await topic.createSubscription(name, { pushConfig: { pushEndpoint: `${url}${path}` } });
      await ptk.receive(name, () => {}, { endpoint: `${url}/new` });
    }
    expect(warn.mock.calls).toEqual([
      [
        { subscription: 'other' },
        expect.stringContaining(`pushes to ${url}/old, but endpoint is ${url}/new`),
      ],
    ]);
    expect(JSON.stringify(warn.mock.calls)).not.toContain('secret');
  });

  test('is logged on an emulator if the receiver would otherwise serve the pushes itself', async () => {
    const info = vi.fn();
    const ptk = await connectedAnew({ log: { ...lines().log, info } });
    const [topic] = await ptk.pubsub.createTopic('orders');
    const endpoint = `${await served(() => {})}/old`;
    await topic.createSubscription('shipping', {
      pushConfig: { pushEndpoint: `${endpoint}?key=secret` },
    });
    await ptk.receive('shipping', () => {}, { topic: 'orders' });
    expect(info).toHaveBeenCalledWith(
      { subscription: 'shipping', endpoint },
      expect.stringContaining('keeps its push endpoint'),
    );
  });

  test('is replaced on an emulator if an earlier run without the option has left it', async () => {
    const first = await connectedAnew();
    await first.receive('shipping', () => {}, { topic: 'orders' });
    await first.close();
    const [ptk, app, handle] = [await connected(), express(), vi.fn()];
    const shipping = await ptk.receive('shipping', handle, {
      topic: 'orders',
      token,
      endpoint: `${await served(app)}/pubsub`,
    });
    app.post('/pubsub', shipping.listener);
    await ptk.publish('orders', { text: '' });
    await expect.poll(() => handle).toHaveBeenCalledOnce();
  });
});

describe('work that is due later', () => {
  test('a stream continues in order after its first message is retried', async () => {
    const got: string[] = [];
    const handle = (message: { text(): string }) =>
      got.push(message.text()) === 1 && retry({ delayMs: 1_100 });
    const { receiver } = await service(handle, { transaction: true });
    for (const seq of [2, 1, 3])
      expect(await push(receiver(), numbered(seq), await bearer())).toBe(204);
    await expect.poll(() => got).toEqual(['n1', 'n1', 'n2', 'n3']);
  });

  test('a message whose wake-up cannot be created is not acked', async () => {
    const { receiver } = await service(() => retry({ delayMs: 60_000 }));
    const message = envelope('a');
    const removeFault = emulator().faults.add({
      kind: 'fail-before',
      rpc: 'CloudTasks.CreateTask',
      probability: 1,
    });
    expect(await push(receiver(), message, await bearer())).toBe(503);
    removeFault();
    expect(await push(receiver(), message, await bearer())).toBe(204);
    expect(tasks()).toHaveLength(1);
  });

  test('a parked message is acked only once it has a wake-up', async () => {
    const { receiver } = await service(() => {});
    const early = numbered(2);
    const removeFault = emulator().faults.add({
      kind: 'fail-before',
      rpc: 'CloudTasks.CreateTask',
      probability: 1,
    });
    expect(await push(receiver(), early, await bearer())).toBe(503);
    removeFault();
    expect(await push(receiver(), early, await bearer())).toBe(204);
    expect(tasks()).not.toEqual([]);
  });

  test('a repeated retry of a dead letter creates the wake-up that the first call has not', async () => {
    const { ptk, receiver } = await service(() => deadLetter('refused', 'no'));
    expect(await push(receiver(), envelope('a'), await bearer())).toBe(204);
    // An instance without the push receiver stores the retry, but creates no task to wake the
    // receiver. This simulates a process that dies between those two steps.
    expect([await (await withQueue.connected()).deadLetters.retry({}), tasks()]).toEqual([1, []]);
    expect(await ptk.deadLetters.retry({})).toBe(0);
    expect(tasks()).toHaveLength(1);
  });

  test('without a push endpoint, a retry is woken through release.fetch', async () => {
    let ptk: Toolkit;
    const url = await served(async (request, response) => {
      const body = Buffer.concat(await request.toArray());
      const headers = {
        authorization: String(request.headers.authorization),
        'x-cloudtasks-queuename': 'ptk',
      };
      response
        .writeHead(
          (
            await ptk.release.fetch(
              new Request('http://localhost/', { method: 'POST', headers, body }),
            )
          ).status,
        )
        .end();
    });
    ptk = await withQueue.connectedAnew({
      cpu: 'requests',
      release: { url, account: token.account },
    });
    let runs = 0;
    const shipping = await ptk.receive('shipping', () => ++runs === 1 && retry({ delayMs: 1_100 }));
    await shipping.event({ data: envelope('a') });
    await expect.poll(() => runs).toBe(2);
  });

  test('without a queue no timer runs a wait beyond the longest back-off: a tick does, and the log says so', async () => {
    const { CLOUD_TASKS_EMULATOR_HOST: _, ...env } = emulator().env;
    const { log, logged } = lines();
    const ptk = await connectedAnew({ log, emulator: { ...emulator(), env } as never });
    let runs = 0;
    const shipping = await ptk.receive('shipping', () => ++runs === 1 && retry({ delayMs: 50 }), {
      retry: { maxMs: 10 },
    });
    expect(await push(shipping, envelope('a'))).toBe(204);
    expect(logged.at(-1)).toContain('ptk.work');
    const dueAtMs = Date.now() + 50;
    await vi.waitUntil(() => Date.now() > dueAtMs, { timeout: hangMs });
    expect(runs).toBe(1);
    const response = await ptk.work.fetch(post(''));
    expect(await response.json()).toEqual({
      published: 0,
      tasksCreated: 0,
      retries: 1,
      parked: 0,
      failed: 0,
      more: false,
    });
    expect(runs).toBe(2);
    expect((await ptk.work.fetch(new Request('http://localhost/'))).status).toBe(405);
  });

  test('in manual time, a wait of a month ends', async () => {
    const { startEmulator } = await import('../../../src/entry/emulator.ts');
    const own = await startEmulator({ time: manualTime() });
    const projectId = newProjectId();
    const queues = [queueOf(projectId)];
    const ptk = await connect({
      projectId,
      emulator: own,
      queues,
      log: lines().log,
      ...databaseOptions(projectId),
    });
    onTestFinished(() => ptk.close().then(own.close));
    let runs = 0;
    await ptk.receive('shipping', () => ++runs === 1 && retry({ delayMs: 40 * 86_400_000 }), {
      topic: 'orders',
      token,
    });
    await ptk.publish('orders', { key: 'a', text: 'a' });
    await ptk.settled();
    await own.time.advance(40 * 86_400_000 - 1_000);
    expect(runs).toBe(1);
    await own.time.advance(2_000);
    expect(runs).toBe(2);
  });
});

describe('a message published in a transaction, without timers,', () => {
  const three = (ptk: Toolkit, transaction: never) =>
    ptk.publish(
      'orders',
      [
        { key: 'a', text: 'a' },
        { key: 'b', stream: 's', text: 'b' },
        { key: 'c', text: 'c', delayMs: 60_000 },
      ],
      { transaction },
    );

  test.each([
    [
      'ptk.transaction',
      (ptk: Toolkit) => ptk.transaction((transaction) => three(ptk, transaction as never)),
    ],
    [
      onPostgres ? "a flush after the application's own COMMIT" : 'runTransaction',
      // The toolkit cannot observe a COMMIT that the application sends to Postgres itself.
      (ptk: Toolkit) =>
        userData(ptk)
          .transaction((transaction) => three(ptk, transaction as never))
          .then(async (result) => (onPostgres ? ptk.flush().then(() => result) : result)),
    ],
  ])('is published when %s resolves', async (_, run) => {
    const ptk = await withQueue.connectedAnew({ cpu: 'requests' });
    const keys = await watched(ptk, 'orders');
    expect(await run(ptk)).toHaveLength(3);
    expect(keys().sort()).toEqual(['a', 'b']);
    expect(tasks()).toHaveLength(1);
  });

  // On Firestore the toolkit observes the commit of any transaction.
  if (onPostgres)
    test("waits for a tick after the application's own COMMIT, and a warning names the fix", async () => {
      const { log, logged } = lines();
      const ptk = await withQueue.connectedAnew({ cpu: 'requests', log });
      const keys = await watched(ptk, 'orders');
      await userData(ptk).transaction((transaction) => three(ptk, transaction as never));
      expect([keys(), logged]).toEqual([
        [],
        [expect.stringContaining('use ptk.transaction, or await ptk.flush()')],
      ]);
      expect(await ptk.tick()).toMatchObject({ published: 2, tasksCreated: 1 });
    });

  test('is published even if a crashed process had committed the same key', async () => {
    const dead = await connectedAnew({ relay: false });
    const keys = await watched(dead, 'orders');
    const message = { key: 'b', stream: 's', text: 'b' };
    await userData(dead).transaction((transaction) =>
      dead.publish('orders', message, { transaction }),
    );
    expect(keys()).toEqual([]);
    const ptk = await connected({ cpu: 'requests' });
    await ptk.transaction((transaction) => ptk.publish('orders', message, { transaction }));
    expect(keys()).toEqual(['b']);
  });

  test('is published by a tick if another process left the message in the outbox', async () => {
    const dead = await withQueue.connectedAnew({ relay: false });
    const keys = await watched(dead, 'orders');
    await userData(dead).transaction((transaction) => three(dead, transaction as never));
    expect(await (await withQueue.connected({ cpu: 'requests' })).tick()).toMatchObject({
      published: 2,
      // The delayed message needs no task: a later tick releases it.
      tasksCreated: 0,
      failed: 0,
    });
    expect(keys()).toHaveLength(2);
  });

  test("the errors of the work and of the database are the user's own, and publish nothing", async () => {
    const ptk = await connectedAnew({ cpu: 'requests' });
    const keys = await watched(ptk, 'orders');
    await userData(ptk).set('orders/1', {});
    const creating = ptk.transaction(async (transaction) => {
      await three(ptk, transaction as never);
      await userData(ptk).create('orders/1', {}, transaction);
    });
    await expect(creating).rejects.toMatchObject({ code: alreadyExists });
    await ptk.tick();
    expect(keys()).toEqual([]);
  });

  test('a failure after the commit says that it is committed', async () => {
    const ptk = await withQueue.connectedAnew({ cpu: 'requests' });
    await watched(ptk, 'orders');
    emulator().faults.add({ kind: 'fail-before', rpc: 'CloudTasks.CreateTask', probability: 1 });
    const running = ptk.transaction((transaction) =>
      three(ptk, transaction as never).then(() => 17),
    );
    await expect(running).rejects.toMatchObject({
      code: 'SERVICE_UNAVAILABLE',
      committed: true,
      result: 17,
    });
  });

  test.each([
    ['without a stream', envelope('a')],
    ['in a stream', numbered(1)],
  ])('what a handler sends %s is published before the push is answered', async (_, message) => {
    const ptk = await connectedAnew({ cpu: 'requests' });
    const keys = await watched(ptk, 'shipped');
    const shipping = await ptk.receive(
      'shipping',
      (_message, { send }) => send({ topic: 'shipped', text: 'x' }),
      { transaction: true },
    );
    expect(await push(shipping, message)).toBe(204);
    expect(keys()).toHaveLength(1);
  });

  test('a delayed message whose task cannot be created asks for a wake-up', async () => {
    await service(() => {});
    const { log, logged } = lines();
    const own = await withQueue.connected({ cpu: 'requests', log });
    await own.receive('shipping', () => {}, { token });
    await own.publish('orders', { text: 'a', delayMs: 60_000 });
    const { cloudTasksClient } = await import('../../../src/entry/tasks.ts');
    const client = cloudTasksClient(own.projectId, emulator().tasks.address);
    onTestFinished(() => client.close());
    await client.deleteQueue({ name: `projects/${own.projectId}/locations/local/queues/ptk` });
    await own.publish('orders', { text: 'b', delayMs: 60_000 });
    // The wake-up task cannot be created without the queue either, so only the log shows that the
    // toolkit tried to create it.
    expect(logged.filter((line) => line.startsWith('wake-up not created'))).toHaveLength(1);
  });

  // Firestore only: Postgres does not support `numbering: 'compact'`.
  if (onFirestore)
    test('a wake-up schedules another while a compact counter holds unpublished messages', async () => {
      const { ptk, receiver } = await service(() => {});
      const dead = await connected({ relay: false, numbering: 'compact' });
      await dead.publish('shipped', { key: 'a', text: 'a' });
      await ptk.pubsub.topic('shipped').delete();
      await dead.publish('shipped', { key: 'b', stream: 's', text: 'b' });
      expect((await ptk.firestore.doc('ptk-streams/s').get()).get('carried')).toBeTruthy();
      const headers = { ...(await bearer()), 'x-cloudtasks-taskname': 'a' };
      expect(await push(receiver(), '{"ptkWake":1,"subscription":"shipping"}', headers)).toBe(204);
      expect(tasks()).toHaveLength(1);
    });

  test('a redelivery after a crash schedules a wake-up that publishes the handler’s sends', async () => {
    const handle = (_: unknown, { send }: { send(message: object): unknown }) =>
      send({ topic: 'shipped', text: 'x' });
    const { ptk, receiver } = await service(handle, { transaction: true });
    const keys = await watched(ptk, 'shipped');
    const message = envelope('a');
    const dead = await (await connected({ relay: false })).receive('shipping', handle as never, {
      token,
      transaction: true,
    });
    await push(dead, message, await bearer());
    expect([keys(), tasks()]).toEqual([[], []]);
    expect(await push(receiver(), message, await bearer())).toBe(204);
    const [wakeUp] = tasks();
    const { cloudTasksClient } = await import('../../../src/entry/tasks.ts');
    const client = cloudTasksClient(ptk.projectId, emulator().tasks.address);
    onTestFinished(() => client.close());
    await client.runTask({ name: String(wakeUp?.name) });
    await expect.poll(keys).toHaveLength(1);
  });
});

describe('on Cloud Run', () => {
  test("subscribe warns once, unless cpu is 'always'", async () => {
    const env = { ...emulator().env, K_SERVICE: 'shop' };
    for (const [cpu, count] of [
      [undefined, 1],
      ['always', 0],
    ] as const) {
      const { log, logged } = lines();
      const ptk = await connectedAnew({ log, cpu, emulator: { ...emulator(), env } });
      for (const name of ['billing', 'shipping']) await ptk.subscribe(name, () => {});
      expect(logged.filter((line) => line.includes('ptk.receive'))).toHaveLength(count);
    }
  });
});

describe('the cost of a pass', () => {
  // Firestore only: the test injects its fault through the Firestore emulator.
  if (onFirestore)
    test('a relay pass ends although each query takes more than a second', async () => {
      const ptk = await connectedAnew({ cpu: 'requests' });
      emulator().faults.add({
        kind: 'slow-call',
        rpc: 'Firestore.RunQuery',
        resource: ptk.projectId,
        delayMs: 1_100,
      });
      expect(await ptk.tick()).toMatchObject({ failed: 0 });
      expect(emulator().faults.counts()['slow-call']).toBeLessThan(10);
    });

  test('of two consecutive wake-ups, the second runs the relay or schedules a later wake-up', async () => {
    const { ptk, receiver } = await service(() => {});
    const keys = await watched(ptk, 'shipped');
    const wake = async () =>
      push(receiver(), '{"ptkWake":1,"subscription":"shipping"}', {
        ...(await bearer()),
        'x-cloudtasks-taskname': 'a',
      });
    const dead = await connected({ relay: false });
    const leave = (key: string) =>
      userData(dead).transaction((transaction) =>
        dead.publish('shipped', { key, text: key }, { transaction }),
      );
    await leave('a');
    expect([await wake(), keys(), tasks()]).toEqual([204, ['a'], []]);
    await leave('b');
    await wake();
    // Usually the second wake-up request only schedules a task. On a slow machine it comes late
    // enough to publish the outbox itself, so the test accepts both.
    expect(keys().length + tasks().length).toBe(2);
  });
});

describe('a receiver beside other code', () => {
  const unwrapped = (body: Buffer<ArrayBuffer> | string, type: string) => ({
    method: 'POST',
    body,
    headers: { 'x-goog-pubsub-message-id': '1', 'content-type': type },
  });

  test('data that a parser has changed are not acked', async () => {
    const [handle, { log, logged }] = [vi.fn(), lines()];
    const { listener } = await (await connectedAnew({ log })).receive('shipping', handle);
    const url = await served(express().use(express.text(), express.json()).post('/', listener));
    for (const request of [
      unwrapped(Buffer.of(255, 254, 0), 'text/plain'),
      unwrapped('{"a": 1}', 'application/json'),
    ]) {
      expect((await fetch(url, request)).status).toBe(503);
      expect(logged.at(-1)).toContain('before the parser');
    }
    expect(handle).not.toHaveBeenCalled();
    await expect(listener(post('') as never, undefined as never)).rejects.toThrow('call its fetch');
  });

  test("with cpu: 'always' a timer runs a retry, without a queue and a schedule", async () => {
    const { CLOUD_TASKS_EMULATOR_HOST: _, ...env } = emulator().env;
    const ptk = await connectedAnew({ cpu: 'always', emulator: { ...emulator(), env } as never });
    let runs = 0;
    await push(
      await ptk.receive('shipping', () => ++runs === 1 && retry({ delayMs: 300 })),
      envelope('a'),
    );
    await expect.poll(() => runs).toBe(2);
  });

  test('on an emulator, a stored retry runs without any option of connect', async () => {
    const ptk = await connectedAnew();
    let runs = 0;
    await push(
      await ptk.receive('shipping', () => ++runs === 1 && retry({ delayMs: 300 })),
      envelope('a'),
    );
    await expect.poll(() => runs).toBe(2);
  });

  test('close waits for a transaction that is open', async () => {
    const ptk = await connectedAnew();
    const keys = await watched(ptk, 'orders');
    let closing: Promise<void> | undefined;
    await ptk.transaction(async (transaction) => {
      closing ??= ptk.close();
      await userData(ptk).get('orders/1', transaction);
      await ptk.publish('orders', { key: 'a', text: 'a' }, { transaction });
    });
    await closing;
    expect(keys()).toEqual(['a']);
  });
});
