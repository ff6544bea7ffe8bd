/**
 * Tests the toolkit with SQL libraries that rename the columns of a result, or parse its values.
 */

import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import { drizzle as drizzleOnPostgresJs } from 'drizzle-orm/postgres-js';
import knex from 'knex';
import {
  CamelCasePlugin,
  CompiledQuery,
  Kysely,
  ParseJSONResultsPlugin,
  PostgresDialect,
} from 'kysely';
import pg from 'pg';
import postgresJs from 'postgres';
import oldestPostgresJs from 'postgres-oldest';
import { Sequelize } from 'sequelize';
import { DataSource } from 'typeorm';
import { afterAll, describe, expect, inject, onTestFinished, test } from 'vitest';
import {
  fromDrizzle,
  fromKnex,
  fromKysely,
  fromPostgresJs,
  fromPrisma,
  fromSequelize,
  fromTypeOrm,
  postgres,
  type Queryable,
} from '../../../../src/entry/postgres.ts';
import { dropSchemas, newPool, testPool } from '../../../support/databases/postgres-schemas.ts';
import { generatePrismaClient } from '../../../support/databases/prisma-client.ts';
import { searchSize } from '../../../support/runner/seed.ts';
import { hangMs } from '../../../support/time/until.ts';
import { clientConnections } from '../../support/postgres-clients.ts';
import { reusedSchemas } from '../../support/postgres-reused-schemas.ts';
import { expectDelivery, type InTransaction, parse } from '../../support/postgres-transforms.ts';

const url = inject('postgresUrl');
const connected = clientConnections();
afterAll(dropSchemas);

const toUpper = (name: string) => name.toUpperCase();
const renamed = (rows: object[], rename: (name: string) => string) =>
  rows.map((row) =>
    Object.fromEntries(Object.entries(row).map(([name, value]) => [rename(name), value])),
  );

const nextSchema = reusedSchemas();
const onServer = async (pool = testPool()) =>
  connected(postgres(pool, { schema: await nextSchema() }));

describe.each([
  ['postgres.js', postgresJs],
  ['postgres.js 3', oldestPostgresJs as unknown as typeof postgresJs],
])('%s', (_, library) => {
  const transforms = [
    ['camel case', library.camel],
    ['Pascal case', library.pascal],
    ['kebab case', library.kebab],
    ['upper case and parsed values', { column: { from: toUpper }, value: { from: parse } }],
    [
      'prefixed names and changed text',
      {
        column: { from: (name: string) => `db_${name}` },
        value: { from: (value: unknown) => `<${value}>`.toUpperCase() },
      },
    ],
  ] as const;

  // Only `npm run test:search` runs all transforms. Other runs use the last two, which change both
  // column names and values.
  const selected = transforms.slice(searchSize({ usual: -2, search: 0 }));

  describe.each(selected)('with %s', (name, transform) => {
    // With each version of postgres.js, a transform is tested through one of the two adapters, in
    // alternation. `npm run test:search` tests both adapters.
    const turn = transforms.findIndex(([other]) => other === name) + Number(library === postgresJs);
    const adapters = ['fromPostgresJs', 'fromDrizzle'];
    const usual = adapters.filter((_, index) => index === turn % 2);

    test.each(searchSize({ usual, search: adapters }))('publishes through %s', async (adapter) => {
      const client = library(url, { transform, fetch_types: false });
      onTestFinished(() => client.end());
      await expectDelivery(await onServer(), (work) =>
        adapter === 'fromDrizzle'
          ? drizzleOnPostgresJs({ client }).transaction((tx) => work(fromDrizzle(tx, sql)))
          : client.begin((inner) => work(fromPostgresJs(inner))),
      );
    });
  });
});

const onClientOf =
  (pool: pg.Pool): InTransaction =>
  async (work) => {
    const client = await pool.connect();
    await client.query('BEGIN');
    await work(client).finally(() => client.query('COMMIT').finally(() => client.release()));
  };
const inKysely =
  (adapt: (trx: Kysely<object>) => Queryable): InTransaction =>
  (work) =>
    new Kysely<object>({
      dialect: new PostgresDialect({ pool: testPool() }),
      plugins: [new ParseJSONResultsPlugin(), new CamelCasePlugin()],
    })
      .transaction()
      .execute((trx) => work(adapt(trx)));

