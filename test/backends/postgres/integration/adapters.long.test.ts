/**
 * Tests the adapters for Knex, TypeORM, Sequelize and postgres.js. Each library is configured to
 * log as much as it can, and to rename or transform results.
 */

import { inspect } from 'node:util';
import knex from 'knex';
import postgresJs from 'postgres';
import oldestPostgresJs from 'postgres-oldest';
import { Sequelize } from 'sequelize';
import { AdvancedConsoleLogger, DataSource } from 'typeorm';
import { afterAll, describe, expect, inject, test } from 'vitest';
import {
  type AdaptedTransaction,
  fromKnex,
  fromPostgresJs,
  fromSequelize,
  fromTypeOrm,
  postgres,
} from '../../../../src/entry/postgres.ts';
import { dropSchemas, testPool } from '../../../support/databases/postgres-schemas.ts';
import { newSchema } from '../../../support/databases/postgres-stores.ts';
import { searchSize } from '../../../support/runner/seed.ts';
import {
  binaryMessageNamed,
  clientConnections,
  handledOrders,
} from '../../support/postgres-clients.ts';

const url = inject('postgresUrl');
const connected = clientConnections();

const logged: string[] = [];
const log = (...values: unknown[]) => void logged.push(inspect(values, { depth: 4 }));

const camelCased = (value: unknown): unknown => {
  if (Array.isArray(value)) return value.map(camelCased);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, item]) => [
      postgresJs.toCamel(name),
      name === 'rows' ? camelCased(item) : item,
    ]),
  );
};
const db = knex({
  client: 'pg',
  connection: url,
  debug: true,
  log: { debug: log, warn: log, error: log },
  postProcessResponse: camelCased,
})
  .on('query', log)
  .on('query-error', log);

const dataSource = await new DataSource({
  type: 'postgres',
  url,
  logger: Object.assign(new AdvancedConsoleLogger('all'), {
    logQuery: (text: string, values: unknown) => log(text, values),
    logQueryError: (error: unknown, text: string, values: unknown) => log(error, text, values),
  }),
}).initialize();

const sequelize = new Sequelize(url, {
  logging: (text) => log(text),
  logQueryParameters: true,
  minifyAliases: true,
  query: { nest: true },
});

const transformOf = (from: (name: string) => string) => ({
  column: { from },
  value: { from: (value: unknown) => (typeof value === 'string' ? `<${value}>` : value) },
});
const sql = postgresJs(url, { debug: true, transform: transformOf(postgresJs.toCamel) });
const oldest = [postgresJs.toCamel, postgresJs.toPascal, postgresJs.toKebab].map((from) =>
  oldestPostgresJs(url, { debug: true, transform: transformOf(from) }),
);

afterAll(async () => {
  await Promise.all([db.destroy(), dataSource.destroy(), sequelize.close()]);
  await Promise.all([sql, ...oldest].map((one) => one.end()));
  await dropSchemas();
});

type Work<T> = (open: Open) => Promise<T>;
/** An open transaction of one of the SQL libraries under test. */
type Open = {
  readonly own: object;
  adapted(): AdaptedTransaction;
  run(text: string): PromiseLike<unknown>;
  savepoint(work: Work<unknown>): Promise<unknown>;
};
type Library = {
  readonly adapter: string;
  /** Objects of the library that users might pass by mistake in place of a transaction. */
  readonly others: readonly unknown[];
  adapt(given: never): AdaptedTransaction;
  transaction(work: Work<unknown>): Promise<unknown>;
  /**
   * The expected shape of a query error, with the SQLSTATE where this library's users look for it.
   */
  readonly failure: object;
  /** The error text of a `publish` that is called after the transaction has ended. */
  readonly ended: string;
};

const inKnex = (outer: knex.Knex, work: Work<unknown>): Promise<unknown> =>
  outer.transaction((trx) =>
    work({
      own: trx,
      adapted: () => fromKnex(trx),
      run: (text) => trx.raw(text),
      savepoint: (inner) => inKnex(trx, inner),
    }),
  );
const inTypeOrm = (outer: DataSource['manager'], work: Work<unknown>): Promise<unknown> =>
  outer.transaction((manager) =>
    work({
      own: manager,
      adapted: () => fromTypeOrm(manager),
      run: (text) => manager.query(text),
      savepoint: (inner) => inTypeOrm(manager, inner),
    }),
  );
const inSequelize = (options: object, work: Work<unknown>): Promise<unknown> =>
  sequelize.transaction(options, (transaction) =>
    work({
      own: transaction,
      adapted: () => fromSequelize(transaction),
      run: (text) => sequelize.query(text, { transaction }),
      savepoint: (inner) => inSequelize({ transaction }, inner),
    }),
  );
