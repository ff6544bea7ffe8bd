import { randomUUID } from 'node:crypto';
import pg from 'pg';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Toolkit } from '../../../../src/connect/api.ts';
import { postgres } from '../../../../src/entry/postgres.ts';
import { statementIn } from '../../../support/databases/pg-calls.ts';
import { begun } from '../../../support/databases/postgres-connections.ts';
import { newSchema } from '../../../support/databases/postgres-stores.ts';
import { startPostgresServer } from '../../../support/servers/postgres-server.ts';
import { connections } from '../../../support/setups/connected.ts';

// A reset of the server's statistics would disturb the other tests of lost commits, so this file has
// a server of its own.

const { connectedAnew } = connections();
let server: Awaited<ReturnType<typeof startPostgresServer>>;
let pool: pg.Pool;
const wire = { losesCommit: false, identityQueries: 0 };

class Lossy extends pg.Client {
  override query(...call: never[]): never {
    const { text } = statementIn(call);
    const result = Reflect.apply(super.query, this, call);
    if (text.includes('pg_current_xact_id_if_assigned')) wire.identityQueries += 1;
    if (!wire.losesCommit || !text.endsWith('COMMIT')) return result as never;
    wire.losesCommit = false;
    return result.then(() => Promise.reject(new Error('Connection terminated'))) as never;
  }
}

beforeAll(async () => {
  server = await startPostgresServer();
  pool = new pg.Pool({ connectionString: server.url, Client: Lossy }).on('error', () => {});
});
afterAll(() => pool.end().finally(() => server.stop()));

async function connected() {
  const database = postgres(pool, { schema: newSchema() }) as never;
  const ptk = (await connectedAnew({ database })) as Toolkit<never> as Toolkit<pg.PoolClient>;
  await ptk.subscribe('payments', () => {});
  return ptk;
}

const resetStatistics = () => pool.query("select pg_stat_reset_shared('bgwriter')");

test.each([
  [['publish'], 0],
  [['reset', 'publish'], 0],
  [['publish', 'reset'], 1],
  [['publish', 'reset', 'publish'], 0],
  [['publish', 'publish', 'reset', 'publish'], 1],
  [['write', 'reset'], 1],
])(
  'a lost commit is resolved after the steps %j, with %d queries for its id',
  async (steps, queries) => {
    const ptk = await connected();
    const publish = (transaction: pg.PoolClient) =>
      ptk.publish('payments', { stream: 's', key: randomUUID(), text: 'paid' }, { transaction });
    // A first transaction, so that the database connection has been used before the statistics are
    // reset.
    await ptk.transaction(publish);
    wire.identityQueries = 0;
    const committing = ptk.transaction(async (transaction) => {
      for (const step of steps)
        if (step === 'publish') await publish(transaction);
        else if (step === 'write') await transaction.query('select pg_current_xact_id()');
        else await resetStatistics();
      wire.losesCommit = true;
      return 'committed';
    });
    const result = await committing;
    expect([result, wire]).toEqual(['committed', { losesCommit: false, identityQueries: queries }]);
  },
);

test('a lost commit is resolved if the statistics are reset while its write waits for a lock', async () => {
  const ptk = await connected();
  const publish = (transaction: pg.PoolClient) =>
    ptk.publish('payments', { key: 'same', text: 'paid' }, { transaction });
  const other = await begun(pool);
  await publish(other.client);
  const committing = ptk.transaction(async (transaction) => {
    await publish(transaction);
    wire.losesCommit = true;
    return 'committed';
  });
  const waiting = () => pool.query('select from pg_locks where not granted');
  await expect.poll(waiting).toMatchObject({ rowCount: 1 });
  await resetStatistics();
  await other.rollback();
  expect([await committing, wire.losesCommit]).toEqual(['committed', false]);
});
