import { inspect } from 'node:util';
import { PGlite } from '@electric-sql/pglite';
import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import { pgSchema, text } from 'drizzle-orm/pg-core';
import { drizzle as drizzleOnPGlite } from 'drizzle-orm/pglite';
import { CamelCasePlugin, Kysely, PostgresDialect } from 'kysely';
import type { PoolClient } from 'pg';
import { afterAll, describe, expect, test } from 'vitest';
import {
  type AdaptedTransaction,
  type Database,
  fromDrizzle,
  fromKysely,
  fromPrisma,
  postgres,
  type Queryable,
  toDrizzle,
  toKysely,
  toPrisma,
} from '../../../../src/entry/postgres.ts';
import { dropSchemas, testPool } from '../../../support/databases/postgres-schemas.ts';
import { newSchema } from '../../../support/databases/postgres-stores.ts';
import { generatePrismaClient } from '../../../support/databases/prisma-client.ts';
import { hangMs } from '../../../support/time/until.ts';
import {
  binaryMessageNamed,
  clientConnections,
  handledOrders,
} from '../../support/postgres-clients.ts';

const connected = clientConnections();
const [prisma, pglite] = await Promise.all([generatePrismaClient(), PGlite.create()]);
afterAll(async () => {
  prisma.remove();
  await Promise.all([pglite.close(), dropSchemas()]);
});

/** An open transaction of an ORM. */
type Open = {
  readonly own: object;
  adapted(): AdaptedTransaction;
  insert(id: string): PromiseLike<unknown>;
};

type Orm = {
  readonly adapter: string;
  readonly client: Queryable;
  database(schema: string): Database<Queryable>;
  on(schema: string): {
    outside(): AdaptedTransaction;
    transaction<T>(work: (open: Open) => Promise<T>): Promise<T>;
  };
};

const onServer = {
  client: testPool(),
  database: (schema: string) => postgres(testPool(), { schema }),
};
const ordersIn = (schema: string) => pgSchema(schema).table('orders', { id: text() });
const kyselyOn = (pool: ConstructorParameters<typeof PostgresDialect>[0]['pool']) =>
  new Kysely<{ orders: { id: string } }>({
    dialect: new PostgresDialect({ pool }),
    plugins: [new CamelCasePlugin()],
  });

const withDrizzle =
  (db: Pick<ReturnType<typeof drizzle>, 'transaction' | 'execute'>): Orm['on'] =>
  (schema) => ({
    outside: () => fromDrizzle(db, sql),
    transaction: (work) =>
      db.transaction((tx) =>
        work({
          own: tx,
          adapted: () => fromDrizzle(tx, sql),
          insert: (id) => tx.insert(ordersIn(schema)).values({ id }),
        }),
      ),
  });

const orms: Record<string, Orm> = {
  Drizzle: {
    ...onServer,
    adapter: 'fromDrizzle(tx, sql)',
    on: withDrizzle(drizzle({ client: testPool() })),
  },
  'Drizzle on PGlite': {
    adapter: 'fromDrizzle(tx, sql)',
    client: pglite,
    database: (schema) => postgres(pglite, { schema }),
    on: withDrizzle(drizzleOnPGlite({ client: pglite }) as never),
  },
  Kysely: {
    ...onServer,
    adapter: 'fromKysely(trx)',
    on(schema) {
      const db = kyselyOn(testPool()).withSchema(schema);
      return {
        outside: () => fromKysely(db),
        transaction: (work) =>
          db.transaction().execute((trx) =>
            work({
              own: trx,
              adapted: () => fromKysely(trx),
              insert: (id) => trx.insertInto('orders').values({ id }).execute(),
            }),
          ),
      };
    },
  },
  Prisma: {
    ...onServer,
    adapter: 'fromPrisma(tx)',
    on(schema) {
      const db = prisma.on(testPool(), schema);
      const limits = { maxWait: hangMs, timeout: hangMs };
      return {
        outside: () => fromPrisma(db),
        transaction: (work) =>
          db.$transaction(
            (tx) =>
              work({
                own: tx,
                adapted: () => fromPrisma(tx),
                insert: (id) => tx.order.create({ data: { id } }),
              }),
            limits,
          ),
      };
    },
  },
};

/** Connects the toolkit, and creates a table `orders` in its schema. */
async function shop<Transaction>(
  client: Queryable,
  database: (schema: string) => Database<Transaction>,
) {
  const schema = newSchema();
  const ptk = await connected(database(schema));
  await client.query(`create table ${schema}.orders (id text primary key)`, []);
  const orders = async () =>
    (await client.query(`select id from ${schema}.orders order by id`, [])).rows.map(
      (row) => Object(row).id,
    );
  return { ptk, schema, orders };
}

