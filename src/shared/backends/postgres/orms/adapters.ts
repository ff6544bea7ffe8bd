import { invalid } from '../../../core/errors.ts';
import { checkValue, is } from '../../../core/option-checks.ts';
import { snakeCaseOf } from '../connection/rows.ts';
import { sqlStateOf } from '../decide.ts';
import { checkVersion } from './binding.ts';
import { prisma8Fault, sequelizeFault } from './decide-versions.ts';

/** An ORM transaction, adapted for the `transaction` option of `publish`. */
export type AdaptedTransaction = {
  query(
    text: string,
    values?: readonly unknown[],
  ): Promise<{ readonly rows: Record<string, unknown>[] }>;
};

/** The `tx` of Drizzle's `db.transaction`. */
export type DrizzleTransaction = { execute(query: never): PromiseLike<unknown> };

/** The `sql` export of `drizzle-orm`. */
export type DrizzleSql = {
  (strings: TemplateStringsArray, ...values: unknown[]): unknown;
  param(value: unknown): unknown;
};

/** The `trx` of Kysely's `db.transaction().execute` or `db.startTransaction().execute`. */
export type KyselyTransaction = {
  withoutPlugins(): { executeQuery(query: never): Promise<{ readonly rows: readonly unknown[] }> };
};

/** The `tx` of Prisma's `$transaction(async (tx) => …)`. */
export type PrismaTransaction = {
  $queryRawUnsafe(text: string, ...values: unknown[]): PromiseLike<unknown>;
};

/** The `trx` of Knex's `knex.transaction`. */
export type KnexTransaction = { isCompleted(): boolean };

/** The `manager` of TypeORM's `dataSource.transaction`, or a query runner in a transaction. */
export type TypeOrmTransaction =
  | { readonly isTransactionActive: boolean }
  | { readonly queryRunner?: { readonly isTransactionActive: boolean } | undefined };

/** The `transaction` of Sequelize's `sequelize.transaction`. */
export type SequelizeTransaction = { afterCommit(work: never): unknown };

/** The `sql` that postgres.js passes to the callback of `sql.begin`, or a reserved connection. */
export type PostgresJsTransaction = { unsafe(text: string, values: never): unknown } & (
  | { savepoint(work: never): unknown }
  | { release(): void }
);

/** What the adapters accept. */
const rules = {
  drizzle: is.having('the tx of db.transaction(async (tx) => …)', 'execute'),
  drizzleSql: is.having("the sql of import { sql } from 'drizzle-orm'", 'param'),
  kysely: is.having('the trx of db.transaction().execute(async (trx) => …)', 'withoutPlugins'),
  prisma: is.having('the tx of prisma.$transaction(async (tx) => …)', '$queryRawUnsafe'),
  knex: is.having('the trx of knex.transaction(async (trx) => …)', 'isCompleted', 'client'),
  typeOrmRunner: is.having(
    'the manager of dataSource.transaction(async (manager) => …), or a query runner after startTransaction()',
    'isTransactionActive',
    'connect',
  ),
  sequelize: is.having(
    'the transaction of sequelize.transaction(async (transaction) => …)',
    'afterCommit',
    'sequelize',
    'connection',
  ),
  postgresJs: is.either(
    is.having('the inner sql of sql.begin(async (sql) => …)', 'unsafe', 'savepoint'),
    is.having('that of sql.reserve() after BEGIN', 'unsafe', 'release'),
  ),
};

/**
 * Calls through one adapter keep their order and share statements, so a transaction always gets the
 * same adapter.
 */
const adapters = new WeakMap<object, AdaptedTransaction>();

function adapterOf(
  transaction: object,
  run: (text: string, values: readonly unknown[]) => PromiseLike<unknown>,
): AdaptedTransaction {
  return adapters.getOrInsertComputed(transaction, () => ({
    async query(text, values = []) {
      const result = await run(text, values);
      return { rows: Array.isArray(result) ? result : Object(result).rows };
    },
  }));
}

/** A quoted name, a string literal, or a parameter with its number. */
const token = /"[^"]*"|'[^']*'|(?<![\w$])\$(\d+)/g;

/** The text around the parameters of a statement, and their values in the order of the text. */
function templateOf(
  text: string,
  values: readonly unknown[],
): { strings: TemplateStringsArray; values: unknown[] } {
  const parameters = [...text.matchAll(token)].filter(([, number]) => number !== undefined);
  const starts = [0, ...parameters.map(({ 0: match, index }) => index + match.length)];
  const strings = starts.map((start, position) => text.slice(start, parameters[position]?.index));
  return {
    strings: Object.assign(strings, { raw: [...strings] }),
    values: parameters.map(([, number]) => values[Number(number) - 1]),
  };
}

/**
 * Drizzle's error lists the parameters, which hold the payload. Its replacement keeps `cause`,
 * where Drizzle's users look for the SQLSTATE.
 */
