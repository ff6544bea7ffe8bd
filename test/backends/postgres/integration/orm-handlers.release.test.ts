import { inspect } from 'node:util';
import { Transaction as FirestoreTransaction } from '@google-cloud/firestore';
import { TransactionRollbackError } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import { pgSchema, text, withReplicas } from 'drizzle-orm/pg-core';
import { drizzle as drizzleOnPostgresJs } from 'drizzle-orm/postgres-js';
import createKnex, { type Knex } from 'knex';
import type { PoolClient } from 'pg';
import { Sequelize, Transaction } from 'sequelize';
import { type EntityManager, Repository } from 'typeorm';
import { afterAll, describe, expect, expectTypeOf, inject, onTestFinished, test, vi } from 'vitest';
import type { ConnectOptions } from '../../../../src/connect/api.ts';
import {
  fromKnex,
  fromKysely,
  fromPrisma,
  fromSequelize,
  fromTypeOrm,
  postgres,
  toDrizzle,
  toKnex,
  toKysely,
  toPrisma,
  toSequelize,
  toTypeOrm,
} from '../../../../src/entry/postgres.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { dropSchemas, testPool } from '../../../support/databases/postgres-schemas.ts';
import { newSchema } from '../../../support/databases/postgres-stores.ts';
import { hangMs } from '../../../support/time/until.ts';
import { clientConnections, handledOrders } from '../../support/postgres-clients.ts';
import { type Models, openOrms } from '../support/orm-models.ts';

const connected = clientConnections();
const schema = newSchema();
const { orms, publicDrizzle, instances, prismaWith, close } = await openOrms(schema);
const { prisma, db, kysely, dataSource, knex, sequelize } = instances;
afterAll(() => close().then(dropSchemas));

async function start(options: ConnectOptions<PoolClient> = {}) {
  await testPool().query(`truncate ${schema}.invoices, ${schema}.orders`);
  return connected(postgres(testPool(), { schema: newSchema() }), options);
}

const committed = async () =>
  (await testPool().query(`select order_id from ${schema}.invoices`)).rows
    .map((row) => row.order_id)
    .sort();

/** The open transactions that have written invoices, with the event that each waits for. */
const openWriters = async () =>
  (
    await testPool().query(
      `select wait_event from pg_locks join pg_stat_activity using (pid)
       where datname = current_database() and relation = '${schema}.invoices'::regclass
         and mode = 'RowExclusiveLock'`,
    )
  ).rows;

/** The error of a call as text, with its causes, because ORMs wrap errors. */
const errorOf = (call: () => unknown) =>
  Promise.resolve()
    .then(call)
    .then(
      () => 'no error',
      (error) => inspect(error),
    );

const decline = () => Promise.reject(new Error('declined'));
const retried = { transaction: true, retry: { minMs: 1, maxMs: 1 } } as const;
const job = { key: 'a', text: 'x' };

const ways = { ...orms, 'drizzle({ client })': { on: publicDrizzle } };

