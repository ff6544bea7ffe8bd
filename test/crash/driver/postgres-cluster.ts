import pg from 'pg';
import { openNetwork } from '../../support/servers/network.ts';
import { startPostgresServer } from '../../support/servers/postgres-server.ts';
import { until } from '../../support/time/until.ts';

const settings = { max_connections: 600, autovacuum: false };

const applicationTables = `
  CREATE TABLE markers (deployment text, name text);
  CREATE TABLE totals (deployment text, name text, total int, PRIMARY KEY (deployment, name))`;

export type Cluster = Awaited<ReturnType<typeof startCluster>>;

/**
 * Starts the Postgres server of a test run, and returns functions that inject server faults.
 * Disposing of `stack` closes everything.
 */
export async function startCluster(stack: AsyncDisposableStack) {
  const start = async (more?: { readonly standbyOf: string }) => {
    const server = await startPostgresServer({ settings, ...more });
    stack.defer(server.stop);
    const pool = new pg.Pool({ connectionString: server.url, max: 2 }).on('error', () => {});
    stack.defer(() => pool.end());
    return { ...server, pool };
  };
  let primary = await start();
  const query = async (text: string, values?: unknown[]) =>
    (await primary.pool.query(text, values)).rows;
  await query(applicationTables);

  return {
    query,
    url: () => primary.url,
    /** Sends SIGKILL to the server, and starts it again on the same data. */
    crash: () => primary.restart(),
    /**
     * Ends a worker's idle transactions, as Postgres's idle timeout would if it followed the test's
     * manual clock.
     */
    endIdleTransactions: (worker: string) =>
      query(
        `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
          WHERE application_name = $1 AND state LIKE 'idle in transaction%'`,
        [worker],
      ),
    /**
     * Adds a synchronous standby, and promotes it.
     * @param whileLagging runs while the standby receives nothing, so its commits wait and are lost
     * @returns the port of the new primary
     */
    async failOver(whileLagging: () => Promise<unknown>): Promise<number> {
      const replication = await openNetwork();
      stack.defer(replication.close);
      replication.leadTo(primary.port);
      const standby = await start({
        standbyOf: Object.assign(new URL(primary.url), { port: replication.port }).href,
      });
      await query("ALTER SYSTEM SET synchronous_standby_names = '*'");
      await query('SELECT pg_reload_conf()');
      await until('the standby is synchronous and has caught up', async () => {
        const found = await query(
          "SELECT FROM pg_stat_replication WHERE sync_state = 'sync' AND flush_lsn >= pg_current_wal_flush_lsn()",
        );
        return found.length > 0;
      });
      replication.silence();
      await whileLagging();
      await primary.shutDown();
      await replication.cut();
      primary = standby;
      const [{ promoted }] = await query('SELECT pg_promote() AS promoted');
      if (!promoted) throw new Error('the standby was not promoted');
      return primary.port;
    },
  };
}
