import pg from 'pg';
import { expect, onTestFinished, test } from 'vitest';
import {
  createPreparedStatements,
  planLifetimeMs,
} from '../../../../src/shared/backends/postgres/connection/prepared.ts';
import { begun, postgresConnections } from '../../../support/databases/postgres-connections.ts';
import { startPostgresServer } from '../../../support/servers/postgres-server.ts';
import { reusedSchemas } from '../../support/postgres-reused-schemas.ts';

const { begin } = postgresConnections(reusedSchemas());
const log = { debug() {}, info() {}, warn() {}, error() {} };

/** A transactional subscriber on a pool of one connection. */
async function subscribed(options: { prepare?: boolean }, stream?: string) {
  const warnings: string[] = [];
  const attempts: number[] = [];
  const warn = (_: object, text: string) => void warnings.push(text);
  const { ptk, pool, effects, rows } = await begin({
    options,
    pool: { max: 1, idleTimeoutMillis: 0 },
    connect: { log: { ...log, warn } },
  });
  await ptk.subscribe(
    'billing',
    async ({ key }, { transaction, attempt }) => {
      attempts.push(attempt);
      await transaction.query(
        `insert into ${effects} as e (id) values ($1) on conflict (id) do update set n = e.n + 1`,
        [key],
      );
    },
    { topic: 'orders', transaction: true },
  );
  return {
    pool,
    warnings,
    attempts,
    preparedCount: async () => (await pool.query('select from pg_prepared_statements')).rowCount,
    async handle(key: string) {
      await ptk.publish('orders', { key, text: '', stream });
      await expect
        .poll(() => rows(`select n from ${effects} where id = '${key}'`))
        .toEqual([{ n: 1 }]);
    },
  };
}

test.each([
  [{}, 2],
  [{ prepare: false }, 0],
])(
  'with the options %j, the connection of a handler has %i prepared statements',
  async (options, count) => {
    const { handle, preparedCount } = await subscribed(options);
    for (const key of ['a', 'b', 'c']) await handle(key);
    expect(await preparedCount()).toBe(count);
  },
);

test.each([undefined, 'account'])(
  'after DISCARD ALL, a message (stream: %s) takes effect once and loses no attempt',
  async (stream) => {
    const { handle, pool, warnings, attempts } = await subscribed({}, stream);
    // Handles two messages first, because in a connection's first transaction only the last
    // statement is prepared.
    for (const key of ['a', 'c']) await handle(key);
    await pool.query('discard all');
    await handle('b');
    expect(warnings.filter((text) => text.includes('set prepare: false'))).toHaveLength(1);
    expect(attempts).toEqual([1, 1, 1]);
  },
);

test('a plan that was made for a small table is replaced after the table has grown', async () => {
  let nowMs = 0;
  const { execute } = createPreparedStatements(
    { clock: { monotonicMs: () => nowMs }, randomId: () => '' },
    log,
    true,
  );
  // On the shared server, any test that creates or drops a schema invalidates every plan.
  const server = await startPostgresServer();
  // `end` resolves before the socket closes, so the pool may still hear of the shutdown.
  const pool = new pg.Pool({ connectionString: server.url }).on('error', () => {});
  onTestFinished(() => pool.end().finally(() => server.stop()));
  const { client, rollback } = await begun(pool);
  const lookUp = () =>
    execute(client, { text: 'select from keys where id = $1', values: ['1'], isPrepared: true });
  const scans = async () =>
    Number(
      (await client.query("select pg_stat_get_xact_numscans('keys'::regclass) as n")).rows[0].n,
    );
  try {
    await client.query(
      "create temp table keys (id text primary key); insert into keys values ('1'); analyze keys",
    );
    // Postgres caches a prepared statement's query plan from the sixth execution on.
    for (let run = 0; run < 6; run++) await lookUp();
    await client.query('insert into keys select generate_series(2, 20000)');
    const before = await scans();
    await lookUp();
    expect(await scans()).toBe(before + 1);
    nowMs += planLifetimeMs;
    await lookUp();
    expect(await scans()).toBe(before + 1);
  } finally {
    await rollback();
  }
});
