import pg from 'pg';
import { startRedisServer } from '../../../test/support/servers/redis-server.ts';
import { startPostgresServer } from '../../scripts/servers/postgres-server.ts';
import { slowUrl } from '../connect/slow-link.ts';
import { createEffects, firestoreStore, postgresStore, redisStore } from './stores.ts';

/** The server of a part's store. */
export type Server = {
  readonly store: typeof postgresStore | typeof firestoreStore;
  readonly url: string;
  /** The URL with added latency. */
  readonly workerUrl: string;
  /** Removes the data of the previous round. */
  reset?(): Promise<void>;
  /** Does the maintenance that publishing has caused, so that it is not measured. */
  settle?(): Promise<void>;
  /** The bytes of write-ahead log so far. */
  walBytes?(): Promise<number>;
  stop?(): Promise<void>;
};

async function query(url: string, text: string) {
  const client = new pg.Client(url);
  await client.connect();
  return (await client.query(text).finally(() => client.end())).rows;
}

async function startPostgres(latencyMs: number): Promise<Server> {
  // With full-page writes, the WAL would depend on the time of the last checkpoint.
  const settings = { full_page_writes: false, max_connections: 400 };
  const server = await startPostgresServer({ durable: true, settings });
  const url = new URL('/drain', server.url).href;
  return {
    store: postgresStore,
    url,
    workerUrl: await slowUrl(url, latencyMs),
    async reset() {
      await query(server.url, 'DROP DATABASE IF EXISTS drain');
      await query(server.url, 'CREATE DATABASE drain');
      await query(url, createEffects);
    },
    async settle() {
      // Like autovacuum, this skips empty tables, whose statistics would mislead the planner.
      const [{ tables }] = await query(
        url,
        `SELECT string_agg(relid::regclass::text, ', ') AS tables
          FROM pg_stat_user_tables WHERE pg_relation_size(relid) > 0`,
      );
      if (tables) await query(url, `VACUUM ANALYZE ${tables}`);
    },
    walBytes: async () =>
      Number((await query(url, "SELECT pg_current_wal_insert_lsn() - '0/0' AS bytes"))[0].bytes),
    stop: server.stop,
  };
}

async function startRedis(latencyMs: number): Promise<Server> {
  const { url, kill } = await startRedisServer();
  return { store: redisStore, url, workerUrl: await slowUrl(url, latencyMs), stop: kill };
}

export const servers = {
  postgres: startPostgres,
  redis: startRedis,
  /** Firestore is in the emulator, which always runs. */
  firestore: async (): Promise<Server> => ({ store: firestoreStore, url: '', workerUrl: '' }),
};
