import type { Clock } from '../../../core/ports.ts';
import { pause } from '../../../core/time.ts';
import type { Driver, Row, Statement } from '../connection/driver.ts';
import { raiseDurability } from '../connection/durability.ts';
import { prepared, raw, type Sql, sql, statementOf } from '../sql.ts';

/**
 * Identifies one run of one server. After a crash or a failover, a new transaction may get the id
 * of a transaction that was lost. Crash recovery can keep the start time, but resets the
 * statistics.
 */
const serverRun = `concat(extract(epoch FROM pg_postmaster_start_time()), ' ', extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()))`;

/** Without this call, a transaction keeps the statistics that it has read first. */
const freshStatistics = 'pg_stat_clear_snapshot()';

/**
 * How many writes of a transaction return its identity, which is slow to read before Postgres 15. A
 * publish takes two if another process has numbered the stream last.
 */
export const identifyingWrites = 2;

/**
 * Run this before COMMIT, which it makes durable. The id is null if the transaction has written
 * nothing.
 */
export const identifyTransaction: Statement = {
  text: `SELECT pg_current_xact_id_if_assigned()::text AS transaction_id, ${serverRun} AS server FROM ${freshStatistics} WHERE ${raiseDurability} IS NOT NULL`,
  values: [],
};

/** Extends a write that returns `transactionIdColumn` to the columns of `identifyTransaction`. */
export function identifying(write: Sql): Sql {
  const { queries, main = write } = write.clauses ?? {};
  // Postgres runs a query that nothing reads last, and that query may wait for a lock.
  const names = queries
    ? statementOf(queries).text.matchAll(/(\w+) AS \(\s*(?:INSERT|UPDATE) /g)
    : [];
  const areWritten = [...names].map(([, name]) => ` AND (SELECT count(*) FROM ${name}) >= 0`);
  const extended = sql`WITH ${queries ? sql`${queries}, ` : raw('')}ptk_rows AS (${main})
    SELECT ptk_rows.*, ${raw(serverRun)} AS server FROM ptk_rows, ${raw(freshStatistics)}
    WHERE true${raw(areWritten.join(''))}`;
  return write.isPrepared ? prepared(extended) : extended;
}

const timeoutMs = 10_000;
const pollMs = 200;

/**
 * Finds out, on another connection, what became of a transaction whose COMMIT got no response.
 * @param identity from `identifyTransaction`
 */
export async function commitStatusOf(
  query: Driver['query'],
  clock: Clock,
  identity: Row,
): Promise<'committed' | 'aborted' | 'unknown'> {
  const { transaction_id: id = null, server = null } = identity;
  // Protection: the outcome of a commit without a response is looked up.
  if (id === null) return 'aborted';
  const text = `SELECT CASE WHEN ${serverRun} = $1 THEN pg_xact_status($2::text::xid8) END AS status`;
  const untilMs = clock.monotonicMs() + timeoutMs;
  while (clock.monotonicMs() < untilMs) {
    const [row] = await query({ text, values: [server, id] }).catch(() => []);
    if (row?.status === 'committed' || row?.status === 'aborted') return row.status;
    if (row?.status === null) break;
    await pause(clock, pollMs);
  }
  return 'unknown';
}
