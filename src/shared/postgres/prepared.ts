import type { PoolClient, QueryResult } from 'pg';
import { hash } from '../core/message.ts';
import type { Clock, Log } from '../core/ports.ts';
import { isPreparedStatementLost, sqlStateOf } from './decide.ts';
import type { Statement } from './driver.ts';

/**
 * A plan that was made for a small table scans the whole table, so no plan is used for longer than
 * this.
 */
export const planLifetimeMs = 1_000;

/**
 * Runs the statements that every message needs as prepared statements, which saves the server from
 * parsing and planning them each time.
 */
export function createPreparedStatements(
  clock: Pick<Clock, 'monotonicMs'>,
  log: Log,
  isWanted: boolean,
) {
  const sessions = new WeakMap<PoolClient, { readonly isDirect: boolean; plannedAtMs: number }>();
  const names = new Map<string, string>();
  let isEnabled = isWanted;

  /** Derived from the text, because several stores may share a pool. */
  const nameOf = (text: string): string => {
    const name = names.get(text) ?? `ptk_${hash(text).slice(0, 32)}`;
    names.set(text, name);
    return name;
  };

  /**
   * A pooler announces a process id of its own, and may send each transaction to a different
   * session.
   */
  const inspect = async (client: PoolClient) => {
    const { rows } = await client.query('SELECT 1 WHERE pg_backend_pid() = $1', [
      Object(client).processID,
    ]);
    const session = { isDirect: rows.length > 0, plannedAtMs: clock.monotonicMs() };
    sessions.set(client, session);
    return session;
  };

  return async (
    client: PoolClient,
    { text, values, isPrepared }: Statement,
  ): Promise<QueryResult> => {
    const session =
      isPrepared && isEnabled ? (sessions.get(client) ?? (await inspect(client))) : undefined;
    if (!session?.isDirect) return client.query(text, values);
    if (clock.monotonicMs() - session.plannedAtMs >= planLifetimeMs) {
      await client.query('DISCARD PLANS');
      session.plannedAtMs = clock.monotonicMs();
    }
    try {
      return await client.query({ name: nameOf(text), text, values });
    } catch (error) {
      if (isEnabled && isPreparedStatementLost(sqlStateOf(error))) {
        isEnabled = false;
        log.warn(
          {},
          'a Postgres session has lost its prepared statements, so the toolkit no longer uses them; set prepare: false',
        );
      }
      throw error;
    }
  };
}
