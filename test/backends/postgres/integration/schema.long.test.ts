import { randomUUID } from 'node:crypto';
import pg from 'pg';
import { describe, expect, inject, onTestFinished, test } from 'vitest';
import type { ConnectOptions } from '../../../../src/connect/api.ts';
import { postgres } from '../../../../src/entry/postgres.ts';
import { configOf } from '../../../../src/runtime/config/config.ts';
import { openRuntime } from '../../../../src/runtime/open.ts';
import { serverFault } from '../../../../src/shared/backends/postgres/decide.ts';
import { expiryBatch } from '../../../../src/shared/backends/postgres/expiry.ts';
import { migrationScript } from '../../../../src/shared/backends/postgres/migrations/migration-sql.ts';
import { latestVersion } from '../../../../src/shared/backends/postgres/migrations/migrations.ts';
import { readRegistry } from '../../../../src/shared/registry/registry.ts';
import { dedupRecordOf } from '../../../../src/testing/contracts/record-store.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { begun, postgresConnections } from '../../../support/databases/postgres-connections.ts';
import { newPool, testPool } from '../../../support/databases/postgres-schemas.ts';
import {
  emptyStore,
  newSchema,
  unmigratedStore,
} from '../../../support/databases/postgres-stores.ts';
import { connections, recorder } from '../../../support/setups/connected.ts';
import { patientSystem } from '../../../support/time/patient-system.ts';
import { serviceRoleUrl } from '../support/postgres-migrations.ts';

const { connectedAnew, connected } = connections();
const { begin } = postgresConnections();
const on = (schema: string, more: object = {}, pool = newPool()) =>
  connectedAnew({ database: postgres(pool, { schema }), ...more } as never);
const rows = async (text: string) => (await testPool().query(text)).rows;

