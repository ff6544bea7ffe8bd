import { Firestore, type Transaction as FirestoreTransaction } from '@google-cloud/firestore';
import pg from 'pg';
import { createClient } from 'redis';
import type { Toolkit } from '../../../src/connect/api.ts';
import { connect } from '../../../src/entry/index.ts';
import { postgres } from '../../../src/entry/postgres.ts';
import { projectId } from '../connect/sides.ts';
import type { Close, Target } from './side.ts';

// The clients through which handlers write their rows. No row has a unique key, so a message that
// runs twice leaves two rows.

export type Store<Transaction> = (target: Target) => Promise<{
  /** Connects a toolkit that keeps its records in this store. */
  connect(): Promise<Toolkit<Transaction>>;
  insert(ids: readonly number[], transaction?: Transaction): Promise<unknown>;
  insertedIds(): Promise<number[]>;
  close: Close;
}>;

export const createEffects = 'CREATE TABLE effects (id int)';
export const insertEffects = 'INSERT INTO effects SELECT unnest($1::int[])';

export const postgresStore: Store<pg.PoolClient> = async ({ url }) => {
  const pool = new pg.Pool({ connectionString: url });
  return {
    connect: () => connect({ projectId, database: postgres(pool) }),
    insert: (ids, transaction) => (transaction ?? pool).query(insertEffects, [ids]),
    insertedIds: async () => (await pool.query('TABLE effects')).rows.map(({ id }) => id),
    close: () => pool.end(),
  };
};

export const redisStore: Store<FirestoreTransaction> = async ({ url, name }) => {
  const redis = await createClient({ url }).connect();
  // The default timeout would add a timer to every row.
  const untimed = redis.withCommandOptions({ timeout: 0 });
  const list = `${name}-effects`;
  return {
    connect: () => connect({ projectId, redis, store: 'redis' }),
    insert: (ids) => untimed.rPush(list, ids.map(String)),
    insertedIds: async () => (await redis.lRange(list, 0, -1)).map(Number),
    close: () => redis.close(),
  };
};

export const firestoreStore: Store<FirestoreTransaction> = async ({ name }) => {
  const db = new Firestore({ projectId });
  const effects = db.collection(`${name}-effects`);
  // Initializes the client, whose references are also used in the transactions of other clients.
  await effects.doc('none').get();
  return {
    connect: () => connect({ projectId }),
    async insert(ids, transaction) {
      for (const id of ids)
        if (transaction) transaction.create(effects.doc(), { id });
        else await effects.add({ id });
    },
    insertedIds: async () => (await effects.get()).docs.map((document) => document.get('id')),
    close: () => db.terminate(),
  };
};