const openOf = (inner: postgresJs.TransactionSql | oldestPostgresJs.TransactionSql): Open => ({
  own: inner,
  adapted: () => fromPostgresJs(inner),
  run: (text) => (inner as postgresJs.TransactionSql).unsafe(text),
  savepoint: (work) => (inner as postgresJs.TransactionSql).savepoint((one) => work(openOf(one))),
});

const conflict = { code: '40001' };
const ended = 'the transaction has ended';
const typeOrm = {
  adapter: 'fromTypeOrm(manager)',
  adapt: fromTypeOrm,
  others: [dataSource, dataSource.manager],
  failure: { ...conflict, driverError: conflict },
  ended,
};
const ofPostgresJs = { adapter: 'fromPostgresJs(sql)', adapt: fromPostgresJs, failure: conflict };
const libraries: Record<string, Library> = {
  Knex: {
    adapter: 'fromKnex(trx)',
    adapt: fromKnex,
    others: [db],
    transaction: (work) => inKnex(db, work),
    failure: conflict,
    ended,
  },
  TypeORM: { ...typeOrm, transaction: (work) => inTypeOrm(dataSource.manager, work) },
  'a query runner of TypeORM': {
    ...typeOrm,
    async transaction(work) {
      const runner = dataSource.createQueryRunner();
      const adapted = () => fromTypeOrm(runner);
      try {
        return await inTypeOrm(runner.manager, (open) => work({ ...open, own: runner, adapted }));
      } finally {
        await runner.release();
      }
    },
  },
  Sequelize: {
    adapter: 'fromSequelize(transaction)',
    adapt: fromSequelize,
    others: [sequelize],
    transaction: (work) => inSequelize({}, work),
    failure: { ...conflict, parent: conflict, original: conflict },
    ended,
  },
  'postgres.js': {
    ...ofPostgresJs,
    others: [sql],
    transaction: (work) => sql.begin((inner) => work(openOf(inner))),
    ended,
  },
  'postgres.js 3': {
    ...ofPostgresJs,
    others: oldest,
    transaction: async (work) => oldest[0]?.begin((inner) => work(openOf(inner))),
    ended: 'the transaction is not open',
  },
};

async function shop() {
  const schema = newSchema();
  const ptk = await connected(postgres(testPool(), { schema }));
  const publish = (key: string, transaction: AdaptedTransaction, more: object = { stream: 's' }) =>
    ptk.publish('orders', { key, text: 'x', ...more }, { transaction });
  return { ptk, schema, publish, handled: await handledOrders(ptk) };
}

const refusal = (text: string) => ({
  code: 'INVALID_SETTINGS',
  message: expect.stringContaining(text),
});
const decline = () => expect.unreachable('declined');

const variants = Object.entries(libraries);
const onePerAdapter = variants.filter(
  ([, { adapt }], index) => variants.findIndex(([, other]) => other.adapt === adapt) === index,
);

describe.each(searchSize({ usual: onePerAdapter, search: variants }))(
  'the adapter of %s',
  (_, { transaction }) => {
    test('numbers concurrent calls in their order, and a savepoint takes its numbers back', async () => {
      const { publish, handled } = await shop();
      const last = await transaction(async ({ adapted, savepoint }) => {
        await Promise.all(['a', 'b', 'c'].map((key) => publish(key, adapted())));
        await savepoint((inner) => publish('d', inner.adapted()));
        const declined = savepoint((inner) => publish('e', inner.adapted()).then(decline));
        await expect(declined).rejects.toThrow('declined');
        return (await publish('f', adapted())).sequence;
      });
      expect([last, await handled.keys()]).toEqual([5, ['a', 'b', 'c', 'd', 'f']]);
    });

    test('keeps binary data, and text that looks like a placeholder, an array or JSON', async () => {
      const { ptk, handled } = await shop();
      const names = ['a\0b', `'"\\ $1 $$ ? \\? :name {x,NULL} 𝒳`, '{"a_b":1}', '\\x00', 'true'];
      const messages = names.map(binaryMessageNamed);
      await transaction(({ adapted }) =>
        ptk.publish('orders', messages, { transaction: adapted() }),
      );
      expect(new Set(await handled.messages())).toEqual(new Set(messages));
    });
  },
);

