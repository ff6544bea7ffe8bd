import { Firestore } from '@google-cloud/firestore';
import pg from 'pg';
import { createClient } from 'redis';
import { realTime } from '../../src/emulator/core/time.ts';
import { createLimiter } from '../../src/shared/outbox/limiter.ts';
import { guardedClient, projectId } from './sides.ts';

// The fewest calls that deduplicate a message on each store, sent bare: no leases, retries, order
// or diagnostics. They show what limits the toolkit.

/** A claim before the handler, and a completion after it. */
export const redisFloor = (url: string) =>
  guardedClient(async () => {
    const redis = await createClient({ url, commandOptions: { timeout: 0 } }).connect();
    return {
      async once(key, run) {
        if (!(await redis.set(key, 'running', { condition: 'NX' }))) return;
        run();
        await redis.set(key, 'done');
      },
      close: () => redis.close(),
    };
  });

/** BEGIN, one INSERT and COMMIT, on a pool of the default size. */
export const postgresFloor = (connectionString: string) =>
  guardedClient(async () => {
    const pool = new pg.Pool({ connectionString });
    await pool.query('CREATE TABLE IF NOT EXISTS inbox (key text PRIMARY KEY)');
    return {
      async once(key, run) {
        const client = await pool.connect();
        await client.query('BEGIN');
        if (
          (await client.query('INSERT INTO inbox VALUES ($1) ON CONFLICT DO NOTHING', [key]))
            .rowCount
        )
          run();
        await client.query('COMMIT');
        client.release();
      },
      close: () => pool.end(),
    };
  });

/** A transaction that reads a document and creates it, 100 at a time as with `subscribe`. */
export const firestoreTransactionFloor = guardedClient(async () => {
  const db = new Firestore({ projectId });
  const limited = createLimiter(realTime(), 100, Number.POSITIVE_INFINITY);
  await db.doc('inbox/none').get();
  return {
    once: (key, run) =>
      limited(() =>
        db.runTransaction(async (transaction) => {
          const marker = db.doc(`inbox/${key}`);
          if ((await transaction.get(marker)).exists) return;
          run();
          transaction.create(marker, {});
        }),
      ),
    close: () => db.terminate(),
  };
});
