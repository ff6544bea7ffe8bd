import { describe, expect, test } from 'vitest';
import type { Toolkit, TransactionHandler } from '../../../src/connect/api.ts';
import { openToolkit } from '../../../src/connect/open.ts';
import { useEmulator } from '../../../src/testing/use-emulator.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import { databaseOptions, onPostgres } from '../../support/databases/database-under-test.ts';
import { testPool } from '../../support/databases/postgres-schemas.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';
import { stretchSystemTimeouts } from '../../support/time/patient-system.ts';

const { emulator, connectedAnew, waitingKeys, tasks, withQueue } = connections();
const account = 'tasks@shop.iam.gserviceaccount.com';
const refusal = (text: string) => ({
  code: 'INVALID_SETTINGS',
  message: expect.stringContaining(text),
});
const untyped = (call: (...given: never[]) => unknown, ...given: unknown[]) =>
  call(...(given as never[])) as Promise<unknown>;
const message = { key: 'k', text: 'a' };

describe('connect refuses', () => {
  test.each([
    [{ queue: 'q' }, 'Did you mean queues?'],
    [{ maxAttempts: 3 }, 'Use retry.attempts of subscribe'],
    [{ timeoutMs: 3 }, 'It is an option of subscribe'],
    [{ url: 'https://shop.example' }, 'It belongs at release.url'],
    [{ create: 'false' }, 'connect: create is "false"; it must be true or false'],
    [{ queues: 'projects/p/locations/l/queues/q' }, 'it must be an array'],
    [
      { redis: 'redis://:secret@cache' },
      'connect: redis is "redis://…@cache"; it must be a connected client',
    ],
    [
      { release: { url: 'shop.example', account } },
      'release.url is "shop.example"; it must be a URL',
    ],
    [{ release: { url: 'https://shop.example' } }, 'release needs both url and account'],
    [
      { release: { url: 'https://shop.example', serviceAccount: account } },
      'connect has no option release.serviceAccount',
    ],
  ])('%j', async (options, text) => {
    await expect(connectedAnew(options as never)).rejects.toMatchObject(refusal(text));
  });
});

