import type { PoolClient } from 'pg';
import { hash } from '../../../core/message.ts';
import type { Clock, Log, System } from '../../../core/ports.ts';
import { isPreparedStatementLost, postgresStoreError, sqlStateOf } from '../decide.ts';
import type { Command, Row, Statement } from './driver.ts';
import { queryRows } from './rows.ts';
import { scriptOf } from './scripts.ts';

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
  { clock, randomId }: Pick<System, 'randomId'> & { readonly clock: Pick<Clock, 'monotonicMs'> },
  log: Log,
  isWanted: boolean,
) {
  const direct = new WeakMap<PoolClient, boolean>();
  const plannedAtMs = new WeakMap<PoolClient, number>();
  const names = new Map<string, string>();
  let isEnabled = isWanted;

  /** Derived from the text, because several stores may share a pool. */
  const nameOf = (text: string): string =>
    names.getOrInsertComputed(text, () => `ptk_${hash(text).slice(0, 32)}`);

  /**
   * A pooler announces a process id of its own, and may send each transaction to a different
   * session.
   */
  const inspect = async (client: PoolClient) => {
    const { rows } = await client.query('SELECT 1 WHERE pg_backend_pid() = $1', [
      Object(client).processID,
    ]);
    direct.set(client, rows.length > 0);
    return rows.length > 0;
  };

  /** @returns whether the session's plans must be discarded now */
  const arePlansOld = (client: PoolClient): boolean => {
    const nowMs = clock.monotonicMs();
    const isOld = nowMs - (plannedAtMs.get(client) ?? nowMs) >= planLifetimeMs;
    if (isOld || !plannedAtMs.has(client)) plannedAtMs.set(client, nowMs);
    return isOld;
  };

  const disableIfLost = (error: unknown): never => {
    if (!isPreparedStatementLost(sqlStateOf(error))) throw error;
    if (isEnabled)
      log.warn(
        {},
        'a Postgres session has lost its prepared statements, so the toolkit no longer uses them; set prepare: false',
      );
    isEnabled = false;
    throw postgresStoreError(error);
  };

  return {
    /** @param checkOpen throws if the statement's transaction has ended during the preparations */
    async execute(
      client: PoolClient,
      { text, values, isPrepared }: Statement,
      checkOpen?: () => void,
    ): Promise<readonly Row[]> {
      const prepares = isPrepared && isEnabled && (direct.get(client) ?? (await inspect(client)));
      if (prepares && arePlansOld(client)) await client.query('DISCARD PLANS');
      checkOpen?.();
      if (!prepares) return (await queryRows(client, { text, values })).at(-1) ?? [];
      const [rows = []] = await queryRows(client, { name: nameOf(text), text, values }).catch(
        disableIfLost,
      );
      return rows;
    },
    /**
     * Sends commands in one round trip.
     * @param isDirect whether the connection is known to have no pooler
     * @returns the rows of each command
     */
    async executeAll(client: PoolClient, commands: readonly Command[], isDirect: boolean) {
      const prepares = isDirect && isEnabled;
      if (isDirect) direct.set(client, true);
      // Last, because an isolation level must come before any other statement.
      const last = prepares && arePlansOld(client) ? ['DISCARD PLANS'] : [];
      const script = scriptOf([...commands, ...last], prepares ? { client, randomId } : undefined);
      const results = await queryRows(client, { text: script.text }).catch(disableIfLost);
      script.confirm();
      return script.indexes.slice(0, commands.length).map((index) => results[index] ?? []);
    },
  };
}