describe('the schema', () => {
  test('is created once when ten processes start at once, also where SERIALIZABLE is the default', async () => {
    const schema = newSchema();
    const pool = () => newPool({ options: '-c default_transaction_isolation=serializable' });
    await Promise.all(
      Array.from({ length: 10 }, () => unmigratedStore({ schema }, pool()).migrate?.()),
    );
    expect(await rows(`select count(*)::int from ${schema}.schema_versions`)).toEqual([
      { count: latestVersion },
    ]);
  });

  test.each([{}, { relay: false }])(
    'that is missing fails connect with the command, and leaves no connection: %o',
    async (more) => {
      const [schema, name] = [newSchema(), randomUUID()];
      const pool = newPool({ application_name: name, idleTimeoutMillis: 0 });
      await expect(on(schema, { create: false, ...more }, pool)).rejects.toMatchObject({
        code: 'INVALID_SETTINGS',
        message: expect.stringContaining(
          `pubsub-toolkit migrate --database-url URL --database-schema ${schema}`,
        ),
      });
      await expect
        .poll(() => rows(`select pid from pg_stat_activity where application_name = '${name}'`))
        .toEqual([]);
      expect(pool.listenerCount('error')).toBe(0);
    },
  );

  test.each([true, false])('that is newer fails connect, with create: %s', async (create) => {
    const { schema } = await emptyStore();
    await rows(`insert into ${schema}.schema_versions values (${latestVersion + 1})`);
    await expect(on(schema, { create })).rejects.toThrow(
      /has version \d+, which a newer "pubsub-toolkit migrate".*npm install/,
    );
  });

  test.each([true, false])(
    'that is newer and declares itself compatible is used as it is, with create: %s',
    async (create) => {
      const { schema, store } = await emptyStore();
      const next = latestVersion + 1;
      await rows(`alter table ${schema}.dedup add added text;
        insert into ${schema}.schema_versions (version, compatible_from) values (${next}, ${latestVersion})`);
      await expect(on(schema, { create })).resolves.toHaveProperty('publish');
      expect(await store.inspect.health?.()).toMatchObject({ version: next, neededVersion: next });
      await rows(
        `insert into ${schema}.schema_versions (version, compatible_from) values (${next + 1}, ${next})`,
      );
      await expect(on(schema, { create })).rejects.toThrow('npm install');
    },
  );

  test('has the version that release 0.3.0 requires, after all compatible changes', async () => {
    const { schema } = await emptyStore();
    expect(await rows(`select max(version) from ${schema}.schema_versions`)).toEqual([{ max: 2 }]);
  });

  test('of release 0.3.0 works for a role that may not change it, also with create: true', async () => {
    const schema = newSchema();
    await rows(migrationScript(schema, 2));
    const connectionString = await serviceRoleUrl(schema);
    await on(schema, { create: false }, newPool({ connectionString }));
    const warnings: string[] = [];
    const log = { ...silentLog, warn: (_: object, text: string) => void warnings.push(text) };
    const ptk = await on(schema, { create: true, log }, newPool({ connectionString }));
    const { handle, until } = recorder();
    await ptk.subscribe('orders', handle, { transaction: true });
    await ptk.publish('orders', { key: 'a', stream: 's', text: 'a', delayMs: 1 });
    await until(1);
    expect(warnings).toContainEqual(expect.stringContaining('lacks optional changes'));
    await expect(
      unmigratedStore({ schema }, newPool({ connectionString })).migrate?.({ isComplete: true }),
    ).rejects.toThrow('as a role that may create it');
  });

  test.each(['connect', 'dedup'] as const)(
    'that %s has used on Google Cloud refuses an emulator, which would swallow its outbox',
    async (program) => {
      const { schema } = await emptyStore();
      const database = postgres(testPool(), { schema });
      const environment = {
        GOOGLE_CLOUD_PROJECT: 'shop',
        CONSUMER: 'billing',
        SINK: 'log',
        DEAD_LETTER_TOPIC: 'dead',
      };
      // Opening the Postgres store does not load any of Google's client libraries.
      const inCloud = openRuntime(configOf(program, environment, { database, relay: false }), {
        log: silentLog,
        database,
      });
      await inCloud.store().finally(inCloud.close);
      await expect(on(schema)).rejects.toThrow(`serves the project shop on Google Cloud`);
      await rows(`DELETE FROM ${schema}.cloud_projects`);
      await expect(on(schema)).resolves.toHaveProperty('publish');
    },
  );

  test('needs a role that may create it, and then only the privileges to read and write', async () => {
    const [schema, url] = [newSchema(), new URL(inject('postgresUrl'))];
    [url.username, url.password] = [schema, 'secret'];
    await rows(`create role ${schema} login password 'secret'`);
    const connecting = () => on(schema, {}, newPool({ connectionString: url.href }));
    await expect(connecting()).rejects.toThrow('as a role that may create it');
    await unmigratedStore({ schema }).migrate?.();
    await expect(connecting()).rejects.toThrow('grant this role USAGE');
    await rows(
      `grant usage on schema ${schema} to ${schema}; grant select, insert, update, delete on all tables in schema ${schema} to ${schema}`,
    );
    const ptk = await connecting();
    const { handle, until, got } = recorder();
    await ptk.subscribe('orders', handle, { transaction: true });
    await ptk.publish('orders', { key: 'a', stream: 's', text: 'a', delayMs: 1 });
    await until(1);
    expect(got).toEqual(['a']);
  });

  test('is upgraded from version 1 with its data, and the roles of running services may use what is new', async () => {
    const [source, schema, url] = [newSchema(), newSchema(), new URL(inject('postgresUrl'))];
    const before = await on(source, { relay: false });
    const { handle, until, got } = recorder();
    const subscription = await before.subscribe('orders', handle);
    await before.publish('orders', { key: 'done', stream: 's', text: 'done' });
    await until(1);
    await before.settled();
    await subscription.close();
    await before.publish('orders', {
      key: 'later',
      id: 'later',
      stream: 's',
      text: 'later',
      delayMs: 3_600_000,
    });
    await before.close();

    // Creates version 1 of the schema, and copies the rows into the tables and columns that it has.
    await rows(migrationScript(schema, 1));
    const tables =
      await rows(`select table_name::text as name, string_agg(column_name, ', ') as columns from information_schema.columns
      where table_schema = '${schema}' and table_name <> 'schema_versions' group by table_name`);
    for (const { name, columns } of tables)
      await rows(
        `insert into ${schema}.${name} (${columns}) select ${columns} from ${source}.${name}`,
      );
    const dump = () =>
      Promise.all(
        tables.map(({ name, columns }) =>
          rows(`select ${columns} from ${schema}.${name} order by id`),
        ),
      );
    const stored = await dump();
    expect(stored.flat().length).toBeGreaterThan(5);
    [url.username, url.password] = [schema, 'secret'];
    await rows(`create role ${schema} login password 'secret'; grant usage on schema ${schema} to ${schema};
      grant select, insert, update, delete on all tables in schema ${schema} to ${schema}`);
    const connecting = (more: object) =>
      connected({
        database: postgres(newPool({ connectionString: url.href }), { schema }),
        ...more,
      } as never);
    await expect(connecting({ create: false })).rejects.toThrow(
      'has version 1, and this package needs',
    );

    const store = unmigratedStore({ schema });
    await store.migrate?.();
    expect(await dump()).toEqual(stored);
    const after = await connecting({});
    await after.subscribe('orders', handle);
    await after.publish('orders', { key: 'done', text: 'done' });
    await after.delays.reschedule('later', { delayMs: 1 });
    await until(2);
    await after.settled();
    expect(got).toEqual(['done', 'later']);
    await expect
      .poll(async () => (await readRegistry(store)).subscriptions)
      .toMatchObject([{ name: 'orders' }]);
  });

  test.each([
    [{ serverVersion: 120_019, encoding: 'UTF8' }, 'is Postgres 12; the toolkit needs 13'],
    [{ serverVersion: 150_000, encoding: 'LATIN1' }, 'has the encoding LATIN1'],
  ])('cannot be on the server %o', (server, text) =>
    expect(serverFault({ ...server, version: 0 }, 's', 1)).toContain(text),
  );
});