describe.each(Object.entries(orms))('publish in a transaction of %s', (_, orm) => {
  const start = async () => {
    const { ptk, schema, orders } = await shop(orm.client, orm.database);
    return { ptk, schema, orders, handled: await handledOrders(ptk), ...orm.on(schema) };
  };

  test('commits with the rows, or rolls back with them and uses up no sequence number', async () => {
    const { ptk, orders, handled, transaction } = await start();
    const place = (id: string, end = () => {}) =>
      transaction(async ({ adapted, insert }) => {
        expect(adapted()).toBe(adapted());
        const first = await ptk.publish(
          'orders',
          { key: `${id}1`, stream: 's', text: 'x' },
          { transaction: adapted() },
        );
        await insert(id);
        const second = await ptk.publish(
          'orders',
          { key: `${id}2`, stream: 's', text: 'x' },
          { transaction: adapted() },
        );
        await ptk.publish('orders', { key: `${id}3`, text: 'x' }, { transaction: adapted() });
        await ptk.publish(
          'orders',
          { key: `${id}4`, id, delayMs: 3_600_000, text: 'x' },
          { transaction: adapted() },
        );
        end();
        return [first.sequence, second.sequence];
      });
    expect(await place('a')).toEqual([1, 2]);
    await expect(place('b', () => expect.unreachable('declined'))).rejects.toThrow('declined');
    expect(await place('c')).toEqual([3, 4]);

    const keys = await handled.keys();
    expect(keys.filter((key) => !key?.endsWith('3'))).toEqual(['a1', 'a2', 'c1', 'c2']);
    expect(keys.filter((key) => key?.endsWith('3')).sort()).toEqual(['a3', 'c3']);
    expect(await orders()).toEqual(['a', 'c']);
    expect([(await ptk.delays.get('a'))?.state, await ptk.delays.get('b')]).toEqual([
      'pending',
      undefined,
    ]);

    await ptk.delays.reschedule('a', { delayMs: 0 });
    await expect.poll(handled.keys).toContain('a4');
  });

  test('keeps NUL bytes, quotes and text that looks like a parameter or a date', async () => {
    const { ptk, handled, transaction } = await start();
    const names = ['a\0b', `'"\\ $1 $2 ? {x,NULL} 𝒳`, '2026-01-01T00:00:00.000Z'];
    const messages = names.map(binaryMessageNamed);
    await transaction(({ adapted }) => ptk.publish('orders', messages, { transaction: adapted() }));
    expect(new Set(await handled.messages())).toEqual(new Set(messages));
  });

  test('without the adapter, or outside a transaction, it names the fix and publishes nothing', async () => {
    const { ptk, handled, transaction, outside } = await start();
    const refusal = (text: string) => ({
      code: 'INVALID_SETTINGS',
      message: expect.stringContaining(text),
    });
    const unadapted = transaction(({ own }) =>
      ptk.publish('orders', { key: 'a', text: 'x' }, { transaction: own as never }),
    );
    await expect(unadapted).rejects.toMatchObject(refusal(orm.adapter));
    for (const more of [{}, { stream: 's' }, { delayMs: 1 }])
      await expect(
        ptk.publish('orders', { key: 'b', ...more, text: 'x' }, { transaction: outside() }),
      ).rejects.toMatchObject(refusal('the transaction of your ORM'));
    expect(await handled.keys()).toEqual([]);
  });

  test('the error of a failed statement has its SQLSTATE, and its message no payload', async () => {
    const { ptk, schema, transaction } = await start();
    await orm.client.query(
      `create function ${schema}.conflict() returns trigger language plpgsql as $$ begin raise serialization_failure; end $$`,
      [],
    );
    await orm.client.query(
      `create trigger conflict before insert on ${schema}.outbox execute function ${schema}.conflict()`,
      [],
    );
    const failing = transaction(({ adapted }) =>
      ptk.publish(
        'orders',
        { key: 'a', text: 'x', attributes: { card: 'secret' } },
        { transaction: adapted() },
      ),
    );
    const error = await failing.catch((thrown) => thrown);
    expect(inspect(error, { depth: 5 })).toContain('40001');
    expect(error.message).not.toContain('secret');
  });
});

