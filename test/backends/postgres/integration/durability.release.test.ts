import { Kysely, PostgresDialect } from 'kysely';
import type pg from 'pg';
import { expect, inject, onTestFinished, test } from 'vitest';
import { fromKysely } from '../../../../src/entry/postgres.ts';
import { begun, postgresConnections } from '../../../support/databases/postgres-connections.ts';
import { testPool } from '../../../support/databases/postgres-schemas.ts';
import { newSchema } from '../../../support/databases/postgres-stores.ts';
import { startPgBouncer } from '../../../support/servers/pgbouncer.ts';
import { stopRenewals } from '../support/busy-worker.ts';

const { begin } = postgresConnections();

/** Records the setting with which each insert or update in the schema commits. */
const auditing = (schema: string) => `
  create table ${schema}.audit (name text, setting text);
  create function ${schema}.audit() returns trigger language plpgsql as $$ begin
    insert into ${schema}.audit values (tg_table_name, current_setting('synchronous_commit')); return null;
  end $$;
  do $$ declare t text; begin
    for t in select tablename from pg_tables where schemaname = '${schema}' and tablename <> 'audit' loop
      execute format('create constraint trigger audit after insert or update on ${schema}.%I initially deferred for each row execute function ${schema}.audit()', t);
    end loop;
  end $$`;

test.each([
  ['off', 'on', 'directly'],
  ['off', 'on', 'behind PgBouncer'],
  ['remote_apply', 'remote_apply', 'directly'],
])('with synchronous_commit = %s, commits use %s, connected %s', async (given, used, how) => {
  stopRenewals();
  const role = newSchema();
  await testPool().query(
    `create role ${role} login superuser password 'test'; alter role ${role} set synchronous_commit = ${given}`,
  );
  let url = Object.assign(new URL(inject('postgresUrl')), {
    username: role,
    password: 'test',
  }).href;
  if (how !== 'directly') {
    const bouncer = await startPgBouncer(url, { serverConnections: 3 });
    onTestFinished(bouncer.stop);
    url = bouncer.url;
  }
  const { ptk, pool, schema, effects, rows } = await begin({
    pool: { connectionString: url, max: 2 },
    options: { listen: false },
  });
  onTestFinished(async () => {
    await ptk.close();
    // PgBouncer stops before the pool ends.
    pool.on('error', () => {});
    await testPool().query(`reassign owned by ${role} to current_user; drop role ${role}`);
  });
  await testPool().query(auditing(schema));
  const add = async (client: pg.PoolClient, id: unknown) => {
    if (String(id).startsWith('lowering'))
      await client.query(`set local synchronous_commit = ${given}`);
    await client.query(`insert into ${effects} values ($1)`, [id]);
  };
  await ptk.subscribe('orders', ({ key }, { transaction }) => add(transaction, key), {
    transaction: true,
  });
  await ptk.subscribe('plain', () => {}, { topic: 'orders' });

  await ptk.transaction((transaction) => add(transaction, 'without a message'));
  await ptk.publish('orders', { key: 'single', text: '' });
  await ptk.publish('orders', { key: 'ordered', stream: 's', text: '' });
  for (const message of [{}, { stream: 's' }, { delayMs: 1 }]) {
    const key = JSON.stringify(message);
    const { client, commit } = await begun(pool);
    await add(client, `before ${key}`);
    await ptk.publish('orders', { key, text: '', ...message }, { transaction: client });
    await commit();
  }
  await new Kysely({ dialect: new PostgresDialect({ pool }) })
    .transaction()
    .execute((trx) =>
      ptk.publish('orders', { key: 'orm', text: '' }, { transaction: fromKysely(trx) }),
    );
  await expect.poll(() => rows(`select from ${effects}`)).toHaveLength(10);
  // A busy worker writes a key at the start of its transaction, and nothing at the end.
  for (const name of ['busy', 'lowering']) {
    const keys = Array.from({ length: 40 }, (_, index) => `${name} ${index}`);
    await ptk.publish(
      'orders',
      keys.map((key) => ({ key, text: '' })),
    );
    await expect
      .poll(() => rows(`select from ${effects} where id like '${name}%'`))
      .toHaveLength(40);
  }
  await ptk.settled();

  expect(await rows(`select distinct * from ${schema}.audit where setting <> '${used}'`)).toEqual(
    [],
  );
  expect((await rows(`select name from ${schema}.audit`)).map(({ name }) => name)).toEqual(
    expect.arrayContaining(['effects', 'dedup', 'outbox', 'cursors', 'streams', 'delays']),
  );
  const sessions = await Promise.all([1, 2].map(() => pool.query('show synchronous_commit')));
  expect(sessions.map(({ rows }) => rows[0].synchronous_commit)).toEqual([given, given]);
});
