import type { Transaction } from '@google-cloud/firestore';
import pg from 'pg';
import { inject } from 'vitest';
import type { Time } from '../../../src/entry/emulator.ts';
import type { ConnectOptions, Toolkit } from '../../../src/entry/index.ts';
import { postgres } from '../../../src/entry/postgres.ts';
import { connectedRedis } from '../../support/redis-client.ts';
import type { Cell } from './cells.ts';
import { inManualTime } from './redis-time.ts';

/** A write of the application. `serial` gives the order of the writes. */
export type Effect = { readonly serial: number; readonly name: string };

/** What differs between stores: the options of `connect`, and how the application writes to its database. */
export type Store = {
  options(): ConnectOptions;
  write(ptk: Toolkit, transaction: unknown, subscription: string, effect: Effect): Promise<unknown>;
  committed(ptk: Toolkit, subscription: string): Promise<Effect[]>;
  close(): Promise<void>;
};

/** With Redis, dead letters go to this topic instead of the database. */
export const deadLetterTopic = 'dead';

const firestore: Store = {
  options: () => ({}),
  write: async (ptk, transaction, subscription, effect) =>
    (transaction as Transaction).create(ptk.firestore.doc(`${subscription}/${effect.serial}`), effect),
  committed: async (ptk, subscription) =>
    (await ptk.firestore.collection(subscription).orderBy('serial').get()).docs.map((document) => document.data() as Effect),
  close: async () => {},
};

export const openStore: Record<Cell['store'], (projectId: string, time: Time) => Promise<Store>> = {
  firestore: async () => firestore,

  async redis(_, time) {
    const client = await connectedRedis(inject('redisUrl'));
    const redis = inManualTime(client, time);
    return { ...firestore, options: () => ({ redis, deadLetterTopic }), close: async () => client.destroy() };
  },

  async postgres(projectId) {
    const schema = projectId.replaceAll('-', '_');
    const pool = new pg.Pool({ connectionString: inject('postgresUrl'), max: 20 });
    await pool.query(`
      create schema ${schema};
      create table ${schema}.effects (subscription text, serial integer, name text)`);
    return {
      // Only `write` uses the transaction, so all stores share one type of connection.
      options: () => ({ database: postgres(pool, { schema }) as never }),
      write: (_, transaction, subscription, { serial, name }) =>
        (transaction as pg.PoolClient).query(`insert into ${schema}.effects values ($1, $2, $3)`, [subscription, serial, name]),
      committed: async (_, subscription) =>
        (await pool.query(`select serial, name from ${schema}.effects where subscription = $1 order by serial`, [subscription])).rows,
      async close() {
        await pool.query(`drop schema ${schema} cascade`);
        await pool.end();
      },
    };
  },
};