describe('the toolkit refuses', () => {
  const subscribe = (options: unknown) => (ptk: Toolkit) =>
    ptk.subscribe('billing', () => {}, options as never);
  const publish = (options: unknown) => (ptk: Toolkit) =>
    ptk.publish('orders', message, options as never);
  const schedule = (when: unknown) => (ptk: Toolkit) =>
    ptk.delays.schedule('orders', { ...message, id: 'a' }, when as never);
  const reschedule = (when: unknown) => (ptk: Toolkit) =>
    ptk.delays.reschedule('id', when as never);
  test.each<[string, (ptk: Toolkit) => Promise<unknown>]>([
    ['Did you mean topic?', subscribe({ topics: 'orders' })],
    ['Use retry.attempts', subscribe({ maxAttempts: 3 })],
    ['Use retry.attempts', subscribe({ retry: { maxAttempts: 3 } })],
    [
      'The handler comes before the options',
      (ptk) => ptk.subscribe('billing', { topic: 'orders' } as never, (() => {}) as never),
    ],
    ['It is an option of connect', subscribe({ deadLetterTopic: 'dead' })],
    [
      'fifo.onPoison is "dead-letter"; it must be block or retry or deadLetter',
      subscribe({ fifo: { onPoison: 'dead-letter' } }),
    ],
    ['transaction is "false"; it must be true or false', subscribe({ transaction: 'false' })],
    ['subscribe was given "orders" as its options', subscribe('orders')],
    ['It belongs in the message', publish({ delayMs: 1_000 })],
    ['publish: transaction is true', publish({ transaction: true })],
    ['no option timezone', schedule({ cron: '0 8 * * *', timezone: 'Europe/Berlin' })],
    ['Did you mean timeZone?', schedule({ cron: '0 8 * * *', tz: 'Europe/Berlin' })],
    ['needs cron or everyMs', schedule(undefined)],
    ['delayMs is "5000"; it must be a number of ms', reschedule({ delayMs: '5000' })],
    ['needs either delayMs or deliverAt', reschedule({})],
    ['Did you mean transaction?', publish({ tx: {} })],
    ['no option manager; there are transaction', publish({ manager: { query() {} } })],
    ['was given a transaction as its options', publish({ $queryRawUnsafe() {} })],
    [
      'receive has no option owner',
      (ptk) => untyped(ptk.receive, 'billing', () => {}, { owner: 'a' }),
    ],
    [
      'the state is "waiting"',
      (ptk) =>
        ptk.delays
          .list('waiting' as never)
          [Symbol.asyncIterator]()
          .next(),
    ],
    ['Did you mean force?', (ptk) => ptk.streams.resume('billing', 's', { forced: true } as never)],
    ['force is "false"', (ptk) => ptk.streams.skip('billing', 's', 1, { force: 'false' as never })],
    [
      'streams.reset was given 5 as its options',
      (ptk) => ptk.streams.reset('billing', 's', 5 as never),
    ],
    ['the sequence number is "3"', (ptk) => ptk.streams.replay('billing', 's', '3' as never)],
    [
      'publish has no option transaction in argument 4',
      (ptk) => untyped(ptk.publish, 'orders', message, {}, { transaction: {} }),
    ],
    [
      'delays.cancel has no option transacton',
      (ptk) => untyped(ptk.delays.cancel, 'id', { transacton: {} }),
    ],
    [
      'delays.schedule has no option timeZone',
      (ptk) =>
        untyped(ptk.delays.schedule, 'orders', message, { cron: '@daily' }, { timeZone: 'UTC' }),
    ],
    [
      'deadLetters.discard has no option consumer',
      (ptk) => untyped(ptk.deadLetters.discard, {}, { consumer: 'billing' }),
    ],
    ['flush has no option timeoutMs', (ptk) => untyped(ptk.flush, { timeoutMs: 5 })],
    ['streams.blocked takes no subscription', (ptk) => untyped(ptk.streams.blocked, 'billing')],
    onPostgres
      ? ['not a pool', publish({ transaction: testPool() })]
      : [
          'publish: transaction is an instance of Firestore',
          (ptk) => publish({ transaction: ptk.firestore })(ptk),
        ],
    ['the stream is undefined', (ptk) => ptk.streams.status('s', undefined as never)],
  ])('a call with the text: %s', async (text, call) => {
    await expect(call(await connectedAnew())).rejects.toMatchObject(refusal(text));
  });

  test('a transaction passed in place of the options, and publishes nothing', async () => {
    const ptk = await connectedAnew();
    await createSubscription(ptk, 'orders');
    const work = userData(ptk).transaction((transaction) =>
      ptk.publish('orders', message, transaction as never),
    );
    await expect(work).rejects.toMatchObject(
      refusal('write publish(topic, message, { transaction })'),
    );
    expect(waitingKeys('orders')).toEqual([]);
  });
});

test('a send with an unknown or removed field is refused, and the other sends commit', async () => {
  const ptk = await connectedAnew();
  await createSubscription(ptk, 'mails');
  const refusals: [object, RegExp][] = [
    [{ type: 's3cret' }, /unknown message field "type"; the valid fields are key, /],
    [{ delay: 5 }, /Did you mean delayMs\?$/],
    [{ startAfter: 5 }, /set delayMs or deliverAt/],
    [{ deliverAtMs: 5 }, /Did you mean deliverAt\?$/],
    [{ delayMs: '5000' }, /delayMs is "5000"; it must be a number/],
  ];
  const errors = Promise.withResolvers<unknown[]>();
  const handle: TransactionHandler = async (_, { send }) => {
    const mail = { topic: 'mails', json: 's3cret' };
    const sends = refusals.map(([fields]) => send({ ...mail, ...fields }).catch(String));
    errors.resolve(await Promise.all(sends));
    await send({ ...mail, key: 'valid', stream: undefined, delayMs: undefined });
  };
  await ptk.subscribe('orders', handle, { transaction: true });
  await ptk.publish('orders', message);
  expect(await errors.promise).toEqual(refusals.map(([, text]) => expect.stringMatching(text)));
  expect(String(await errors.promise)).not.toContain('s3cret');
  await ptk.settled();
  expect(waitingKeys('mails')).toEqual(['valid']);
});

