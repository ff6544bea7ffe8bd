import type { Transaction } from '@google-cloud/firestore';
import type { PoolClient } from 'pg';
import { onPostgres, type Project } from './database-under-test.ts';
import { schemaOf, testPool } from './postgres-schemas.ts';

type Data = Record<string, unknown>;

/**
 * An application's own data, as JSON objects under paths such as `orders/17`. On Postgres a
 * `Transaction` is really a client of `pg`: only pass it on, to these calls or to the toolkit.
 */
export type UserData = {
  /** A transaction that the application runs itself, and not through the toolkit. */
  transaction<T>(work: (transaction: Transaction) => Promise<T>): Promise<T>;
  /** Reads an object. Inside a transaction, this also locks the object. */
  get(path: string, transaction?: Transaction): Promise<Data | undefined>;
  set(path: string, data: Data, transaction?: Transaction): Promise<void>;
  /** Fails the transaction with the code `alreadyExists` if the path is taken. */
  create(path: string, data: Data, transaction: Transaction): Promise<void>;
};

export const alreadyExists = onPostgres ? '23505' : 6;

export const userData = (ptk: Project, isPostgres = onPostgres): UserData =>
  isPostgres ? inPostgres(ptk) : inFirestore(ptk);

function inFirestore({ firestore: db }: Project): UserData {
  return {
    transaction: (work) => db.runTransaction(work),
    get: async (path, transaction) =>
      (await (transaction ? transaction.get(db.doc(path)) : db.doc(path).get())).data(),
    set: async (path, data, transaction) =>
      void (await (transaction ? transaction.set(db.doc(path), data) : db.doc(path).set(data))),
    create: async (path, data, transaction) => void transaction.create(db.doc(path), data),
  };
}

const tables = new Map<string, Promise<unknown>>();

function inPostgres({ projectId }: Project): UserData {
  const schema = schemaOf(`${projectId}-user`);
  const table = `${schema}.data`;
  const query = async (transaction: Transaction | undefined, text: string, values: unknown[]) => {
    if (!tables.has(table))
      tables.set(
        table,
        testPool().query(
          `create schema ${schema}; create table ${table} (path text primary key, data jsonb)`,
        ),
      );
    await tables.get(table);
    return ((transaction as PoolClient | undefined) ?? testPool()).query(text, values);
  };
  const insert = `insert into ${table} values ($1, $2)`;
  return {
    async transaction(work) {
      const client = await testPool().connect();
      try {
        await client.query('begin');
        const result = await work(client as never);
        await client.query('commit');
        return result;
      } catch (error) {
        await client.query('rollback');
        throw error;
      } finally {
        client.release();
      }
    },
    get: async (path, transaction) =>
      (await query(transaction, `select data from ${table} where path = $1 for update`, [path]))
        .rows[0]?.data,
    set: async (path, data, transaction) =>
      void (await query(
        transaction,
        `${insert} on conflict (path) do update set data = excluded.data`,
        [path, data],
      )),
    create: async (path, data, transaction) =>
      void (await query(transaction, insert, [path, data])),
  };
}
