import { afterAll, describe, expect, inject, onTestFinished, test } from 'vitest';
import { largestBatch } from '../../../../src/shared/backends/postgres/migrations/decide-migration.ts';
import {
  migrationScript,
  migrationSql,
} from '../../../../src/shared/backends/postgres/migrations/migration-sql.ts';
import { migrationsOf } from '../../../../src/shared/backends/postgres/migrations/migrations.ts';
import { begun } from '../../../support/databases/postgres-connections.ts';
import { dropSchemas, newPool } from '../../../support/databases/postgres-schemas.ts';
import { newSchema, unmigratedStore } from '../../../support/databases/postgres-stores.ts';
import { startPgBouncer } from '../../../support/servers/pgbouncer.ts';
import {
  differencesFromNew,
  holding,
  migrating,
  rows,
  serviceRoleUrl,
  versionOne,
} from '../support/postgres-migrations.ts';

const bouncer = await startPgBouncer(inject('postgresUrl'), { serverConnections: 3 });
const narrow = await startPgBouncer(inject('postgresUrl'), { serverConnections: 1 });
afterAll(() => dropSchemas().finally(bouncer.stop).finally(narrow.stop));

test.each([
  [
    'directly, where SERIALIZABLE is the default',
    { options: '-c default_transaction_isolation=serializable' },
  ],
  ['through PgBouncer', { connectionString: bouncer.url }],
  ['through PgBouncer with one server connection', { connectionString: narrow.url }],
])('five processes upgrade a schema at once, %s', async (_, config) => {
  const schema = await versionOne(2 * largestBatch);
  await Promise.all(Array.from({ length: 5 }, () => migrating(schema, newPool(config)).done));
  expect(await differencesFromNew(schema)).toEqual([]);
});

describe('an index build that waits for an old snapshot', () => {
  const buildsIn = (schema: string, condition = 'true') =>
    rows(`select pid from pg_stat_activity where state = 'active' and ${condition}
      and query like 'CREATE INDEX CONCURRENTLY%${schema}%'`);

  async function waitingBuild(pool = newPool()) {
    const schema = await versionOne();
    const endSnapshot = await holding('set transaction isolation level repeatable read; select 1');
    const migration = migrating(schema, pool);
    await expect.poll(() => buildsIn(schema, "wait_event = 'virtualxid'")).toHaveLength(1);
    return { ...migration, schema, endSnapshot };
  }

  test('outlasts the timeouts of the client and the role, and blocks no write', async () => {
    const { schema, done, endSnapshot } = await waitingBuild(
      newPool({ statement_timeout: 5_000, options: '-c lock_timeout=5000' }),
    );
    await rows(`delete from ${schema}.dead_letters`);
    await expect
      .poll(() => buildsIn(schema, "query_start < now() - interval '16 s'"))
      .toHaveLength(1);
    await endSnapshot();
    await done;
    expect(await differencesFromNew(schema)).toEqual([]);
  });

  test('is not disturbed by a second migration', async () => {
    const { schema, done, endSnapshot } = await waitingBuild();
    const before = await buildsIn(schema);
    const second = migrating(schema);
    await expect.poll(() => second.lines).toContainEqual(expect.stringContaining('to unlock'));
    expect(await buildsIn(schema).finally(endSnapshot)).toEqual(before);
    await Promise.all([done, second.done]);
    expect(await differencesFromNew(schema)).toEqual([]);
  });

  test('ends on the server with its client, and is repeated by the next migration', async () => {
    const { schema, store, done, endSnapshot } = await waitingBuild();
    await store.close();
    await expect(done).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' });
    // Postgres 13 does not notice that a client has gone.
    await rows(`select pg_terminate_backend(pid) from pg_stat_activity
      where query like 'CREATE INDEX CONCURRENTLY%${schema}%' and current_setting('server_version_num')::int < 140000`);
    await expect.poll(() => buildsIn(schema)).toEqual([]);
    await endSnapshot();
    await migrating(schema).done;
    expect(await differencesFromNew(schema)).toEqual([]);
  });

  test("is repeated, with advice, if a pooler keeps the role's lock_timeout", async () => {
    const schema = await versionOne();
    const pooler = await startPgBouncer(await serviceRoleUrl(schema), { serverConnections: 1 });
    onTestFinished(pooler.stop);
    await rows(`alter role ${schema} superuser; alter role ${schema} set lock_timeout = 100`);
    const endSnapshot = await holding('set transaction isolation level repeatable read; select 1');
    const { done, lines } = migrating(schema, newPool({ connectionString: pooler.url }));
    await expect
      .poll(() => lines)
      .toContainEqual(expect.stringContaining('lock_timeout; migrate without a pooler'))
      .finally(endSnapshot);
    await done;
    expect(await differencesFromNew(schema)).toEqual([]);
  });

  test('says what to do if it is cancelled', async () => {
    const { schema, done, endSnapshot } = await waitingBuild();
    const [{ pid }] = await buildsIn(schema);
    await rows(`select pg_cancel_backend(${pid})`);
    await expect(done.finally(endSnapshot)).rejects.toThrow('migrate again, without a pooler');
  });
});

