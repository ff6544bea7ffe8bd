import { Firestore } from '@google-cloud/firestore';
import pg from 'pg';
import { afterAll, describe, expect, inject, onTestFinished, test, vi } from 'vitest';
import type { ConnectOptions, Toolkit } from '../../../src/connect/api.ts';
import { connect } from '../../../src/connect/connect.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { postgres } from '../../../src/shared/backends/postgres/database.ts';
import { memoryRecordStore, silentLog } from '../../../src/testing/doubles.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import {
  dropSchemas,
  newPool,
  rowVersionsOf,
  schemaOf,
  testPool,
} from '../../support/databases/postgres-schemas.ts';
import { playedRunner } from '../support/played-runner.ts';

afterAll(dropSchemas);
const hourMs = 3_600_000;

const databaseIn = (schema: string, pool = testPool()) =>
  ({ database: postgres(pool, { schema }) }) as unknown as ConnectOptions;

function suite(options: ConnectOptions = {}) {
  const time = manualTime();
  const warnings: string[] = [];
  const log = { ...silentLog, warn: (_: object, text: string) => void warnings.push(text) };
  const { emulator, hook } = playedRunner({ time, connect: { log, ...options } });
  onTestFinished(() => hook('afterAll'));

  async function startApp(own: ConnectOptions = {}, call: 'subscribe' | 'receive' = 'subscribe') {
    const ptk = await connect({ log, ...own });
    const orders = ptk.topic<string>('orders', { key: String });
    const handled: string[] = [];
    const begin: typeof orders.subscribe = orders[call];
    await begin('billing', ({ key }) => void handled.push(key));
    /**
     * Runs a sample test, and expects that nothing of an earlier test interferes. It leaves handled
     * keys, a stream position and a pending delayed message behind.
     */
    async function expectCleanRun() {
      await orders.publish('now', { stream: 'order-17' });
      await orders.publish('later', { delayMs: hourMs });
      await orders.publish('left', { delayMs: 1.5 * hourMs });
      await ptk.settled();
      expect(handled).toEqual(['now']);
      await time.advance(hourMs);
      expect(handled.splice(0)).toEqual(['now', 'later']);
    }
    return { ptk, handled, expectCleanRun };
  }
  return { emulator, hook, time, log, warnings, startApp };
}

async function startedSuite(options?: ConnectOptions) {
  const declared = suite(options);
  await declared.hook('beforeAll');
  return declared;
}

const schemasLike = async (schema: string) =>
  (await testPool().query('SELECT FROM pg_namespace WHERE nspname ^@ $1', [schema.slice(0, 40)]))
    .rowCount;

describe.each(['Firestore', 'Postgres'])('on %s, equal tests have equal results', (name) => {
  const schema = schemaOf(newProjectId());
  const optionsOf = (pool?: pg.Pool) => (name === 'Postgres' ? databaseIn(schema, pool) : {});

  test('if each starts an application, which closes before or after the reset', async () => {
    const { emulator, hook, startApp, warnings } = await startedSuite();
    for (const closesLate of [true, false]) {
      const pool = new pg.Pool({ connectionString: inject('postgresUrl') });
      const app = await startApp(optionsOf(pool));
      await app.expectCleanRun();
      if (closesLate) await hook('afterEach');
      await app.ptk.close();
      await pool.end();
      if (!closesLate) await hook('afterEach');
      expect([emulator().pubsub.topics(), await schemasLike(schema)]).toEqual([[], 0]);
    }
    expect(warnings).toEqual([]);
  });

  test.each(['subscribe', 'receive'] as const)(
    'if one application, which calls %s, starts before the first hook',
    async (call) => {
      const { hook, startApp, warnings } = suite();
      const app = await startApp(optionsOf(), call);
      const { pubsub, settled } = app.ptk;
      await hook('beforeAll');
      for (const _ of [1, 2]) {
        await app.expectCleanRun();
        await hook('afterEach');
      }
      await pubsub.topic('orders').publishMessage({ json: {} });
      await settled();
      expect(app.handled).toHaveLength(1);
      await hook('afterAll');
      await app.ptk.close();
      expect([warnings, await schemasLike(schema)]).toEqual([[], 0]);
    },
  );
});

