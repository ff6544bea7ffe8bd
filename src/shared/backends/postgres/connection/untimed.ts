import type { Pool } from 'pg';
import type { Backend } from './cancel.ts';
import type { WatchConnection } from './dead-connections.ts';
import type { RunScript } from './driver.ts';
import { queryRows } from './rows.ts';

/**
 * Changes settings for the session, unless a pooler shares it: a pooler announces a process id of
 * its own. Settings that the server does not have are left out.
 */
const setting = `SELECT set_config(name, $2, false) FROM pg_catalog.pg_settings
  WHERE name = ANY ($1) AND pg_backend_pid() = $3`;

const timeouts = [
  'statement_timeout',
  'lock_timeout',
  'transaction_timeout',
  'idle_session_timeout',
];

/** Runs `work` on a connection without timeouts, and then ends `pool`. */
export async function onUntimedConnection<T>(
  pool: Pool,
  watch: WatchConnection,
  work: (run: RunScript) => Promise<T>,
): Promise<T> {
  try {
    const client = await pool.connect();
    let backend: Backend | undefined;
    const stopWatching = watch(client, () => backend);
    try {
      // The URL overrides the pool's options, and a query has its own timeout only from pg 8.13.
      Object(client).connectionParameters.query_timeout = false;
      const set = (names: readonly string[], value: string) =>
        client.query(setting, [names, value, Object(client).processID]);
      const { rowCount: isDirect } = await set(timeouts, '0');
      if (isDirect) backend = { pid: String(Object(client).processID) };
      // The server then ends a statement whose client has gone. Some platforms reject this setting.
      await set(['client_connection_check_interval'], '1000').catch(() => {});
      return await work(async (text) => (await queryRows(client, { text })).at(-1) ?? []);
    } finally {
      stopWatching();
      client.release(true);
    }
  } finally {
    await pool.end();
  }
}