type Library = [name: string, open: () => InTransaction | Promise<InTransaction>];

test.each<Library>([
  ['a pg client', () => onClientOf(testPool())],
  [
    'Drizzle',
    () => (work) => drizzle({ client: testPool() }).transaction((tx) => work(fromDrizzle(tx, sql))),
  ],
  ['Kysely with plugins', () => inKysely(fromKysely)],
  [
    'a wrapper of Kysely with plugins',
    () =>
      inKysely((trx) => ({
        query: (text, values) => trx.executeQuery(CompiledQuery.raw(text, values)),
      })),
  ],
  [
    'Knex with postProcessResponse',
    () => {
      const db = knex({
        client: 'pg',
        connection: url,
        postProcessResponse: (result) => ({ rows: renamed(result.rows, toUpper) }),
      });
      onTestFinished(() => db.destroy());
      return (work) => db.transaction((trx) => work(fromKnex(trx)));
    },
  ],
  // Only `npm run test:search` adds these adapters. The long tests already cover them, although
  // without the global `pg` type parser that this test installs.
  ...searchSize<Library[]>({
    usual: [],
    search: [
      [
        'TypeORM',
        async () => {
          const db = await new DataSource({ type: 'postgres', url }).initialize();
          onTestFinished(() => db.destroy());
          return (work) => db.transaction((manager) => work(fromTypeOrm(manager)));
        },
      ],
      [
        'Sequelize',
        () => {
          const db = new Sequelize(url, { logging: false });
          onTestFinished(() => db.close());
          return (work) => db.transaction((transaction) => work(fromSequelize(transaction)));
        },
      ],
      [
        'Prisma',
        async () => {
          const prisma = await generatePrismaClient();
          onTestFinished(prisma.remove);
          const db = prisma.on(testPool(), 'public');
          return (work) =>
            db.$transaction((tx) => work(fromPrisma(tx)), { maxWait: hangMs, timeout: hangMs });
        },
      ],
    ],
  }),
])('%s publishes although pg has a global parser for text', async (_, open) => {
  const [ptk, inTransaction] = [await onServer(), await open()];
  const { TEXT } = pg.types.builtins;
  const before = pg.types.getTypeParser(TEXT);
  pg.types.setTypeParser(TEXT, parse);
  onTestFinished(() => pg.types.setTypeParser(TEXT, before));
  await expectDelivery(ptk, inTransaction);
});

/** Renames columns as they arrive, like the package pg-camelcase. */
const renamingPool = (rename: (name: string) => string) =>
  newPool().on('connect', (client) =>
    Object(client).connection.prependListener('rowDescription', ({ fields }: pg.QueryResult) => {
      for (const field of fields) field.name = rename(field.name);
    }),
  );
const parsingPool = (getTypeParser: (oid: number) => unknown) =>
  newPool({ types: { getTypeParser } as never });

type PoolCase = [name: string, open: () => pg.Pool, row: object];

test.each<PoolCase>([
  ['camel case', () => renamingPool(postgresJs.toCamel), { orderId: '007' }],
  ...searchSize<PoolCase[]>({
    usual: [],
    search: [
      ['Pascal case', () => renamingPool(postgresJs.toPascal), { OrderId: '007' }],
      ['kebab case', () => renamingPool(postgresJs.toKebab), { 'order-id': '007' }],
    ],
  }),
  ['upper case', () => renamingPool(toUpper), { ORDER_ID: '007' }],
  ['a parser for every type', () => parsingPool(() => parse), { order_id: 7n }],
  [
    'a parser for every type but text',
    () => parsingPool((oid) => (oid === 25 ? pg.types.getTypeParser(oid) : () => ({}))),
    { order_id: '007' },
  ],
])(
  "a pool with %s serves as the database, and still transforms the user's rows",
  async (_, open, row) => {
    const ptk = await onServer(open());
    await expectDelivery(ptk, ptk.transaction);
    const { rows } = await ptk.transaction((client) => client.query("SELECT '007' AS order_id"));
    expect(rows).toEqual([row]);
  },
);
