import pg from 'pg';
import { expect, inject, test } from 'vitest';
import { migrationScript } from '../../../../src/shared/backends/postgres/migrations/migration-sql.ts';
import { statementIn } from '../../../support/databases/pg-calls.ts';
import { newPool } from '../../../support/databases/postgres-schemas.ts';
import { newSchema, unmigratedStore } from '../../../support/databases/postgres-stores.ts';
import {
  differencesFromNew,
  holding,
  migrating,
  rows,
  versionOne,
} from '../support/postgres-migrations.ts';

test('a migration behind the locks of a dump lets services read and write, and finishes after it', async () => {
  const schema = await versionOne();
  const endDump = await holding(`lock ${schema}.dead_letters in access share mode`);
  const { lines, done } = migrating(schema);
  await expect
    .poll(() =>
      rows(
        `select from pg_locks where relation = '${schema}.dead_letters'::regclass and not granted`,
      ),
    )
    .toHaveLength(1);
  await rows(`delete from ${schema}.dead_letters`);
  await expect
    .poll(() => lines)
    .toContainEqual(expect.stringContaining('to unlock the table dead_letters'));
  await endDump();
  await done;
  expect(await differencesFromNew(schema)).toEqual([]);
});

test('a backfill commits in batches, and holds no rows while another transaction has one', async () => {
  const schema = await versionOne(2_500);
  const gate = `hashtext('${schema}')`;
  // This trigger makes the backfill wait at one row, as a row lock would. A real row lock would
  // already block the migration when it adds the columns.
  await rows(`create function ${schema}.wait() returns trigger language plpgsql
      as $$ begin perform pg_advisory_xact_lock(${gate}); return new; end $$;
    create trigger wait before update on ${schema}.dedup for each row when (old.id = '999') execute function ${schema}.wait()`);
  const release = await holding(`select pg_advisory_xact_lock(${gate})`);
  const { lines, done } = migrating(schema);
  await expect.poll(() => lines).toContainEqual(expect.stringContaining('unlock rows of dedup'));
  const filled = await rows(`select from ${schema}.dedup where retrying_kind is not null`);
  expect(filled.length).toBeGreaterThan(0);
  await rows(`update ${schema}.dedup set record = '{}' where id = '998'`);
  await release();
  await done;
  expect(lines).toContain('version 2: checked 2500 rows of dedup');
  expect(await differencesFromNew(schema)).toEqual([]);
});

test.each([
  ['migrate', (schema: string) => migrating(schema).done],
  ['the printed script', (schema: string) => rows(migrationScript(schema))],
])('%s rebuilds an index that an interruption has left invalid', async (_, finish) => {
  const schema = await versionOne();
  await expect(
    rows(`create index concurrently dedup_retrying on ${schema}.dedup ((1 / (length(id) - 1)))`),
  ).rejects.toThrow('division by zero');
  await rows(`alter table ${schema}.dead_letters add batch text collate "C"`);
  await finish(schema);
  expect(await differencesFromNew(schema)).toEqual([]);
});

test('an index is built on a client without the query_timeout of the pool or the URL', async () => {
  const schema = await versionOne();
  const connectionString = `${inject('postgresUrl')}?query_timeout=3600000`;
  const timeouts: unknown[] = [];
  class Watched extends pg.Client {
    override query(...call: never[]): never {
      if (String(statementIn(call).text).includes('CONCURRENTLY'))
        timeouts.push(Object(this).connectionParameters.query_timeout);
      return Reflect.apply(super.query, this, call) as never;
    }
  }
  await migrating(schema, newPool({ connectionString, Client: Watched })).done;
  expect(new Set(timeouts)).toEqual(new Set([false]));
});

test.each([
  ['indexes a small table', 1, []],
  ['leaves the index of a large table to migrate', 5_000, [/dead_letters_stream/, /by-stream/]],
])('a service that starts beside an old transaction %s', async (_, count, lacking) => {
  const schema = newSchema();
  await rows(`${migrationScript(schema, 5)}
    insert into ${schema}.dead_letters (id, version, created_at, written_at, record)
    select n, gen_random_uuid(), now(), now(), repeat('x', 1000) from generate_series(1, ${count}) n`);
  await holding(`set transaction isolation level repeatable read; select from ${schema}.dedup`);
  await unmigratedStore({ schema }, newPool()).migrate?.();
  expect(await differencesFromNew(schema)).toEqual(
    lacking.map((line) => expect.stringMatching(line)),
  );
});