describe.each(Object.entries(ways))('in a handler, the models of %s', (name, { on }) => {
  test('commit once after failed attempts, and a deadlock is not an attempt', async () => {
    const ptk = await start();
    const attempts: unknown[] = [];
    await ptk.subscribe(
      'jobs',
      async (_, { transaction, attempt }) => {
        const run = attempts.push(attempt);
        const models = on(transaction);
        await models.insert(`run ${run}`);
        if (run === 1) await models.raw('do $$ begin raise deadlock_detected; end $$');
        if (run === 2) await decline();
        if (run === 3) await errorOf(() => models.raw('select 1 / 0'));
      },
      retried,
    );
    await ptk.publish('jobs', job);
    await expect.poll(committed).toEqual(['run 4']);
    expect(attempts).toEqual([1, 1, 2, 3]);
  });

  test('roll a nested transaction back with its messages, in a batch handler', async () => {
    const ptk = await start();
    const handled = await handledOrders(ptk);
    await ptk.subscribe(
      'jobs',
      async ([message], { transaction, send }) => {
        const write = async (models: Models, key: string) => {
          await models.insert(key);
          await send({ topic: 'orders', key, text: 'x' }, message as never);
        };
        const outer = on(transaction);
        await errorOf(() =>
          outer.nested(async (inner) => {
            await write(inner, 'discarded');
            // Kysely has no nested transactions.
            if (name !== 'Kysely') await inner.nested((deep) => write(deep, 'deep'));
            await inner.raw('select 1 / 0');
          }),
        );
        await outer.nested(
          async (inner) => {
            await write(inner, 'a');
            if (name !== 'Kysely')
              await errorOf(() => inner.nested((deep) => write(deep, 'deep').then(decline)));
          },
          name in orms || undefined,
        );
        await write(outer, 'b');
      },
      { ...retried, isolation: 'serializable', batch: { size: 1 } },
    );
    await ptk.publish('jobs', job);
    await expect.poll(committed).toEqual(['a', 'b']);
    expect((await handled.keys()).sort()).toEqual(['a', 'b']);
  });

  test('roll back at a timeout, and reject later statements', async () => {
    const ptk = await start();
    // The handler's timeout is longer than the test. The test finds the timer by this unusual
    // duration, and fires it directly.
    const timeoutMs = 543_210;
    const timers = vi.spyOn(globalThis, 'setTimeout');
    onTestFinished(() => timers.mockRestore());
    const first = Promise.withResolvers<Models>();
    const retry = Promise.withResolvers<void>();
    await ptk.subscribe(
      'jobs',
      async (_, { transaction, attempt }) => {
        if (attempt !== 1) return retry.resolve();
        first.resolve(on(transaction));
        await on(transaction).insert('timed out');
        await on(transaction).raw('select pg_sleep(600)');
      },
      { ...retried, timeoutMs },
    );
    await ptk.publish('jobs', job);
    const late = await first.promise;
    await expect.poll(openWriters).toEqual([{ wait_event: 'PgSleep' }]);
    const limits = timers.mock.calls.filter(([, delayMs]) => delayMs === timeoutMs);
    expect(limits).toHaveLength(1);
    for (const [expire] of limits) expire();
    await retry.promise;
    await expect.poll(openWriters).toEqual([]);
    expect(await errorOf(() => late.insert('late'))).toContain('the transaction has ended');
    expect(await errorOf(() => late.nested(decline))).toContain('the transaction has ended');
    expect(await committed()).toEqual([]);
  });
});

describe.each(Object.entries(orms))('the models of %s', (name, { on, orm, adapt }) => {
  test('stay in their own transaction among concurrent transactions, and cannot end it', async () => {
    const ptk = await start();
    const late = await ptk.transaction(async (first) => {
      const second = ptk.transaction(async (transaction) => {
        const [a, b] = [on(first), on(transaction)];
        await Promise.all([a.insert('a'), b.insert('b')]);
        expect(await errorOf(b.end)).toMatch(/the toolkit.* ends this transaction/);
        expect(await Promise.all([a.read(), b.read()])).toMatchObject([
          [{ orderId: 'a' }],
          [{ orderId: 'b' }],
        ]);
        await decline();
      });
      await expect(second).rejects.toThrow('declined');
      return on(first);
    });
    expect(await errorOf(() => late.insert('late'))).toContain('the transaction has ended');
    expect(await committed()).toEqual(['a']);
  });

  test('commit nothing of a nested transaction that overlaps, stays open or has rolled back', async () => {
    const ptk = await start();
    const unended = ptk.transaction(
      (transaction) =>
        new Promise((resolve) => {
          void on(transaction).nested(
            (inner) => new Promise(() => void inner.insert('open').then(resolve)),
          );
        }),
    );
    await expect(unended).rejects.toThrow('a nested transaction has not ended');

    await ptk.transaction(async (transaction) => {
      const rolledBack = Promise.withResolvers<void>();
      let late: Promise<string> | undefined;
      await errorOf(() =>
        on(transaction).nested((inner) => {
          late = errorOf(() => rolledBack.promise.then(() => inner.insert('late')));
          return decline();
        }),
      );
      rolledBack.resolve();
      expect(await late).toMatch(/rolled back|rollback has been called/);
    });

    const overlap = await errorOf(() =>
      ptk.transaction((transaction) =>
        Promise.allSettled([
          on(transaction).nested(async (inner) => inner.insert('a')),
          on(transaction).nested(decline),
        ]),
      ),
    );
    expect([overlap, await committed()]).toEqual(
      name === 'Knex'
        ? ['no error', ['a']]
        : [expect.stringContaining('a nested transaction has not ended'), []],
    );
  });

  test('name the fix for a wrong argument or a stronger isolation level', async () => {
    const ptk = await start();
    await ptk.transaction(async (transaction) => {
      expect(() => adapt(undefined, orm)).toThrow('pass transaction: true');
      expect(() => adapt(Object.create(FirestoreTransaction.prototype), orm)).toThrow(
        'postgres(pool)',
      );
      expect(() => adapt(orm, transaction)).toThrow('swapped');
      expect(() => adapt(testPool(), orm)).toThrow('not a pool');
      for (const other of Object.values(orms).filter((other) => other.orm !== orm))
        expect(() => adapt(transaction, other.orm)).toThrow('the second argument');
      await expect(on(transaction).nested(decline, true)).rejects.toThrow(
        "pass isolation: 'serializable'",
      );
    });
  });
});

