import type { PoolClient } from 'pg';
import { afterAll, describe, expect, inject, onTestFinished, test } from 'vitest';
import type { Toolkit } from '../../../../src/connect/api.ts';
import { postgres } from '../../../../src/entry/postgres.ts';
import type { Outgoing } from '../../../../src/runtime/context/message.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { newProjectId } from '../../../support/data/unique-names.ts';
import { dropSchemas, newPool, testPool } from '../../../support/databases/postgres-schemas.ts';
import { newSchema, unmigratedStore } from '../../../support/databases/postgres-stores.ts';
import { startPgBouncer } from '../../../support/servers/pgbouncer.ts';
import { clientConnections } from '../../support/postgres-clients.ts';

const bouncer = await startPgBouncer(inject('postgresUrl'), { serverConnections: 2 });
afterAll(() => dropSchemas().finally(bouncer.stop));
const connected = clientConnections();
const upTo = (count: number) => Array.from({ length: count }, (_, index) => index + 1);

test('the test’s PgBouncer keeps no session state between transactions', async () => {
  const client = await newPool({ connectionString: bouncer.url }).connect();
  await client.query("set application_name = 'kept'; create temp table state ()");
  await expect(
    client.query('select from state').finally(() => client.release()),
  ).rejects.toMatchObject({ code: '42P01' });
});

describe.each([true, false])('behind PgBouncer in transaction mode, with listen: %s', (listen) => {
  test('three processes migrate at once, and messages take effect once, in order, later and after retries', async () => {
    const [schema, projectId, errors] = [newSchema(), newProjectId(), [] as string[]];
    const warn = (_: object, text: string) =>
      void (text.includes('prepared statements') && errors.push(text));
    const log = {
      ...silentLog,
      warn,
      error: (fields: object, text: string) =>
        void errors.push(`${text} ${JSON.stringify(fields)}`),
    };
    const pool = newPool({ connectionString: bouncer.url, max: 2 });
    const start = (own: typeof pool, relay: boolean) =>
      connected(postgres(own, { schema, listen, pollMs: 50 }), { projectId, log, relay });
    const worker = () => start(newPool({ connectionString: bouncer.url, max: 2 }), true);
    // The publisher does not publish its own outbox (`relay: false`), so the workers learn of its
    // commits only from a poll or a notification.
    const [publisher, ...workers] = await Promise.all([start(pool, false), worker(), worker()]);
    await pool.query(`create table ${schema}.ledger (line serial, key text, stream text)`);

    const failed = new Set<string | undefined>();
    const subscribe = (ptk: Toolkit<PoolClient>) =>
      ptk.subscribe(
        'ledger',
        async ({ key, stream }, { transaction }) => {
          await transaction.query(`insert into ${schema}.ledger (key, stream) values ($1, $2)`, [
            key,
            stream,
          ]);
          if (!key?.endsWith('3') || failed.has(key)) return;
          failed.add(key);
          throw new Error('the first run fails');
        },
        { topic: 'orders', transaction: true, retry: { minMs: 50, maxMs: 50 } },
      );
    for (const ptk of workers) await subscribe(ptk);

    const plain = upTo(5).map((n) => ({ key: `plain ${n}`, text: 'x' }));
    const inStream = (stream: string) =>
      upTo(10).map((n) => ({ key: `${stream} ${n}`, stream, text: 'x' }));
    const publishIn = async (end: 'COMMIT' | 'ROLLBACK', messages: readonly Outgoing[]) => {
      const transaction = await pool.connect();
      await transaction.query('BEGIN');
      for (const message of messages) await publisher.publish('orders', message, { transaction });
      await transaction.query(end).finally(() => transaction.release());
    };
    await publishIn('ROLLBACK', [{ key: 'rolled back', stream: 'a', text: 'x' }]);
    await Promise.all([
      publishIn('COMMIT', [
        ...inStream('a'),
        ...plain,
        { key: 'delayed 1', delayMs: 200, text: 'x' },
      ]),
      publishIn('COMMIT', inStream('b')),
      publisher.publish('orders', [
        ...inStream('c'),
        ...plain,
        { key: 'delayed 2', delayMs: 200, text: 'x' },
      ]),
      publisher.publish('orders', {
        key: 'cancelled',
        id: 'cancelled',
        delayMs: 3_600_000,
        text: 'x',
      }),
    ]);
    expect(await publisher.delays.cancel('cancelled')).toBe('cancelled');

    const keys = async (stream: string | null) =>
      (
        await testPool().query(
          `select key from ${schema}.ledger where stream is not distinct from $1 order by line`,
          [stream],
        )
      ).rows.map(({ key }) => key);
    await expect
      .poll(async () => (await testPool().query(`select from ${schema}.ledger`)).rowCount)
      .toBeGreaterThanOrEqual(37);
    await publisher.settled();
    for (const stream of ['a', 'b', 'c'])
      expect(await keys(stream)).toEqual(inStream(stream).map(({ key }) => key));
    expect((await keys(null)).sort()).toEqual([
      'delayed 1',
      'delayed 2',
      ...plain.map(({ key }) => key),
    ]);
    expect([failed.size, errors]).toEqual([4, []]);
  });
});

