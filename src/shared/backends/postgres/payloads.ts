import type { PayloadStore } from '../../core/ports.ts';
import { isReadable, refuseUnreadable } from '../../core/records.ts';
import { isPayload } from '../../delay/payloads.ts';
import { defaultLockTimeout, type Server } from './server.ts';
import { type Sql, sql, withQueries } from './sql.ts';
import { hasId, newVersion } from './table.ts';
import type { Tables } from './tables.ts';
import { type TransactionScope, transactionIdColumn } from './transactions/scope.ts';

const insertPayloadSql =
  (
    payloads: Tables['payloads'],
    ...[{ id, sha256 }, data, keepMs]: Parameters<PayloadStore['put']>
  ) =>
  (condition: Sql): Sql =>
    payloads.insert(
      [{ id, record: { v: 1, sha256, message: { data } }, keepMs }],
      newVersion(),
      'extend',
      condition,
    );

/**
 * Large bodies in the table `payloads`, each in one row. Writing different bytes under an existing
 * id replaces the payload.
 */
export function postgresPayloadStore({ run }: Server, { payloads }: Tables): PayloadStore {
  return {
    async put(...payload) {
      await run(insertPayloadSql(payloads, ...payload)(defaultLockTimeout));
    },
    async get(ref) {
      const [stored] = await payloads.read([ref.id], run);
      if (stored) refuseUnreadable(stored.record, 'the payload');
      const data = stored?.record.message?.data;
      return data && isPayload(ref, data) ? data : undefined;
    },
    async remove({ id }) {
      const [found] = await payloads.select(hasId([id]), { withBody: false });
      // A payload that a later version wrote is left to its expiry.
      if (found && isReadable(found.record))
        await run(
          payloads.remove([id], sql`t.version::text = ${found.version} AND ${defaultLockTimeout}`),
        );
    },
  };
}

/** The same store, whose `put` is part of a transaction. */
export const postgresPayloadsWithin = (
  server: Server,
  tables: Tables,
  inside: TransactionScope,
): PayloadStore => ({
  ...postgresPayloadStore(server, tables),
  async put(...payload) {
    await inside.write((isOpen) =>
      withQueries(
        sql`put AS (${insertPayloadSql(tables.payloads, ...payload)(isOpen)})`,
        sql`SELECT ${transactionIdColumn} FROM put`,
      ),
    );
  },
});