test('the results have the types of their ORMs, and publish accepts them through its adapters', async () => {
  const ptk = await start();
  const handled = await handledOrders(ptk);
  await ptk.transaction(async (client) => {
    expectTypeOf(toDrizzle(client, db)).toEqualTypeOf<typeof db>();
    expectTypeOf(toKysely(client, kysely)).toEqualTypeOf<typeof kysely>();
    expectTypeOf(toTypeOrm(client, dataSource)).toEqualTypeOf<EntityManager>();
    expectTypeOf(toKnex(client, knex)).toEqualTypeOf<Knex.Transaction>();
    expectTypeOf(toSequelize(client, sequelize)).toEqualTypeOf<Transaction>();
    const adapted = [
      fromPrisma(toPrisma(client, prisma)),
      fromKysely(toKysely(client, kysely)),
      fromTypeOrm(toTypeOrm(client, dataSource)),
      fromKnex(toKnex(client, knex)),
      fromSequelize(toSequelize(client, sequelize)),
    ];
    for (const [index, transaction] of adapted.entries())
      await ptk.publish('orders', { key: `${index}`, stream: 's', text: 'x' }, { transaction });
  });
  expect(await handled.keys()).toEqual(['0', '1', '2', '3', '4']);
});

test('a stronger isolation level in the configuration of an ORM is rejected', async () => {
  const ptk = await start();
  const isolationLevel = Transaction.ISOLATION_LEVELS.SERIALIZABLE;
  const strict = {
    prisma: prismaWith({ transactionOptions: { isolationLevel: 'Serializable' } }),
    sequelize: new Sequelize(inject('postgresUrl'), { isolationLevel, logging: false }),
    dataSource: Object.create(dataSource, {
      options: { value: { ...dataSource.options, isolationLevel } },
    }) as typeof dataSource,
  };
  await ptk.transaction(async (client) => {
    for (const call of [
      () => toPrisma(client, strict.prisma).invoice.count(),
      () =>
        strict.sequelize.query('select 1', { transaction: toSequelize(client, strict.sequelize) }),
      () => toTypeOrm(client, strict.dataSource).query('select 1'),
    ])
      expect(await errorOf(call)).toContain("pass isolation: 'serializable'");
  });
});

test('a runner of TypeORM and a client of Knex that bypass their adapter get no connection', async () => {
  const ptk = await start();
  await ptk.transaction(async (transaction) => {
    const [manager, trx] = [toTypeOrm(transaction, dataSource), toKnex(transaction, knex)];
    Reflect.deleteProperty(Object(manager.queryRunner), 'connect');
    Reflect.deleteProperty(trx.client, 'acquireConnection');
    await expect(manager.query('select 1')).rejects.toThrow('does not support this version');
    await expect(trx.raw('select 1')).rejects.toThrow('Unable to acquire a connection');
  });
});