test('a savepoint of Drizzle that rolls back takes its messages and their sequence numbers with it', async () => {
  const { ptk } = await shop(onServer.client, onServer.database);
  const handled = await handledOrders(ptk);
  const publish = (key: string, tx: Parameters<typeof fromDrizzle>[0]) =>
    ptk.publish('orders', { key, stream: 's', text: 'x' }, { transaction: fromDrizzle(tx, sql) });
  const last = await drizzle({ client: testPool() }).transaction(async (tx) => {
    await publish('a', tx);
    await tx.transaction((inner) => publish('b', inner));
    await tx
      .transaction((inner) => publish('c', inner).then(() => inner.rollback()))
      .catch(() => {});
    return publish('d', tx);
  });
  expect([last.sequence, await handled.keys()]).toEqual([3, ['a', 'b', 'd']]);
});

test('an adapter refuses what is not of its ORM', () => {
  const db = drizzle({ client: testPool() });
  expect(() => fromDrizzle(db, undefined as never)).toThrow("import { sql } from 'drizzle-orm'");
  expect(() => fromDrizzle(testPool() as never, sql)).toThrow('the tx of db.transaction');
  expect(() => fromKysely(db as never)).toThrow('the trx of db.transaction().execute');
  expect(() => fromPrisma(db as never)).toThrow('the tx of prisma.$transaction');
});

describe('a handler with transaction: true', () => {
  /**
   * Checks that a message inserts exactly one row, although its first attempt fails after the
   * insert.
   */
  async function insertsOnce<Transaction>(
    { ptk, schema, orders }: Awaited<ReturnType<typeof shop<Transaction>>>,
    insert: (transaction: Transaction, schema: string, id: string) => PromiseLike<unknown>,
  ) {
    let runs = 0;
    await ptk.subscribe(
      'ledger',
      async (_, { transaction }) => {
        await insert(transaction, schema, `run ${++runs}`);
        if (runs === 1) throw new Error('declined');
      },
      { topic: 'orders', transaction: true, retry: { minMs: 1, maxMs: 1 } },
    );
    await ptk.publish('orders', { key: 'a', text: 'x' });
    await expect.poll(orders).not.toEqual([]);
    await ptk.publish('orders', { key: 'a', text: 'x' });
    await ptk.settled();
    expect(await orders()).toEqual(['run 2']);
  }

  test.each<[string, (client: PoolClient, schema: string, id: string) => PromiseLike<unknown>]>([
    [
      'Drizzle',
      (client, schema, id) => drizzle({ client }).insert(ordersIn(schema)).values({ id }),
    ],
    [
      'Kysely',
      (client, schema, id) =>
        kyselyOn({ connect: async () => client, end: async () => {}, options: {} })
          .withSchema(schema)
          .insertInto('orders')
          .values({ id })
          .execute(),
    ],
  ])('writes with %s on its client', async (_, insert) =>
    insertsOnce(await shop(onServer.client, onServer.database), insert),
  );

  test('writes with Drizzle on the transaction of PGlite', async () =>
    insertsOnce(await shop(pglite, (schema) => postgres(pglite, { schema })), (tx, schema, id) =>
      drizzleOnPGlite({ client: tx as unknown as PGlite })
        .insert(ordersIn(schema))
        .values({ id }),
    ));

  test('writes with toPrisma', async () =>
    insertsOnce(await shop(onServer.client, onServer.database), (client, schema, id) =>
      toPrisma(client, Object(prisma.on(testPool(), schema))).order.create({ data: { id } }),
    ));

  test('on PGlite, writes with toDrizzle and toKysely, and rejects toPrisma', async () =>
    insertsOnce(
      await shop(pglite, (schema) => postgres(pglite, { schema })),
      async (tx, schema, id) => {
        expect(() => toPrisma(tx, Object(prisma.on(testPool(), schema)))).toThrow('PGlite');
        await toDrizzle(tx, drizzleOnPGlite({ client: pglite })).transaction((inner) =>
          inner.insert(ordersIn(schema)).values({ id: 'draft' }),
        );
        const trx = toKysely(tx, kyselyOn(testPool()).withSchema(schema));
        expect(await trx.updateTable('orders').set({ id }).execute()).toEqual([
          { numUpdatedRows: 1n },
        ]);
      },
    ));

  test('a transaction of the ORM on that client is a savepoint', async () =>
    insertsOnce(await shop(onServer.client, onServer.database), async (client, schema, id) => {
      const db = drizzle({ client });
      await db.transaction((tx) => tx.insert(ordersIn(schema)).values({ id }));
      const declined = db.transaction(async (tx) => {
        await tx.insert(ordersIn(schema)).values({ id: 'rolled back' });
        throw new Error('declined');
      });
      await expect(declined).rejects.toThrow('declined');
    }));
});
