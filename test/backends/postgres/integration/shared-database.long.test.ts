import pg from 'pg';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { statementIn } from '../../../support/databases/pg-calls.ts';
import { begun, postgresConnections } from '../../../support/databases/postgres-connections.ts';
import { newPool, testPool } from '../../../support/databases/postgres-schemas.ts';
import {
  emptyStore,
  newSchema,
  unmigratedStore,
} from '../../../support/databases/postgres-stores.ts';

const { begin } = postgresConnections();

test.each(['its own BEGIN', 'ptk.transaction'])(
  'a transaction of %s sends no NOTIFY, and other processes still need no poll',
  async (way) => {
    const options = { pollMs: 3_600_000 };
    const { ptk, pool, another } = await begin({ options, connect: { relay: false } });
    const got: string[] = [];
    await (await another({ options })).subscribe('orders', ({ key }) => void got.push(key));
    const query = vi.spyOn(pg.Client.prototype, 'query');
    onTestFinished(() => query.mockRestore());
    const publish = (transaction: pg.PoolClient) =>
      ptk.publish(
        'orders',
        [
          { key: 'now', stream: 's', text: '' },
          { key: 'later', stream: 's', text: '', delayMs: 1 },
        ],
        { transaction },
      );
    if (way === 'ptk.transaction') await ptk.transaction(publish);
    else {
      const { client, commit } = await begun(pool);
      await publish(client).finally(commit);
    }
    await expect.poll(() => got).toEqual(['now', 'later']);
    const writes = query.mock.calls
      .map((call) => statementIn(call).text)
      .filter((text) => /INSERT INTO \S+\.(outbox|delays)/.test(text));
    expect(writes.length).toBeGreaterThan(0);
    expect(writes.filter((text) => text.includes('pg_notify'))).toEqual([]);
  },
);

test('at the connection limit, messages wait for a connection instead of being nacked', async () => {
  const role = newSchema();
  await testPool().query(`create role ${role} login password 'x' connection limit 8;
    do $$ begin execute format('grant create on database %I to ${role}', current_database()); end $$`);
  const url = Object.assign(new URL(String(testPool().options.connectionString)), {
    username: role,
    password: 'x',
  });
  const warnings: string[] = [];
  const log = { ...silentLog, warn: (_: object, text: string) => void warnings.push(text) };
  const { ptk } = await begin({
    pool: { connectionString: url.href, max: 20 },
    options: { connections: 2 },
    connect: { log },
  });
  const isFull = () => warnings.length > 0;
  let handled = 0;
  await ptk.subscribe(
    'orders',
    async () => {
      await vi.waitUntil(isFull, { timeout: 60_000 });
      handled += 1;
    },
    { transaction: true },
  );
  await ptk.publish(
    'orders',
    Array.from({ length: 40 }, (_, n) => ({ key: `k${n}`, text: '' })),
  );
  await expect.poll(() => handled).toBe(40);
  expect(warnings).toEqual([expect.stringContaining('Postgres has no free connection')]);
});

describe("the server ends the toolkit's statements before the client gives up", () => {
  const timeoutsOf = async (pool: pg.Pool) => {
    const { schema } = await emptyStore();
    await testPool().query(`create table ${schema}.seen (timeout text);
      create function ${schema}.note() returns trigger language plpgsql as
        $$ begin insert into ${schema}.seen values (current_setting('statement_timeout')); return null; end $$;
      create trigger note after insert on ${schema}.consumers execute function ${schema}.note()`);
    const store = unmigratedStore({ schema }, pool);
    await store.consumers.put('c', { v: 1, rev: 1, runId: '' } as never, 'absent', 'forever');
    const inTransaction = await store.transaction(
      async (client) => (await client.query('show statement_timeout')).rows[0].statement_timeout,
    );
    return [(await testPool().query(`table ${schema}.seen`)).rows[0].timeout, inTransaction];
  };

  test('by default', async () => {
    expect(await timeoutsOf(newPool())).toEqual(['14s', '14s']);
  });

  test('or sooner, if the pool has a shorter timeout', async () => {
    expect(await timeoutsOf(newPool({ statement_timeout: 9_000 }))).toEqual(['9s', '9s']);
  });
});