test('a rejected rollback fails the attempt, even if its error is caught', async () => {
  const ptk = await start();
  const rollbacks: ((client: PoolClient) => unknown)[] = [
    (client) => void toKnex(client, knex).rollback(),
    (client) => toSequelize(client, sequelize).rollback(),
    (client) => toTypeOrm(client, dataSource).queryRunner?.rollbackTransaction(),
  ];
  for (const rollback of rollbacks)
    await expect(ptk.transaction((client) => errorOf(() => rollback(client)))).rejects.toThrow(
      'throw to roll back',
    );
});

test('a repository with its own manager, a second search path and a stray where misplace no write', async () => {
  const ptk = await start();
  class Invoices extends Repository<object> {
    constructor() {
      super('invoices', dataSource.createEntityManager());
    }
  }
  await ptk.transaction(async (client) => {
    expect(() => toTypeOrm(client, dataSource).withRepository(new Invoices())).toThrow(
      'its own manager',
    );
    toKnex(client, knex);
    expect(() => toKnex(client, createKnex({ client: 'pg' }))).toThrow('searchPath');
    const options = { where: {}, transaction: toSequelize(client, sequelize) };
    await expect(
      sequelize.transaction(options, (transaction) =>
        sequelize.model('invoice').create({}, { transaction }).then(decline),
      ),
    ).rejects.toThrow('declined');
  });
  expect(await committed()).toEqual([]);
});

describe('Prisma', () => {
  test('cancels a delayed message only if its own transaction commits', async () => {
    const ptk = await start();
    await ptk.publish('orders', { ...job, id: 'a', delayMs: 3_600_000 });
    const cancel = (end?: () => unknown) =>
      prisma.$transaction(
        (tx: typeof prisma) => ptk.delays.cancel('a', { transaction: fromPrisma(tx) }).then(end),
        { maxWait: hangMs, timeout: hangMs },
      );
    await expect(cancel(decline)).rejects.toThrow('declined');
    expect(await ptk.delays.get('a')).toMatchObject({ state: 'pending' });
    expect(await cancel()).toBe('cancelled');
    expect(await ptk.delays.get('a')).toMatchObject({ state: 'cancelled' });
  });

  test('does not batch the queries of a transaction with other queries', async () => {
    const ptk = await start();
    await ptk.transaction((first) =>
      ptk.transaction(async (second) => {
        const [a, b] = [toPrisma(first, prisma), toPrisma(second, prisma)];
        await Promise.all([
          a.order.create({ data: { id: 'a' } }),
          b.order.create({ data: { id: 'b' } }),
        ]);
        const reads = [a, prisma, b].flatMap((tx) =>
          ['a', 'b'].map((id) => tx.order.findUnique({ where: { id } })),
        );
        expect(await Promise.all(reads)).toEqual([
          { id: 'a' },
          null,
          null,
          null,
          null,
          { id: 'b' },
        ]);
      }),
    );
  });

  test('runs an array atomically, and rejects queries of another client and a timeout', async () => {
    const ptk = await start();
    const create = (tx: typeof prisma, orderId: string) => tx.invoice.create({ data: { orderId } });
    await ptk.transaction(async (transaction) => {
      const tx = toPrisma(transaction, prisma);
      expect(await tx.$transaction([create(tx, 'a'), tx.invoice.count()])).toMatchObject([
        { orderId: 'a' },
        1,
      ]);
      const order = () => tx.order.create({ data: { id: 'twice' } });
      await expect(tx.$transaction([create(tx, 'b'), order(), order()])).rejects.toMatchObject({
        code: 'P2002',
      });
      for (const client of [tx, prisma])
        await expect(client.$transaction([create(tx, 'c'), create(prisma, 'd')])).rejects.toThrow(
          'mixes clients',
        );
      await expect(tx.$transaction(decline, { timeout: 1 })).rejects.toThrow('timeoutMs');
    });
    expect(await committed()).toEqual(['a']);
  });

  test('commits concurrent nested writes, but never half of a nested write', async () => {
    const ptk = await start();
    const place = (tx: typeof prisma, id: string, more = {}) =>
      tx.order.create({ data: { id, invoices: { create: [{}], ...more } } });
    const half = (tx: typeof prisma) => place(tx, 'half', { connect: { id: -1 } });
    await expect(
      ptk.transaction((client) => errorOf(() => half(toPrisma(client, prisma)))),
    ).rejects.toThrow('some of its rows');
    await ptk.transaction(async (transaction) => {
      const tx = toPrisma(transaction, prisma);
      await Promise.all([place(tx, 'a'), place(tx, 'b')]);
      await errorOf(() => tx.$transaction(half));
      await errorOf(() =>
        tx.order.update({ where: { id: 'missing' }, data: { invoices: { create: [{}] } } }),
      );
    });
    expect(await committed()).toEqual(['a', 'b']);
  });

  test('runs extensions in the transaction, also through $parent and a later $extends', async () => {
    const ptk = await start();
    const extended = prisma
      .$extends({
        query: {
          invoice: {
            create: ({ args, query }: typeof prisma) =>
              query({ data: { orderId: `${args.data.orderId}!` } }),
          },
        },
      })
      .$extends({
        model: {
          order: {
            bill(orderId: string) {
              return Object(this).$parent.invoice.create({ data: { orderId } });
            },
          },
        },
      });
    const declined = ptk.transaction(async (transaction) => {
      const tx = toPrisma(transaction, extended);
      await tx.order.bill('a');
      await tx.$extends({}).order.bill('b');
      await tx.$transaction((inner: typeof prisma) => inner.order.bill('c'));
      expect(await tx.invoice.findMany()).toMatchObject(
        ['a!', 'b!', 'c!'].map((orderId) => ({ orderId })),
      );
      await decline();
    });
    await expect(declined).rejects.toThrow('declined');
    expect(await committed()).toEqual([]);
  });
});