function withoutParameters(error: unknown): unknown {
  const { params, cause } = Object(error);
  if (params === undefined || !(cause instanceof Error)) return error;
  return Object.assign(new Error(cause.message, { cause }), { code: Object(cause).code });
}

/**
 * Lets `publish` write into a Drizzle transaction.
 *
 * @throws INVALID_SETTINGS
 * @example
 * await db.transaction(async (tx) => {
 *   await tx.insert(orders).values(order);
 *   await ptk.publish('orders', { key: order.id, json: order }, { transaction: fromDrizzle(tx, sql) });
 * });
 */
export function fromDrizzle(tx: DrizzleTransaction, sql: DrizzleSql): AdaptedTransaction {
  checkValue('fromDrizzle', 'the first argument', tx, rules.drizzle);
  checkValue('fromDrizzle', 'the second argument', sql, rules.drizzleSql);
  return adapterOf(tx, async (text, given) => {
    const { strings, values } = templateOf(text, given);
    try {
      return await tx.execute(sql(strings, ...values.map((value) => sql.param(value))) as never);
    } catch (error) {
      throw withoutParameters(error);
    }
  });
}

/**
 * Lets `publish` write into a Kysely transaction.
 *
 * @throws INVALID_SETTINGS
 * @example
 * await db.transaction().execute(async (trx) => {
 *   await trx.insertInto('orders').values(order).execute();
 *   await ptk.publish('orders', { key: order.id, json: order }, { transaction: fromKysely(trx) });
 * });
 */
export function fromKysely(trx: KyselyTransaction): AdaptedTransaction {
  checkValue('fromKysely', 'the argument', trx, rules.kysely);
  return adapterOf(trx, (sql, parameters) => {
    const query = { kind: 'RawNode', sqlFragments: [sql], parameters: [] };
    // Plugins such as CamelCasePlugin would rename the columns of the result.
    return trx
      .withoutPlugins()
      .executeQuery({ sql, parameters, query, queryId: { queryId: 'pubsub-toolkit' } } as never);
  });
}

/**
 * Lets `publish` write into an interactive Prisma transaction.
 *
 * @throws INVALID_SETTINGS
 * @example
 * await prisma.$transaction(async (tx) => {
 *   await tx.order.create({ data: order });
 *   await ptk.publish('orders', { key: order.id, json: order }, { transaction: fromPrisma(tx) });
 * });
 */
export function fromPrisma(tx: PrismaTransaction): AdaptedTransaction {
  checkVersion('fromPrisma', prisma8Fault(tx));
  checkValue('fromPrisma', 'the argument', tx, rules.prisma);
  return adapterOf(tx, (text, values) => tx.$queryRawUnsafe(text, ...values));
}

const hasEnded = (adapter: string) =>
  invalid(
    `${adapter}: the transaction has ended: await publish before the commit or the rollback, inside the transaction's callback`,
  );

function checkDialect(adapter: string, dialect: unknown): void {
  checkValue(adapter, "the transaction's database", dialect, is.matching(/^postgres/, 'Postgres'));
}

/** Postgres quotes a rejected row in `detail`, and with some settings the parameters in `where`. */
function removeQuotedValues(error: unknown): void {
  if (/^2[23]/.test(sqlStateOf(error) ?? '')) Reflect.deleteProperty(Object(error), 'detail');
  Reflect.deleteProperty(Object(error), 'where');
}

/** A transaction that a library runs on a `pg` client. */
type OnClient = {
  readonly adapter: string;
  client(): AdaptedTransaction | PromiseLike<AdaptedTransaction>;
  isOpen(): boolean;
  /** The members of the library's own errors under which its users look for the SQLSTATE. */
  readonly causeNames?: readonly string[];
};

/**
 * Sends statements straight to the client. The library would rewrite their placeholders, transform
 * their results, and copy their parameters into its logs, events and errors.
 */
function adapterOnClient(
  transaction: object,
  { adapter, client, isOpen, causeNames = [] }: OnClient,
): AdaptedTransaction {
  return adapterOf(transaction, async (text, values) => {
    if (!isOpen()) throw hasEnded(adapter);
    const connection = await client();
    // After the end, the client may already serve another transaction.
    if (!isOpen()) throw hasEnded(adapter);
    try {
      return await connection.query(text, values);
    } catch (error) {
      removeQuotedValues(error);
      for (const name of causeNames)
        Reflect.defineProperty(Object(error), name, { value: error, configurable: true });
      throw error;
    }
  });
}

/**
 * Lets `publish` write into a Knex transaction.
 *
 * @throws INVALID_SETTINGS
 * @example
 * await knex.transaction(async (trx) => {
 *   await trx('orders').insert(order);
 *   await ptk.publish('orders', { key: order.id, json: order }, { transaction: fromKnex(trx) });
 * });
 */