test('emulator: true is refused, because it would escape the time and the resets', async () => {
  const { startApp } = await startedSuite();
  await expect(startApp({ emulator: true })).rejects.toThrow('Omit the option in tests');
});

test('the connections of a test share a temporary schema, and the real schema is unchanged', async () => {
  const id = newProjectId();
  const options = () => databaseIn(schemaOf(id));
  const { emulator, hook, startApp, warnings } = await startedSuite(options());
  const real = await startApp({ ...options(), emulator: emulator() });
  await real.expectCleanRun();
  await real.ptk.close();
  expect(warnings).toEqual([]);
  const rows = await rowVersionsOf(id);
  await hook('afterEach');

  const reader = await connect({ ...options(), create: false });
  await (await startApp(options())).expectCleanRun();
  for (const { delays } of [reader, emulator().ptk])
    expect(await delays.get('orders/left')).toMatchObject({ state: 'pending' });
  await hook('afterAll');
  expect(rows).not.toEqual([]);
  expect(await rowVersionsOf(id)).toEqual(rows);
});

test('a database user who may not create a schema is refused, and told the grant', async () => {
  const { startApp } = await startedSuite();
  const pool = newPool({ options: '-c role=pg_monitor' });
  await expect(startApp(databaseIn(schemaOf(newProjectId()), pool))).rejects.toThrow(
    'GRANT CREATE ON DATABASE',
  );
});

test('closing a reopened connection keeps what the next test has written', async () => {
  const { emulator, hook, startApp } = await startedSuite();
  const { ptk } = await startApp();
  await hook('afterEach');
  await ptk.firestore.doc('orders/17').set({ total: 20 });
  await ptk.close();
  expect(emulator().firestore.document('orders/17')).toEqual({ total: 20 });
});

test('an application that is never closed fails the next test that starts it', async () => {
  const { hook, startApp } = await startedSuite();
  await startApp();
  await hook('afterEach');
  await expect(startApp()).rejects.toThrow(/left behind: a subscriber of .*billing.*afterEach/);
});

test('a delayed message in the application’s own queue does not fail the test', async () => {
  const { hook, startApp } = await startedSuite();
  const app = await startApp({
    queues: ['projects/local/locations/l/queues/own'],
    projectId: 'local',
  });
  await app.expectCleanRun();
  await app.ptk.close();
  await expect(hook('afterEach')).resolves.toBeUndefined();
});

describe('what useEmulator cannot do is reported:', () => {
  async function provision({ pubsub }: Pick<Toolkit, 'pubsub'>) {
    const [topic] = await pubsub.createTopic('orders');
    await topic.createSubscription('billing', { filter: 'attributes:type' });
  }

  test('restoring the schedules and subscription settings of an open application', async () => {
    const { emulator, hook, startApp, warnings } = await startedSuite();
    await provision(emulator().ptk);
    const { ptk } = await startApp();
    await ptk.delays.schedule('orders', { id: 'daily', json: '' }, { cron: '0 0 * * *' });
    await hook('afterEach');
    expect(warnings).toEqual([]);
    await hook('afterEach');
    expect(warnings).toEqual([
      expect.stringMatching(/recurring messages, the settings of .*billing.*beforeEach/),
    ]);
  });

  test('reopening a subscription that the application may not create', async () => {
    const { emulator, hook, startApp } = await startedSuite();
    await provision(emulator().ptk);
    const { ptk } = await startApp({ create: false });
    await hook('afterEach');
    await expect(ptk.settled()).rejects.toThrow(/could not reopen.*beforeEach.*does not exist/);
  });

  test('a reset that fails, after which a connection still answers', async () => {
    const { emulator, hook, startApp } = await startedSuite();
    const { ptk } = await startApp();
    vi.spyOn(emulator().faults, 'reset').mockImplementationOnce(() => {
      throw new Error('planned');
    });
    await expect(hook('afterEach')).rejects.toThrow('planned');
    const onPublished = vi.fn();
    void ptk.publish('orders', { key: 'a', json: '' }).then(onPublished);
    await expect.poll(() => onPublished).toHaveBeenCalled();
  });

  test('managing a connection that was opened while its suite waited', async () => {
    const { hook, log, warnings } = suite();
    await new Promise(setImmediate);
    const ptk = await connect({ emulator: true, log });
    onTestFinished(() => ptk.close());
    await hook('beforeAll');
    expect(warnings).toEqual([expect.stringContaining('before useEmulator started')]);
  });

  test('emptying a custom store', async () => {
    const { startApp, time, warnings } = await startedSuite();
    await startApp({ store: memoryRecordStore(time) });
    expect(warnings).toContainEqual(expect.stringContaining('Empty that store before each test'));
  });

  test('redirecting a client that is not for an emulator', async () => {
    await startedSuite();
    const firestore = new Firestore({ projectId: 'local' });
    await (await connect({ firestore })).close();
    Object(firestore)._settings.ssl = true;
    await expect(connect({ firestore })).rejects.toThrow('option firestore would reach Google');
    await firestore.terminate();
  });
});

