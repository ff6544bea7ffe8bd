import type { Transaction } from '@google-cloud/firestore';
import pg from 'pg';
import { inject } from 'vitest';
import type { Emulator, Time } from '../../src/entry/emulator.ts';
import type { ConnectOptions, Toolkit } from '../../src/entry/index.ts';
import { postgres } from '../../src/entry/postgres.ts';
import { connectedRedis } from '../support/databases/redis-client.ts';
import type { Cell } from './cells.ts';
import { inManualTime } from './redis-time.ts';

/**
 * A record that a handler writes to the application's database. `serial` gives the order of writes.
 */
export type Effect = { readonly serial: number; readonly name: string };

/**
 * What differs between stores: the options of `connect`, and how the application writes to its
 * database.
 */
export type Store = {
  /** The options for `connect`. If `poolSize` is given, Postgres gets a new pool of that size. */
  options(poolSize?: number): ConnectOptions;
  /** How another process reaches the store. */
  readonly address: {
    readonly postgres?: { url: string; schema: string };
    readonly redis?: { url: string; deadLetterTopic: string };
  };
  /** Makes a write that the database rejects only at the commit. */
  writeInvalid(ptk: Toolkit, transaction: unknown): Promise<unknown>;
  /** Keeps the commit of a transaction from being answered. @returns a function that ends the stall */
  stallCommit(emulator: Emulator, transaction: unknown): Promise<() => unknown>;
  write(ptk: Toolkit, transaction: unknown, subscription: string, effect: Effect): Promise<unknown>;
  committed(ptk: Toolkit, subscription: string): Promise<Effect[]>;
  close(): Promise<void>;
};

/** With Redis, dead letters are also copied to this topic. */
const deadLetterTopic = 'dead';

const firestore: Store = {
  options: () => ({}),
  address: {},
  writeInvalid: async (ptk, transaction) =>
    (transaction as Transaction).update(ptk.firestore.doc('orders/missing'), { paid: true }),
  // The injected delay of the commit ends when the test advances the clock.
  stallCommit: async ({ faults }) =>
    faults.add({ kind: 'slow-call', rpc: 'Firestore.Commit', delayMs: 1_000 }),
  write: async (ptk, transaction, subscription, effect) =>
    (transaction as Transaction).create(
      ptk.firestore.doc(`${subscription}/${effect.serial}`),
      effect,
    ),
  committed: async (ptk, subscription) =>
    (await ptk.firestore.collection(subscription).orderBy('serial').get()).docs.map(
      (document) => document.data() as Effect,
    ),
  close: async () => {},
};

export const openStore: Record<Cell['store'], (projectId: string, time: Time) => Promise<Store>> = {
  firestore: async () => firestore,

  async redis(_, time) {
    const client = await connectedRedis(inject('redisUrl'));
    const redis = inManualTime(client, time);
    return {
      ...firestore,
      address: { redis: { url: inject('redisUrl'), deadLetterTopic } },
      options: () => ({ redis, deadLetterTopic }),
      close: async () => client.destroy(),
    };
  },

  async postgres(projectId) {
    const schema = projectId.replaceAll('-', '_');
    const url = inject('postgresUrl');
    const pools: pg.Pool[] = [];
    const newPool = (max: number) => {
      const created = new pg.Pool({ connectionString: url, max });
      pools.push(created);
      return created;
    };
    const pool = newPool(20);
    await pool.query(`
      create schema ${schema};
      create table ${schema}.deferred (id integer unique deferrable initially deferred);
      create table ${schema}.effects (subscription text, serial integer, name text)`);
    return {
      // The cast is safe: only the write helpers depend on the transaction's type, which differs by
      // store.
      options: (poolSize) => ({
        database: postgres(poolSize ? newPool(poolSize) : pool, { schema }) as never,
      }),
      address: { postgres: { url, schema } },
      writeInvalid: (_, transaction) =>
        (transaction as pg.PoolClient).query(`insert into ${schema}.deferred values (1), (1)`),
      async stallCommit(_, transaction) {
        // The commit checks the deferred constraint, and so waits for the other transaction.
        const other = await pool.connect();
        await other.query(`begin; insert into ${schema}.deferred values (2)`);
        await (transaction as pg.PoolClient).query(`insert into ${schema}.deferred values (2)`);
        return () => other.query('rollback').finally(() => other.release());
      },
      write: (_, transaction, subscription, { serial, name }) =>
        (transaction as pg.PoolClient).query(`insert into ${schema}.effects values ($1, $2, $3)`, [
          subscription,
          serial,
          name,
        ]),
      committed: async (_, subscription) =>
        (
          await pool.query(
            `select serial, name from ${schema}.effects where subscription = $1 order by serial`,
            [subscription],
          )
        ).rows,
      async close() {
        await pool.query(`drop schema ${schema} cascade`);
        await Promise.all(pools.map((one) => one.end()));
      },
    };
  },
};