export function fromKnex(trx: KnexTransaction): AdaptedTransaction {
  const adapter = 'fromKnex';
  checkValue(adapter, 'the argument', trx, rules.knex);
  const { client } = Object(trx);
  checkDialect(adapter, client.dialect);
  return adapterOnClient(trx, {
    adapter,
    // In a transaction this is always the same connection, and needs no release.
    client: () => client.acquireConnection(),
    isOpen: () => !trx.isCompleted(),
  });
}

/**
 * Lets `publish` write into a TypeORM transaction, given its entity manager or its query runner.
 *
 * @throws INVALID_SETTINGS
 * @example
 * await dataSource.transaction(async (manager) => {
 *   await manager.insert(Order, order);
 *   await ptk.publish('orders', { key: order.id, json: order }, { transaction: fromTypeOrm(manager) });
 * });
 */
export function fromTypeOrm(manager: TypeOrmTransaction): AdaptedTransaction {
  const adapter = 'fromTypeOrm';
  const runner = Object(manager).queryRunner ?? manager;
  const { must, accepts } = rules.typeOrmRunner;
  checkValue(adapter, 'the argument', manager, { must, accepts: () => accepts(runner) });
  checkDialect(adapter, (runner.dataSource ?? runner.connection)?.options.type);
  return adapterOnClient(runner, {
    adapter,
    client: () => runner.connect(),
    isOpen() {
      if (runner.isReleased) return false;
      if (runner.isTransactionActive) return true;
      throw invalid(
        `${adapter}: the query runner has no open transaction: await startTransaction() before publish, and await publish before the commit or the rollback`,
      );
    },
    causeNames: ['driverError'],
  });
}

/**
 * Lets `publish` write into a Sequelize transaction.
 *
 * @throws INVALID_SETTINGS
 * @example
 * await sequelize.transaction(async (transaction) => {
 *   await Order.create(order, { transaction });
 *   await ptk.publish('orders', { key: order.id, json: order }, { transaction: fromSequelize(transaction) });
 * });
 */
export function fromSequelize(transaction: SequelizeTransaction): AdaptedTransaction {
  const adapter = 'fromSequelize';
  const { sequelize, connection } = Object(transaction);
  // Any version works whose transactions expose their connection.
  if (connection === undefined) checkVersion(adapter, sequelizeFault(sequelize));
  checkValue(adapter, 'the argument', transaction, rules.sequelize);
  checkDialect(adapter, sequelize.getDialect());
  // A savepoint is not marked as finished when its transaction ends.
  const isOpen = (one: unknown): boolean =>
    !one || (!Object(one).finished && isOpen(Object(one).parent));
  return adapterOnClient(transaction, {
    adapter,
    client: () => connection,
    isOpen: () => isOpen(transaction),
    causeNames: ['parent', 'original'],
  });
}

/** The result of a query of postgres.js after `raw()`. */
type RawRows = readonly (readonly (Buffer | null)[])[] & {
  readonly columns?: readonly { readonly name: string }[] | null;
};

/**
 * Version 3 of postgres.js cannot switch `transform` off for one query. It leaves raw values alone,
 * and the toolkit's columns are text with names in snake case.
 */
function untransformed(rows: RawRows): Record<string, unknown>[] {
  const names = (rows.columns ?? []).map(({ name }) => snakeCaseOf(name));
  return Array.from(rows, (row) =>
    Object.fromEntries(names.map((name, index) => [name, row[index]?.toString() ?? null])),
  );
}

/**
 * Lets `publish` write into a postgres.js transaction. A `debug` callback receives the parameters
 * of every statement, including the payloads.
 *
 * @throws INVALID_SETTINGS
 * @example
 * await sql.begin(async (sql) => {
 *   await sql`INSERT INTO orders ${sql(order)}`;
 *   await ptk.publish('orders', { key: order.id, json: order }, { transaction: fromPostgresJs(sql) });
 * });
 */
export function fromPostgresJs(sql: PostgresJsTransaction): AdaptedTransaction {
  const adapter = 'fromPostgresJs';
  checkValue(adapter, 'the argument', sql, rules.postgresJs);
  return adapterOf(sql, async (text, values) => {
    const args = [...values];
    try {
      const query = Object(sql.unsafe(text, args as never));
      return query.transform ? await query.transform(false) : untransformed(await query.raw());
    } catch (thrown) {
      const error = Object(thrown);
      if (error.code === 'UNSAFE_TRANSACTION' || error.code === 'TRANSACTION_ROLLED_BACK')
        throw hasEnded(adapter);
      // In place, because `sql.begin` rejects with this error even if the caller catches it.
      if (error.args === args) for (const list of [args, error.parameters]) list?.splice(0);
      removeQuotedValues(error);
      throw thrown;
    }
  });
}