describe('settled, with a handler that fails in manual time,', () => {
  const bug = new Error('my own bug');
  type Case = { options?: object; stream?: string; failures?: number; policy?: number };

  async function run({ options, stream, failures = Number.POSITIVE_INFINITY, policy }: Case) {
    const { ptk } = (await startedSuite()).emulator();
    if (policy) {
      const [[topic], [dead]] = [
        await ptk.pubsub.createTopic('orders'),
        await ptk.pubsub.createTopic('dead'),
      ];
      await dead.createSubscription('dead');
      const deadLetterPolicy = { deadLetterTopic: dead.name, maxDeliveryAttempts: policy };
      await topic.createSubscription('orders', { deadLetterPolicy });
    }
    let runs = 0;
    const handle = () => (++runs > failures ? undefined : Promise.reject(bug));
    await ptk.subscribe('orders', handle, { ...options });
    await ptk.publish('orders', { key: 'a', stream, json: {} });
    await ptk.settled();
    return runs;
  }

  test.each<Case>([{}, { options: { transaction: true, batch: { waitMs: 1 } } }])(
    'rejects with the handler’s error: %j',
    (given) => expect(run(given)).rejects.toBe(bug),
  );

  test('rejects with the handler’s error under a retry policy that starts at zero', async () => {
    const { ptk } = (await startedSuite()).emulator();
    const [topic] = await ptk.pubsub.createTopic('orders');
    const retryPolicy = { minimumBackoff: { seconds: 0 }, maximumBackoff: { seconds: 10 } };
    await topic.createSubscription('orders', { retryPolicy });
    await ptk.subscribe('orders', () => Promise.reject(bug));
    await ptk.publish('orders', { key: 'a', json: {} });
    await expect(ptk.settled()).rejects.toBe(bug);
  });

  test('rejects with the handler’s error while the test fakes the timers', async () => {
    vi.useFakeTimers({ toFake: ['Date', 'performance', 'hrtime'] });
    onTestFinished(() => void vi.useRealTimers());
    await expect(run({})).rejects.toBe(bug);
  });

  test('waits beyond ten failures while another handler makes progress', async () => {
    const { ptk } = (await startedSuite()).emulator();
    let steps = 0;
    let stepped = Promise.withResolvers<void>();
    await ptk.subscribe('steps', () => stepped.resolve());
    await ptk.subscribe('orders', async () => {
      stepped = Promise.withResolvers();
      await ptk.publish('steps', { key: `${++steps}`, json: {} });
      await stepped.promise;
      await new Promise(setImmediate);
      if (steps < 13) throw bug;
    });
    await ptk.publish('orders', { key: 'a', json: {} });
    await ptk.settled();
    expect(steps).toBe(13);
  });

  test.each<[number, Case]>([
    [10, { failures: 9 }],
    [31, { failures: 30 }],
    [1, { options: { retry: {} } }],
    [11, { options: { retry: { attempts: 11, maxMs: 0 } } }],
    [11, { options: { retry: { attempts: 11, maxMs: 0 } }, stream: 's' }],
    [12, { policy: 12 }],
  ])('resolves after %i runs: %j', async (runs, given) => expect(await run(given)).toBe(runs));
});