test('deliverEarly hands requests for a delay to subscribe and receive at once', async () => {
  const ptk = await connectedAnew();
  const { handle, got } = recorder();
  const attributes = { 'ptk-deliver-at': '2040-01-01T00:00:00.000Z' };
  await ptk.subscribe('audit', handle, { deliverEarly: true });
  await ptk.publish('audit', [
    { text: 'plain', attributes },
    { text: 'stream', stream: 's', attributes },
  ]);
  await createSubscription(ptk, 'pushed');
  const receiver = await ptk.receive('pushed', handle, { deliverEarly: true });
  const pushed = {
    data: btoa('pushed'),
    attributes,
    messageId: '1',
    publishTime: new Date().toISOString(),
  };
  const body = JSON.stringify({
    message: pushed,
    subscription: `projects/${ptk.projectId}/subscriptions/pushed`,
  });
  await receiver.fetch(new Request('http://localhost/', { method: 'POST', body }));
  await expect.poll(() => got.toSorted()).toEqual(['plain', 'pushed', 'stream']);
});

test('a missing message is malformed, in a list and in a recurrence', async () => {
  const ptk = await connectedAnew();
  const malformed = { code: 'MALFORMED_MESSAGE' };
  await expect(ptk.publish('orders', new Array(1))).rejects.toMatchObject(malformed);
  await expect(
    ptk.delays.schedule('orders', null as never, { everyMs: 1e6 }),
  ).rejects.toMatchObject(malformed);
});

test('a call may be a callback of map, an event or a hook; close refuses options, and closes', async () => {
  const ptk = await connectedAnew();
  expect(await Promise.all(['id'].map(ptk.delays.get))).toEqual([undefined]);
  await untyped(ptk.flush, 'SIGTERM', 15);
  await untyped(ptk.flush, { version: '5', addHook() {} });
  await expect(untyped(ptk.close, { force: true })).rejects.toThrow('close has no option force');
  await expect(ptk.flush()).rejects.toThrow('closed');
});

test("a handler's context is valid as the options of publish, and null is the default", async () => {
  const ptk = await connectedAnew();
  const { handle, until } = recorder();
  await ptk.subscribe('mails', handle, { dedup: { leaseMs: null }, fifo: null } as never);
  await ptk.subscribe('orders', (_, context) => ptk.publish('mails', message, context), {
    transaction: true,
  });
  await ptk.publish('orders', message, null as never);
  await until(1);
});

test.each(['/', '/tasks/release'])('a release URL may end in %s', async (ending) => {
  const ptk = await withQueue.connectedAnew({
    release: { url: `http://127.0.0.1:8080${ending}`, account },
  });
  await ptk.publish('orders', { ...message, delayMs: 3_600_000 });
  expect(JSON.stringify(tasks())).toContain('"http://127.0.0.1:8080/tasks/release"');
  expect(JSON.stringify(tasks())).not.toMatch(/\/\/tasks|release\/tasks/);
});

test('subscribe refuses a variable that only the functions read, unless its option is set', async () => {
  stretchSystemTimeouts();
  const environment = { DEDUP_MAX_ATTEMPTS: '1', PULL_CONCURRENCY: '2' };
  const projectId = newProjectId();
  const ptk = await openToolkit(
    { projectId, emulator: emulator(), ...databaseOptions(projectId) },
    environment,
  );
  await expect(ptk.subscribe('billing', () => {}, { concurrency: 2 })).rejects.toThrow(
    'connect does not read DEDUP_MAX_ATTEMPTS; give subscribe the option retry.attempts',
  );
  await ptk.close();
});

test.each([
  [{ connect: { project: 'shop' } }, 'Did you mean projectId?'],
  [{ projectId: 'shop' }, 'It is an option of connect'],
  [{ connect: { emulator: true } }, 'has no option emulator'],
])('useEmulator refuses %j', (options, text) => {
  expect(() =>
    useEmulator({ beforeAll() {}, afterEach() {}, afterAll() {} }, options as never),
  ).toThrow(text);
});
