/**
 * Tests savepoints on a `pg` client that the toolkit passes to user code, while a publish on that
 * client is still running.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import { Kysely, sql as kyselySql, PostgresDialect } from 'kysely';
import pg from 'pg';
import { afterAll, describe, expect, test } from 'vitest';
import {
  fromDrizzle,
  fromKysely,
  postgres,
  type Queryable,
} from '../../../../src/entry/postgres.ts';
import { dropSchemas, testPool } from '../../../support/databases/postgres-schemas.ts';
import { clientConnections, handledOrders } from '../../support/postgres-clients.ts';
import { reusedSchemas } from '../../support/postgres-reused-schemas.ts';
import {
  expectOnlyKept,
  type Level,
  reserveAll,
  withSavepoints,
  withStatements,
} from '../../support/postgres-savepoints.ts';

const connected = clientConnections();
afterAll(dropSchemas);

const nextSchema = reusedSchemas();
const onServer = async () => connected(postgres(testPool(), { schema: await nextSchema() }));

const inDrizzle = (db: Pick<ReturnType<typeof drizzle>, 'transaction' | 'execute'>): Level => ({
  transaction: fromDrizzle(db, sql),
  run: (text) => db.execute(text),
  nested: (work) => db.transaction((tx) => work(inDrizzle(tx))),
});
const inKysely = (db: Kysely<object>): Level => ({
  transaction: fromKysely(db),
  run: (text) => kyselySql.raw(text).execute(db),
  nested: (work) => db.transaction().execute((trx) => work(inKysely(trx))),
});
const kyselyOn = (client: pg.PoolClient) =>
  new Kysely<object>({
    dialect: new PostgresDialect({
      pool: { connect: async () => client, end: async () => {}, options: {} },
    }),
  });

describe('a rollback takes the messages of its savepoint, and no earlier ones', () => {
  type Use = (client: pg.PoolClient, work: (level: Level) => Promise<void>) => Promise<void>;
  test.each<[string, Use]>([
    ['SAVEPOINT', (client, work) => work(withSavepoints(client))],
    [
      'a nested BEGIN',
      (client, work) =>
        work(withStatements(client, (text) => client.query(text), 'BEGIN', 'ROLLBACK')),
    ],
    [
      'a wrapper',
      (client, work) =>
        work(withSavepoints({ query: (text, values) => client.query(text, values) })),
    ],
    ['a Drizzle transaction', (client, work) => work(inDrizzle(drizzle({ client })))],
    [
      'a Drizzle savepoint',
      (client, work) => drizzle({ client }).transaction((tx) => work(inDrizzle(tx))),
    ],
    [
      'a Kysely transaction',
      (client, work) => work({ ...inKysely(kyselyOn(client)), transaction: client }),
    ],
    [
      'a Kysely savepoint',
      (client, work) =>
        kyselyOn(client)
          .transaction()
          .execute((trx) => work(withSavepoints(fromKysely(trx), inKysely(trx).run))),
    ],
  ])('with %s in ptk.transaction', async (_, use) => {
    const ptk = await onServer();
    await expectOnlyKept(ptk, (publish) =>
      ptk.transaction((client) => use(client, (level) => reserveAll(level, publish))),
    );
  });

  test.each([
    ['a handler', {}],
    ['the handler of a stream', { stream: 'cart' }],
  ])('with send in %s', async (_, place) => {
    const ptk = await onServer();
    await ptk.subscribe(
      'carts',
      (_, { transaction, send }) =>
        reserveAll(withSavepoints(transaction), (message) => send({ topic: 'orders', ...message })),
      { transaction: true },
    );
    await expectOnlyKept(ptk, () => ptk.publish('carts', { key: 'a', text: 'x', ...place }));
  });

  test('in a batch', async () => {
    const ptk = await onServer();
    await expectOnlyKept(ptk, async (publish) => {
      await ptk.subscribe(
        'carts',
        (_, { transaction }) => reserveAll(withSavepoints(transaction), publish),
        { transaction: true, batch: { size: 1 } },
      );
      await ptk.publish('carts', { key: 'a', text: 'x' });
    });
  });
});

test('statements of every form and publishes keep their order, although nothing is awaited', async () => {
  const schema = await nextSchema();
  const ptk = await connected(postgres(testPool(), { schema }));
  const handled = await handledOrders(ptk);
  await testPool().query(`CREATE TABLE ${schema}.lines (n serial, name text)`);
  const insert = (name: string) => `INSERT INTO ${schema}.lines (name) VALUES ('${name}')`;
  const reported: string[] = [];
  await ptk.transaction((transaction) => {
    const publish = (key: string) =>
      void ptk.publish('orders', { key, stream: 's', text: 'x' }, { transaction });
    publish('before');
    void transaction.query(`${insert('before')}; /* item */ savepoint "an item"`);
    publish('inside');
    void transaction.query(insert('inside'));
    transaction.query('rollback work to savepoint "an item"', () => reported.push('callback'));
    transaction.query(new pg.Query(insert('submitted'))).on('end', () => reported.push('event'));
    publish('after');
    void transaction.query({ text: insert('after') });
  });
  const { rows } = await testPool().query(`SELECT name FROM ${schema}.lines ORDER BY n`);
  expect(rows.map(({ name }) => name)).toEqual(['before', 'submitted', 'after']);
  expect(reported).toEqual(['callback', 'event']);
  expect(await handled.keys()).toEqual(['before', 'after']);
});

test('a savepoint that overtakes a publish inside a library may be released, but its rollback fails the transaction', async () => {
  const ptk = await onServer();
  const handled = await handledOrders(ptk);
  const endWith = (key: string) =>
    ptk.transaction(async (client) => {
      await Promise.all([
        ptk.publish('orders', { key, text: 'x' }, { transaction: fromKysely(kyselyOn(client)) }),
        client.query('SAVEPOINT item'),
      ]);
      await client.query(`SAVEPOINT other; ROLLBACK TO other; ${key} "item"`);
    });
  await endWith('RELEASE');
  await expect(endWith('ROLLBACK TO')).rejects.toThrow('await publish before');
  expect(await handled.keys()).toEqual(['RELEASE']);
});

test('a wrapper may run each statement in its own savepoint', async () => {
  const ptk = await onServer();
  const handled = await handledOrders(ptk);
  await ptk.transaction(async (client) => {
    const transaction: Queryable = {
      async query(text, values) {
        await client.query('SAVEPOINT statement');
        return client.query(text, values).finally(() => client.query('RELEASE statement'));
      },
    };
    for (const key of ['a', 'b'])
      await ptk.publish('orders', { key, stream: 's', text: 'x' }, { transaction });
  });
  expect(await handled.keys()).toEqual(['a', 'b']);
});

test('a wrapper that serves two transactions at once writes each message into its own', async () => {
  const ptk = await onServer();
  const handled = await handledOrders(ptk);
  const clients = new AsyncLocalStorage<Promise<pg.PoolClient>>();
  const transaction: Queryable = {
    query: async (text, values) => Object(await clients.getStore()).query(text, values),
  };
  const publish = (client: pg.PoolClient, key: string) =>
    clients.run(Promise.resolve(client), () =>
      ptk.publish('orders', { key, text: 'x' }, { transaction }),
    );
  await ptk.transaction(async (first) => {
    const declined = ptk.transaction(async (second) => {
      await Promise.all([publish(first, 'kept'), publish(second, 'rolled back')]);
      throw new Error('declined');
    });
    await expect(declined).rejects.toThrow('declined');
  });
  expect(await handled.keys()).toEqual(['kept']);
});