describe.each(variants)('publish in a transaction of %s', (_, library) => {
  const { transaction } = library;

  test('commits plain, ordered and delayed messages with the rows, or rolls them back', async () => {
    const { ptk, schema, publish, handled } = await shop();
    await testPool().query(`create table ${schema}.orders (id text)`);
    const place = (id: string, end = () => {}) =>
      transaction(async ({ adapted, run }) => {
        expect(adapted()).toBe(adapted());
        await run(`insert into ${schema}.orders values ('${id}')`);
        const { sequence } = await publish(`${id}1`, adapted());
        await publish(`${id}2`, adapted(), {});
        await publish(`${id}3`, adapted(), { id, delayMs: 3_600_000 });
        end();
        return sequence;
      });
    expect(await place('a')).toBe(1);
    await expect(place('b', decline)).rejects.toThrow('declined');
    expect(await place('c')).toBe(2);

    expect((await handled.keys()).sort()).toEqual(['a1', 'a2', 'c1', 'c2']);
    const { rows } = await testPool().query(`select id from ${schema}.orders order by id`);
    expect(rows).toEqual([{ id: 'a' }, { id: 'c' }]);
    expect(await ptk.delays.get('b')).toBeUndefined();
    await ptk.delays.reschedule('a', { delayMs: 0 });
    await expect.poll(handled.keys).toContain('a3');
  });

  test('returns columns and values as the server has sent them', () =>
    transaction(async ({ adapted }) => {
      const text = `select $1::text as is_own, null as written_ms, '? :name $2' as id`;
      expect((await adapted().query(text, ['𝒳'])).rows).toEqual([
        { is_own: '𝒳', written_ms: null, id: '? :name $2' },
      ]);
    }));

  test('a failed statement keeps its SQLSTATE, and no error or log holds the payload', async () => {
    const { schema, publish } = await shop();
    const failure = () =>
      transaction(({ adapted }) =>
        publish('a', adapted(), { attributes: { card: 'card-4242' } }),
      ).catch((error: unknown) => error);
    await testPool().query(`alter table ${schema}.outbox add check (false)`);
    const rejectedRow = await failure();
    await testPool().query(
      `create function ${schema}.conflict() returns trigger language plpgsql as $$ begin raise serialization_failure; end $$;
      create trigger conflict before insert on ${schema}.outbox execute function ${schema}.conflict()`,
    );
    const errors = [rejectedRow, await failure()];
    expect(errors).toMatchObject([{ code: '23514' }, library.failure]);
    const shown = inspect([errors, logged], {
      depth: 6,
      showHidden: true,
      maxArrayLength: null,
      maxStringLength: null,
    });
    expect(shown.match(/.{0,80}(card-4242|Failing row)/g)).toBeNull();
  });

  test('without the adapter, or with no open transaction, the error names the fix', async () => {
    const { publish, handled } = await shop();
    await expect(transaction(({ own }) => publish('a', own as never))).rejects.toMatchObject(
      refusal(`{ transaction: ${library.adapter} }`),
    );
    for (const other of [...library.others, testPool(), undefined])
      expect(() => library.adapt(other as never)).toThrow(/it must be the .* of .*\(async/);

    const late: Open[] = [];
    await transaction(async (open) => {
      await open.savepoint(async (inner) => late.push(open, inner));
    });
    for (const { adapted } of late)
      for (const more of [{}, { stream: 's' }, { delayMs: 1 }])
        await expect(publish('b', adapted(), more)).rejects.toMatchObject(refusal(library.ended));
    expect(await handled.keys()).toEqual([]);
  });
});

test('version 3 of postgres.js may rename columns to any of its cases', async () => {
  for (const one of oldest) {
    const { rows } = await one.begin((inner) =>
      fromPostgresJs(inner).query(`select 'a' as is_own`),
    );
    expect(rows).toEqual([{ is_own: 'a' }]);
  }
});

test('a reserved connection of postgres.js publishes only after BEGIN', async () => {
  const { publish, handled } = await shop();
  const reserved = await sql.reserve();
  await expect(publish('a', fromPostgresJs(reserved))).rejects.toMatchObject(refusal('BEGIN'));
  await reserved`begin`;
  await publish('b', fromPostgresJs(reserved));
  await reserved`commit`;
  reserved.release();
  expect(await handled.keys()).toEqual(['b']);
});

test('a query runner of TypeORM publishes only after startTransaction', async () => {
  const { publish } = await shop();
  await expect(publish('a', fromTypeOrm(dataSource.createQueryRunner()))).rejects.toMatchObject(
    refusal('await startTransaction()'),
  );
});

test('an open savepoint of Sequelize does not write into the next transaction of its connection', async () => {
  const { publish } = await shop();
  const outer = await sequelize.transaction();
  const savepoint = await sequelize.transaction({ transaction: outer });
  await outer.commit();
  await expect(publish('a', fromSequelize(savepoint))).rejects.toMatchObject(refusal(ended));
});

test("a user's wrapper may have the members of a library, and must resolve to rows", async () => {
  const { publish, handled } = await shop();
  await dataSource.transaction(async (manager) => {
    const query = (text: string, values?: readonly unknown[]) =>
      manager.query(text, values as unknown[]);
    await expect(publish('a', { query })).rejects.toMatchObject(refusal('resolve to { rows }'));
    const wrapper = {
      getRepository() {},
      query: async (text: string, values?: readonly unknown[]) => ({
        rows: await query(text, values),
      }),
    };
    await publish('b', wrapper);
  });
  expect(await handled.keys()).toEqual(['b']);
});
