import { checkValue, is } from '../core/option-checks.ts';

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

/**
 * Calls through one adapter keep their order and share statements, so a transaction always gets the
 * same adapter.
 */
const adapters = new WeakMap<object, AdaptedTransaction>();

function adapterOf(
  transaction: object,
  run: (text: string, values: readonly unknown[]) => PromiseLike<unknown>,
): AdaptedTransaction {
  const adapter = adapters.get(transaction) ?? {
    async query(text, values = []) {
      const result = await run(text, values);
      return { rows: Array.isArray(result) ? result : Object(result).rows };
    },
  };
  adapters.set(transaction, adapter);
  return adapter;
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
  checkValue(
    'fromDrizzle',
    'the first argument',
    tx,
    is.having('the tx of db.transaction(async (tx) => …)', 'execute'),
  );
  checkValue(
    'fromDrizzle',
    'the second argument',
    sql,
    is.having("the sql of import { sql } from 'drizzle-orm'", 'param'),
  );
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
  checkValue(
    'fromKysely',
    'the argument',
    trx,
    is.having('the trx of db.transaction().execute(async (trx) => …)', 'withoutPlugins'),
  );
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
  checkValue(
    'fromPrisma',
    'the argument',
    tx,
    is.having('the tx of prisma.$transaction(async (tx) => …)', '$queryRawUnsafe'),
  );
  return adapterOf(tx, (text, values) => tx.$queryRawUnsafe(text, ...values));
}
