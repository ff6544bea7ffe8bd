import type { ListedRecords, StreamRecords } from '../fifo/stream-records.ts';
import { storedName } from './decide.ts';
import type { Queryable } from './driver.ts';
import type { Server } from './server.ts';
import { sql } from './sql.ts';
import { hasId, storedOfRow, type Table } from './table.ts';
import type { Tables } from './tables.ts';
import { transactionScopeOf } from './transaction-scope.ts';

/** Sorts after every character of an id. */
const afterIds = '\x7f';

export function postgresStreamRecords(server: Server, tables: Tables): StreamRecords<Queryable> {
  const runIn = (transaction: Queryable | undefined) =>
    transaction ? transactionScopeOf(transaction).run : server.run;
  const listed = <R>(table: Table<R>): ListedRecords<R> => ({
    async list(prefix, limit, after) {
      const from = after ? sql`t.id > ${after}` : sql`t.id >= ${prefix}`;
      const found = await table.select(
        sql`${from} AND t.id < ${prefix + afterIds} AND t.record IS NOT NULL ORDER BY t.id LIMIT ${limit}`,
      );
      return found.map((one) => ({ ...storedOfRow(one), id: one.id }));
    },
    async remove(id, version) {
      // A transaction that has locked the row is about to change it.
      const isUnchanged = sql`t.id IN (SELECT t.id FROM ${table.name} t
        WHERE ${hasId([id])} AND t.version::text = ${version} FOR UPDATE SKIP LOCKED)`;
      return (await server.run(table.remove([id], isUnchanged))).length > 0;
    },
  });
  return {
    counters: listed(tables.streams),
    cursors: listed(tables.cursors),
    relayRecord: async (key, transaction) =>
      storedOfRow((await tables.relays.select(hasId([key]), { run: runIn(transaction) }))[0]),
    async delays(keys, transaction) {
      const how = { run: runIn(transaction), withBody: false };
      const found = await tables.delays.select(hasId(keys), how);
      return keys.map((key) => storedOfRow(found.find(({ id }) => id === key)));
    },
    async hasPending(stream, transaction) {
      const rows = await runIn(transaction)(sql`SELECT t.id FROM ${tables.outbox.name} t
        WHERE t.state = 'pending' AND t.stream <> '' AND t.stream = ${storedName(stream)} ORDER BY t.epoch, t.seq LIMIT 1`);
      return rows.length > 0;
    },
  };
}
