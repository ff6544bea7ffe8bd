import type { Socket } from 'node:net';
import type { Transaction } from '@google-cloud/firestore';
import pg from 'pg';
import type { ConnectOptions, Delivered } from '../../../src/entry/index.ts';
import { postgres } from '../../../src/entry/postgres.ts';
import { closeFirestore } from '../../../src/shared/backends/firestore/open.ts';
import { firestoreSettings } from '../../../src/shared/backends/firestore/settings.ts';
import { forEmulator } from '../../../src/shared/backends/google/grpc.ts';
import { dedupIdOf } from '../../../src/shared/dedup/run.ts';
import { cursorKeyOf } from '../../../src/shared/fifo/cursor.ts';
import type { Cut, Deployment } from '../case.ts';
import type { Journal } from '../journal.ts';
import { grpcWithSteps, pgClientWithSteps, redisWithSteps } from './clients.ts';
import { startProxy } from './proxy.ts';
import type { Steps } from './steps.ts';
import { clock } from './time.ts';
import { withWatermark } from './watermark.ts';

/** What the application does with its database. */
export type ApplicationDatabase<T = unknown> = {
  readonly connectOptions: ConnectOptions<T>;
  /** A transaction that the application begins and commits without the toolkit. */
  transaction<Result>(work: (transaction: T) => Promise<Result>): Promise<Result>;
  /** Writes a marker, from which the checker learns whether the transaction has committed. */
  mark(transaction: T, name: string): Promise<unknown>;
  /** Reads a total, waits for `work`, and writes the total plus one. */
  increment?(transaction: T, name: string, work: () => Promise<void>): Promise<void>;
  runFailingStatement?(transaction: T): Promise<unknown>;
  /**
   * How many of a handler's messages run in a unit. Only then does the handler see its own key or
   * sequence number as done (protocol section 9.5).
   */
  countInUnit?(transaction: T, consumer: string, messages: readonly Delivered[]): Promise<number>;
  /** Cuts the connection of a transaction at its next statement. */
  cut?(transaction: T, how: Cut): void;
  redirect?(port: number): void;
  close(): Promise<void>;
};

type Parts = Deployment & {
  readonly worker: string;
  readonly steps: Steps;
  readonly journal: Journal;
  readonly poolSize: number;
};

async function openFirestore({
  id,
  store,
  url,
  steps,
}: Parts): Promise<ApplicationDatabase<Transaction>> {
  // Workers start faster without the clients that their cases do not use. The toolkit would load
  // the Cloud Tasks client at its first use, while manual time moves on.
  const { Firestore } = await import('@google-cloud/firestore');
  await import('@google-cloud/tasks');
  const firestore = new Firestore(
    firestoreSettings({ projectId: id, ...forEmulator, ...grpcWithSteps(steps) }),
  );
  const redis =
    store === 'firestore'
      ? undefined
      : await (await import('redis')).createClient({ url }).connect();
  return {
    connectOptions: { firestore, store, redis: redis && redisWithSteps(redis, steps) },
    transaction: (work) => firestore.runTransaction(work),
    mark: async (transaction, name) => transaction.set(firestore.doc(`markers/${name}`), {}),
    async close() {
      redis?.destroy();
      await closeFirestore(firestore);
    },
  };
}

async function openPostgres(parts: Parts): Promise<ApplicationDatabase<pg.PoolClient>> {
  const { id, url, scenario, mistake, worker, steps, journal, poolSize } = parts;
  const proxy = await startProxy(Number(new URL(url).port));
  const pool = new pg.Pool({
    connectionString: Object.assign(new URL(url), { port: proxy.port }).href,
    Client: pgClientWithSteps(steps, proxy),
    application_name: worker,
    max: poolSize,
    idleTimeoutMillis: 0,
  });
  pool.on('error', () => {});
  // The toolkit's own connections get this listener too.
  pool.on('connect', (client) => {
    client.on('error', () => {});
    client.connection.on('errorMessage', ({ code = '', message }: pg.DatabaseError) => {
      if (steps.hasBegun()) journal.write({ is: 'error', code, text: message });
    });
  });
  const real = postgres(pool, {
    schema: id,
    connections: Math.min(poolSize, 5),
    listen: scenario.listen,
    // Effectively disabled. Postgres measures this timeout in real time, so the test ends idle
    // transactions itself, by its manual clock.
    idleTransactionTimeoutMs: 3_600_000,
  });
  const database: typeof real = {
    openStore: (given) => real.openStore({ ...given, simulatedNowMs: clock.nowMs }),
  };
  return {
    connectOptions: {
      database: mistake === 'a relay that misses late commits' ? withWatermark(database) : database,
    },
    async transaction(work) {
      const client = await pool.connect();
      try {
        await client.query('BEGIN');
        const result = await work(client);
        await client.query('COMMIT');
        client.release();
        return result;
      } catch (error) {
        await client.query('ROLLBACK').then(() => client.release(), client.release);
        throw error;
      }
    },
    mark: (client, name) => client.query('INSERT INTO markers VALUES ($1, $2)', [id, name]),
    async increment(client, name, work) {
      const where = 'WHERE deployment = $1 AND name = $2';
      const { rows } = await client.query(`SELECT total FROM totals ${where}`, [id, name]);
      await work();
      await client.query(`UPDATE totals SET total = $3 ${where}`, [id, name, rows[0].total + 1]);
    },
    runFailingStatement: (client) => client.query('SELECT 1 / 0'),
    async countInUnit(client, consumer, messages) {
      const text = `SELECT FROM unnest($1::text[], $2::text[], $3::int[]) AS m (key, stream, seq)
        WHERE EXISTS (SELECT FROM ${id}.dedup WHERE id = m.key AND record::json ->> 'state' = 'done')
        OR EXISTS (SELECT FROM ${id}.cursors WHERE id = m.stream AND (record::json ->> 'last')::int >= m.seq)`;
      const { rows } = await client.query(text, [
        messages.map(({ key }) => dedupIdOf({ consumer, key })),
        messages.map(({ stream }) => stream && cursorKeyOf(consumer, stream)),
        messages.map(({ sequence }) => sequence),
      ]);
      return rows.length;
    },
    cut: (client, how) => proxy.arm(client.connection.stream as Socket, how),
    redirect: proxy.redirect,
    async close() {
      // This hangs if a client was never returned.
      await pool.end();
      proxy.close();
    },
  };
}

export const openDatabase = (parts: Parts): Promise<ApplicationDatabase> =>
  parts.store === 'postgres' ? openPostgres(parts) : openFirestore(parts);