describe('options', () => {
  test.each([
    [
      () => postgres('postgres://me:secret@db/shop' as never),
      /the pool is "postgres:\/\/…@db\/shop"; it must be a Pool/,
    ],
    [() => postgres(new pg.Client() as never), /the pool is an instance of Client/],
    [() => postgres(testPool(), { schema: 'a"; drop' }), /schema is .* lower-case letters/],
    [() => postgres(testPool(), { schema: 'public' }), /neither public/],
    [
      () => postgres(testPool(), { connections: 1 }),
      /connections is 1; it must be a whole number from 2 to 100/,
    ],
    [() => postgres(testPool(), { create: true } as never), /It is an option of connect/],
  ])('postgres refuses %s', (call, text) => expect(call).toThrow(text));

  test.each([
    [{ firestore: {} }, 'has both database and firestore'],
    [{ store: 'firestore' }, "has both database and store: 'firestore'"],
    [{ database: new pg.Pool() }, 'it must be postgres(pool)'],
    [{ database: undefined, store: 'postgres' }, 'needs database: postgres(pool)'],
  ])('connect refuses case %#', (more, text) =>
    expect(on(newSchema(), more as ConnectOptions)).rejects.toThrow(text),
  );

  test('the toolkit has no Firestore client, and can still be copied', async () => {
    const ptk = await on(newSchema());
    expect(() => ptk.firestore).toThrow('it was given database');
    expect({ ...ptk }).not.toHaveProperty('firestore');
  });

  test('the toolkit’s own connections run the connect listeners of the pool', async () => {
    const pool = newPool().on(
      'connect',
      (client) => void client.query('set default_transaction_read_only = on'),
    );
    const { schema } = await emptyStore();
    await expect(
      unmigratedStore({ schema }, pool).records.put('a', dedupRecordOf('a', 1), 'absent', 1),
    ).rejects.toThrow('read-only');
  });
});

test('the server’s clock dates records and makes retries due, whatever this machine’s clock says', async () => {
  const { schema } = await emptyStore();
  const dayMs = 86_400_000;
  const ahead = {
    ...patientSystem,
    clock: { ...patientSystem.clock, nowMs: () => patientSystem.clock.nowMs() + 10 * dayMs },
  };
  const store = unmigratedStore({ schema }, testPool(), ahead);
  await store.checkSchema?.();
  await store.records.put('a', dedupRecordOf('a', 1), 'absent', dayMs);
  await store.expire?.();
  const [{ ms }] = await rows('select (extract(epoch from now()) * 1000)::float8 as ms');
  const stored = await store.records.get('a');
  const days = [stored?.writtenAtMs, stored?.nowMs, store.retries.nowMs()].map((atMs) =>
    Math.round(Math.abs(Number(atMs) - ms) / dayMs),
  );
  expect(days).toEqual([0, 0, 0]);
});

test('expiry deletes in batches, and leaves what is not expired or is locked', async () => {
  const { store, schema } = await emptyStore();
  await rows(`insert into ${schema}.dedup (id, version, created_at, written_at, expires_at)
    select n, gen_random_uuid(), now(), now(), now() - interval '1 s' from generate_series(1, ${expiryBatch + 11}) n`);
  await store.records.put('young', dedupRecordOf('a', 1), 'absent', 3_600_000);
  await store.records.put('forever', dedupRecordOf('a', 1), 'absent', 'forever');
  const holder = await begun();
  onTestFinished(async () => void (await holder.rollback()));
  await holder.client.query(`select from ${schema}.dedup where id = '1' for update`);
  expect([await store.expire?.(), await store.expire?.()]).toEqual([true, false]);
  expect((await rows(`select id from ${schema}.dedup order by id`)).map(({ id }) => id)).toEqual([
    '1',
    'forever',
    'young',
  ]);
});

test('a delayed message is released from the table by a process that has not published it, without a task', async () => {
  const { ptk, another } = await begin({ connect: { relay: false } });
  const { got, handle, until } = recorder();
  await ptk.subscribe('orders', handle);
  await ptk.publish('orders', [
    { key: 'a', text: 'a', delayMs: 1 },
    { key: 'b', text: 'b', delayMs: 3_600_000 },
  ]);
  await another({});
  await until(1);
  await ptk.settled();
  expect(got).toEqual(['a']);
});