test.each([
  ['alone', {}],
  ['in groups', { fifo: { commitEvery: 5, leaseMs: 300 } }],
  ['in batches', { batch: { size: 5, waitMs: 10 } }],
])('a pool of one server connection is enough for handlers that run %s', async (_, mode) => {
  const single = await startPgBouncer(inject('postgresUrl'), { serverConnections: 1 });
  const [schema, projectId, warnings] = [newSchema(), newProjectId(), [] as string[]];
  const note = (fields: object, text: string) =>
    void warnings.push(`${text} ${JSON.stringify(fields)}`);
  const log = { ...silentLog, warn: note, error: note };
  const pool = newPool({ connectionString: single.url });
  const ptk = await connected(postgres(pool, { schema, listen: false, pollMs: 50 }), {
    projectId,
    log,
  });
  onTestFinished(async () => {
    await ptk.close();
    // PgBouncer stops before this pool ends, which breaks the pool's idle connections.
    pool.on('error', () => {});
    await single.stop();
  });
  const received: string[] = [];
  await ptk.subscribe('replies', ({ key }) => void received.push(String(key)), {
    topic: 'replies',
  });
  const reply = async ({ key }: { key: string }, transaction: PoolClient) => {
    // This handler call takes longer than the stream's lease of 300 ms.
    if (key === 'k1') await transaction.query('select pg_sleep(0.4)');
    const large = key === 'k2' ? 'x'.repeat(2_000_000) : '';
    const drafts = [
      { key: `${key}/numbered`, stream: 'replies', text: '' },
      { key: `${key}/ordered`, orderingKey: 'all', text: '' },
      { key: `${key}/delayed`, delayMs: 1, text: large },
    ];
    await ptk.publish('replies', drafts, { transaction });
  };
  const handle = async (given: unknown, { transaction }: { transaction: PoolClient }) => {
    for (const message of [given].flat()) await reply(message as never, transaction);
  };
  const leases = { fifo: { leaseMs: 300 } };
  await ptk.subscribe('orders', handle, { transaction: true, ...leases, ...mode } as never);

  // The stream's first message is delayed, so the later ones wait in the database until it is
  // published.
  const inStream = (n: number) => ({ key: `k${n}`, id: `k${n}`, stream: 's', text: '' });
  await ptk.publish('orders', { ...inStream(1), delayMs: 3_600_000 });
  await ptk.publish(
    'orders',
    upTo(11).map((n) => ({ key: `k${n + 1}`, stream: 's', text: '' })),
  );
  await ptk.publish('orders', { key: 'plain', text: '' });
  const parked = async () => (await testPool().query(`select from ${schema}.parked`)).rowCount;
  await expect.poll(parked).toBe(11);
  await ptk.delays.reschedule('k1', { delayMs: 1 });

  await expect.poll(() => received.length).toBe(39);
  expect(received.filter((key) => /^k.*numbered/.test(key))).toEqual(
    upTo(12).map((n) => `k${n}/numbered`),
  );
  expect(warnings.filter((text) => /no answer|timeout|Postgres:/.test(text))).toEqual([]);
});

test('a statement that times out behind a table lock does not stay on the server', async () => {
  const schema = newSchema();
  const store = unmigratedStore({ schema }, newPool({ connectionString: bouncer.url }));
  await store.migrate?.();
  const holder = await testPool().connect();
  onTestFinished(() => holder.query('rollback').then(() => holder.release()));
  await holder.query(`begin; lock ${schema}.dedup`);
  const waiting = async () =>
    (
      await testPool().query(
        `select from pg_locks where relation = '${schema}.dedup'::regclass and not granted`,
      )
    ).rowCount;
  const reading = store.records.get('a').catch((error) => error.code);
  await expect.poll(waiting).toBe(1);
  expect(await reading).toBe('STORE_UNAVAILABLE');
  await expect.poll(waiting).toBe(0);
});
