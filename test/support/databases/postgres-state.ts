import { textOf } from '../../../src/shared/core/errors.ts';
import { system, withTimeout } from '../../../src/shared/core/time.ts';

type Query = (text: string) => Promise<readonly Record<string, unknown>[]>;

const mostRows = 20;
/**
 * A diagnostic query needs a timeout, because it may wait for the same lock that has stopped the
 * workers.
 */
const queryTimeoutMs = 20_000;

/**
 * Lists the locks. The text of each statement is left out, because it may contain a message's
 * payload.
 */
const locks = `
  SELECT pid, application_name AS worker, state, wait_event, pg_blocking_pids(pid) AS blocked_by,
    round(extract(epoch FROM now() - xact_start))::int AS open_seconds,
    ARRAY(
      SELECT DISTINCT concat_ws(' ', CASE WHEN NOT granted THEN 'waits for' END, mode, locktype, c.oid::regclass)
      FROM pg_locks l LEFT JOIN pg_class c ON c.oid = l.relation
      WHERE l.pid = a.pid AND locktype <> 'virtualxid' AND (c.relkind IS DISTINCT FROM 'i' OR NOT granted)
    ) AS locks
  FROM pg_stat_activity a
  WHERE backend_type = 'client backend' AND pid <> pg_backend_pid() AND pid IN (SELECT pid FROM pg_locks)
  ORDER BY xact_start`;

/**
 * Lists each consumer's position in each stream. Streams that are blocked, failing, leased or have
 * waiting messages come first.
 */
const cursorsIn = (schema: string): string => `
  SELECT consumer, stream, last_sequence::int, attempts::int, parked::int, blocked_reason, error_name,
    nullif(r ->> 'runId', '') AS leased_by, r -> 'wait' AS wait, updated_at
  FROM ${schema}.cursors_view v, ${schema}.cursors t, ${schema}.view_record(t.record) r
  WHERE v.consumer = ${schema}.view_name(split_part(t.id, '~', 1))
    AND v.stream = ${schema}.view_name(split_part(t.id, '~', 2))
  ORDER BY parked > 0 OR attempts > 0 OR v.blocked_at IS NOT NULL OR r ->> 'runId' <> '' DESC, updated_at DESC`;

/**
 * Lists the messages that wait for a retry. `retries_view` filters deduplication records by the
 * server's real clock, and so misses those of a test. They are read from their table instead.
 */
const retriesIn = (schema: string): string => `
  SELECT 'stored retry' AS kind, consumer, key, stream, attempts::int, next_attempt_at, error_name, updated_at
  FROM ${schema}.retries_view
  UNION ALL SELECT t.retrying_kind, t.retrying_consumer, r ->> 'key', r #>> '{seqRef,stream}',
    (r ->> 'attempts')::int, NULL, r #>> '{failure,name}', t.written_at
  FROM ${schema}.dedup t, ${schema}.view_record(t.record) r WHERE t.retrying_kind IN ('failed', 'waiting')
  ORDER BY updated_at`;

/** Lists the locks of a server, and the cursors and retries of one schema. It never rejects. */
export async function describePostgres(query: Query, schema: string): Promise<string[]> {
  const lines: string[] = [];
  const queries = { locks, cursors: cursorsIn(schema), retries: retriesIn(schema) };
  for (const [name, text] of Object.entries(queries))
    try {
      const rows = await withTimeout(system.clock, queryTimeoutMs, 'Postgres', query(text));
      const shown = rows.slice(0, mostRows).map((row) => `  ${JSON.stringify(row)}`);
      lines.push(`${name}: ${shown.length} of ${rows.length}`, ...shown);
    } catch (error) {
      lines.push(`${name}: unreadable: ${textOf(error)}`);
    }
  return lines;
}