test('Drizzle ignores replicas, has rollback(), and rejects read-only mode and postgres.js', async () => {
  const ptk = await start();
  await ptk.transaction(async (transaction) => {
    await orms.Drizzle.on(transaction).insert('a');
    const tx = toDrizzle(transaction, withReplicas(db, [db]));
    expect(await tx.query.invoices.findMany()).toHaveLength(1);
    await expect(tx.transaction(async (inner) => inner.rollback())).rejects.toThrow(
      TransactionRollbackError,
    );
    await expect(tx.transaction(decline, { accessMode: 'read only' })).rejects.toThrow(
      'accessMode',
    );
    expect(() => toDrizzle(transaction, drizzleOnPostgresJs.mock())).toThrow('node-postgres');
  });
});

test('Drizzle caches no uncommitted row, and invalidates its cache after the commit', async () => {
  const ptk = await start();
  const cache = { strategy: () => 'all' as const, get: vi.fn(), put: vi.fn(), onMutate: vi.fn() };
  const orders = pgSchema(schema).table('orders', { id: text() });
  await ptk.transaction(async (transaction) => {
    const tx = toDrizzle(transaction, drizzle(testPool(), { cache }));
    await tx.insert(orders).values({ id: 'a' });
    expect(await tx.select().from(orders).$withCache()).toEqual([{ id: 'a' }]);
    for (const method of [cache.get, cache.put, cache.onMutate])
      expect(method).not.toHaveBeenCalled();
  });
  expect(cache.onMutate).toHaveBeenCalledOnce();
});

test('Kysely counts affected rows, streams, and has controlled transactions', async () => {
  const ptk = await start();
  await ptk.transaction(async (transaction) => {
    const trx = await toKysely(transaction, kysely).startTransaction().execute();
    const rows = [{ orderId: 'a' }, { orderId: 'b' }];
    await trx.insertInto('invoices').values(rows).execute();
    const saved = await trx.savepoint('Saved').execute();
    expect(await saved.deleteFrom('invoices').execute()).toEqual([{ numDeletedRows: 2n }]);
    await saved.rollbackToSavepoint('Saved').execute();
    const streamed: unknown[] = [];
    for await (const row of trx
      .selectFrom('invoices')
      .select('orderId')
      .where('orderId', '!=', '')
      .stream(1))
      streamed.push(row);
    expect(streamed).toEqual(rows);
    await trx.commit().execute();
  });
  expect(await committed()).toEqual(['a', 'b']);
});

