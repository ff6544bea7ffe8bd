import type { BatchTransactions } from '../../../fifo/batch/store.ts';
import type { TransactionSettings } from '../../store/store.ts';
import type { Queryable } from '../connection/driver.ts';
import type { Server } from '../server.ts';
import { sql, statementOf } from '../sql.ts';
import type { Tables } from '../tables.ts';
import { commitStatement, lockStatement } from './commit-writes.ts';
import { lockedRow, nothing, openingOf, releaseSavepoint, transact } from './handler-attempt.ts';

/**
 * One transaction for a handler call, with the dedup records of its messages and the cursors of
 * their streams.
 */
export function postgresBatchTransactions<Client extends Queryable>(
  server: Server<Client>,
  tables: Tables,
  settings: TransactionSettings,
): BatchTransactions<Client> {
  return {
    allowsRenewals: true,
    rowLocks: server.claims,
    transact(ids, work, _keepMs, lock) {
      const opening = async (limits: string) => {
        const locked = await lock?.();
        return openingOf(
          limits,
          locked && lockStatement(server.settings, tables, locked, { limits }),
        );
      };
      return transact(server, { ...settings, owner: 'handler', opening }, async (attempt) => {
        if (lock) lockedRow(attempt);
        const markers =
          ids.length > 0
            ? await tables.dedup.read(ids, (select) => attempt.run(sql`${select} FOR UPDATE OF t`))
            : [];
        const writes = await attempt.withLoan((transaction) => work(markers, transaction));
        if (!writes) throw nothing;
        const read = new Map(ids.map((id, index) => [id, markers[index]]));
        const marks = { records: writes.records, read };
        attempt.closing.push(
          releaseSavepoint,
          statementOf(commitStatement(tables, marks, writes.cursors)),
        );
      });
    },
  };
}