/**
 * Simulates the end of `CREATE INDEX CONCURRENTLY`: the table is already unlocked, but the
 * transaction that marks the index as valid has not committed yet.
 */
async function endingBuild() {
  const schema = await versionOne();
  const [migration] = migrationsOf(schema).slice(1);
  const sql = migrationSql(schema);
  const index = migration?.steps.find((step) => step.kind === 'index');
  if (!migration || !index) throw new Error('version 2 has no index');
  for (const step of migration.steps)
    if (step.kind === 'columns') await rows(sql.addColumns(migration, step));
  await rows(sql.buildIndex(index));
  const name = `'${schema}.${index.name}'::regclass`;
  await rows(`update pg_index set indisvalid = false where indexrelid = ${name}`);
  const { client, commit, rollback } = await begun();
  await client.query(`update pg_index set indisvalid = true where indexrelid = ${name}`);
  return { schema, commit, rollback, indexId: () => rows(`select ${name}::oid`) };
}

describe.each([
  ['migration', (schema: string): Promise<unknown> => migrating(schema).done],
  ['script', (schema: string) => rows(migrationScript(schema))],
])('a %s waits for the end of a build', (_, migrate) => {
  test.each([
    ['keeps the index after a commit', 'commit'],
    ['rebuilds the index after a rollback', 'rollback'],
  ] as const)('and %s', async (_, ending) => {
    const { schema, indexId, ...build } = await endingBuild();
    const before = await indexId();
    const waiting = () =>
      rows(`select from pg_stat_activity
        where wait_event in ('PgSleep', 'transactionid') and query like '%migrate ${schema}%'`);
    await Promise.all([
      migrate(schema),
      expect.poll(waiting).toHaveLength(1).finally(build[ending]),
    ]);
    if (ending === 'commit') expect(await indexId()).toEqual(before);
    else expect(await indexId()).not.toEqual(before);
    expect(await differencesFromNew(schema)).toEqual([]);
  });
});

test('a service starts without a compatible change whose table is locked, and a later start applies it', async () => {
  const schema = newSchema();
  await rows(migrationScript(schema, 2));
  const endDump = await holding(`lock ${schema}.schema_versions in access share mode`);
  const store = unmigratedStore({ schema }, newPool());
  await store.migrate?.();
  await store.checkSchema?.();
  expect(await rows(`select name from ${schema}.schema_changes`)).toEqual([{ name: 'views' }]);
  await endDump();
  await store.migrate?.();
  expect(await differencesFromNew(schema)).toEqual([]);
});

test('a batch that is too slow is split', async () => {
  const schema = await versionOne(8);
  await rows(`create function ${schema}.slow() returns trigger language plpgsql
      as $$ begin perform pg_sleep(0.1); return new; end $$;
    create trigger slow before update on ${schema}.dedup for each row execute function ${schema}.slow()`);
  await migrating(schema).done;
  const transactions = await rows(`select distinct xmin::text from ${schema}.dedup`);
  expect(transactions.length).toBeGreaterThan(1);
  expect(await differencesFromNew(schema)).toEqual([]);
});
