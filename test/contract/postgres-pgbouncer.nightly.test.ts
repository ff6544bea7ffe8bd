import type { PoolClient } from 'pg';
import { afterAll, describe, expect, inject, test } from 'vitest';
import type { Toolkit } from '../../src/connect/api.ts';
import { postgres } from '../../src/entry/postgres.ts';
import { silentLog } from '../../src/testing/doubles.ts';
import { startPgBouncer } from '../support/pgbouncer.ts';
import { clientConnections } from '../support/postgres-clients.ts';
import { dropSchemas, newPool, testPool } from '../support/postgres-schemas.ts';
import { newSchema } from '../support/postgres-stores.ts';
import { newProjectId } from '../support/unique-names.ts';

// Fewer than the clients open, and more than the transactions that they can hold: those may wait
// for a statement of the toolkit.
const bouncer = await startPgBouncer(inject('postgresUrl'), { serverConnections: 8 });
afterAll(() => dropSchemas().finally(bouncer.stop));
const connected = clientConnections();
const upTo = (count: number) => Array.from({ length: count }, (_, index) => index + 1);

test('the bouncer keeps no session state, so the tests below prove something', async () => {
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
    // The publisher does not relay, so only a poll or a notification tells the workers of its
    // commits.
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
    const publishIn = async (
      end: 'COMMIT' | 'ROLLBACK',
      messages: Parameters<typeof publisher.publish>[1],
    ) => {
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