test('the subscribers of TypeORM write in the transaction, and learn of its end once', async () => {
  const ptk = await start();
  const ends: unknown[] = [];
  dataSource.subscribers.push({
    afterTransactionStart: ({ manager }) => manager.save('invoices', { orderId: 'start' }),
    beforeTransactionCommit: ({ manager }) => manager.save('invoices', { orderId: 'end' }),
    afterTransactionCommit: async () => void ends.push(await committed()),
    afterTransactionRollback: () => void ends.push('rollback'),
  });
  onTestFinished(() => void dataSource.subscribers.pop());
  const write = async (transaction: PoolClient) => {
    for (const id of ['a', 'b']) await orms.TypeORM.on(transaction).insert(id);
  };
  await errorOf(() => ptk.transaction((transaction) => write(transaction).then(decline)));
  await ptk.transaction(write);
  expect(ends).toEqual(['rollback', ['a', 'b', 'end', 'start']]);
});

test('Knex keeps its parsers and listeners, has manual savepoints, and reports the commit', async () => {
  const ptk = await start();
  const onQuery = vi.fn();
  knex.on('query', onQuery);
  const listeners = () => [knex, knex.client].map((emitter) => emitter.listenerCount('query'));
  const before = listeners();
  const { seen } = await ptk.transaction(async (transaction) => {
    const trx = toKnex(transaction, knex);
    const seen = trx.executionPromise.then(committed);
    expect((await trx.raw('select 1 as one')).rows).toEqual([{ one: '1' }]);
    expect(onQuery).toHaveBeenCalledOnce();
    for (const end of ['commit', 'rollback'] as const) {
      const inner = await trx.transaction();
      await inner.batchInsert('invoices', [{ orderId: end }]);
      await inner[end]();
    }
    return { seen };
  });
  expect([await seen, listeners()]).toEqual([['commit'], before]);
});

describe('Sequelize', () => {
  test('keeps its parsers and time zone before its first connection, and has findOrCreate', async () => {
    const ptk = await start();
    const fresh = new Sequelize(inject('postgresUrl'), { logging: false, timezone: '+02:00' });
    onTestFinished(() => fresh.close());
    const query = "select int4range(1, 3), date '2026-01-01', to_timestamp(0)::text";
    await ptk.transaction(async (client) => {
      const inside = await fresh.query(query, {
        plain: true,
        transaction: toSequelize(client, fresh),
      });
      expect(inside).toEqual(await fresh.query(query, { plain: true }));
      const transaction = toSequelize(client, sequelize);
      for (const orderId of ['a', 'b', 'a'])
        await sequelize.model('invoice').findOrCreate({ where: { orderId }, transaction });
      expect(await committed()).toEqual([]);
    });
    expect(await committed()).toEqual(['a', 'b']);
  });

  test('runs afterCommit only for committed writes of a shared transaction, and logs its error', async () => {
    const error = vi.fn();
    const ptk = await start({ log: { ...silentLog, error } });
    const calls: unknown[] = [];
    await ptk.subscribe(
      'jobs',
      async ({ key = '' }, { transaction: client, attempt }) => {
        const transaction = toSequelize(client, sequelize);
        await orms.Sequelize.on(client).insert(key);
        transaction.afterCommit(decline);
        transaction.afterCommit(
          async () => void calls.push([key, (await committed()).includes(key)]),
        );
        await errorOf(() =>
          sequelize.transaction({ transaction }, (inner) => {
            inner.afterCommit(() => void calls.push('rolled back'));
            return decline();
          }),
        );
        if (key === 'b' && attempt === 1) await decline();
      },
      { ...retried, fifo: { commitEvery: 10 } },
    );
    await ptk.publish(
      'jobs',
      ['a', 'b', 'c'].map((key) => ({ key, stream: 's', text: 'x' })),
    );
    await expect.poll(() => calls).toEqual(['a', 'b', 'c'].map((key) => [key, true]));
    expect(error).toHaveBeenCalledWith(
      expect.objectContaining({ reason: 'declined' }),
      expect.stringContaining('hook'),
    );
  });
});
