import type { RecordScans } from '../store/scans.ts';
import { isUnchanged, listedRecords } from './listed-records.ts';
import { defaultLockTimeout, type Server } from './server.ts';
import { sql } from './sql.ts';
import { hasId, newVersion, type Table } from './table.ts';
import type { Tables } from './tables.ts';

export function postgresScans(server: Server, tables: Tables): RecordScans {
  const { run } = server;
  const replaceable = <R>(table: Table<R>) => ({
    ...listedRecords(server, table, false),
    async replace(id: string, record: R, expected: string, keepMs: number | 'forever') {
      const write = { id, record, expected, keepMs };
      const rows = await run(table.update([write], newVersion(), isUnchanged(table, id, expected)));
      return rows.length > 0;
    },
  });
  const payloads = listedRecords(server, tables.payloads, false);
  return {
    outbox: replaceable(tables.outbox),
    parked: replaceable(tables.parked),
    delays: listedRecords(server, tables.delays),
    retries: listedRecords(server, tables.retries),
    deadLetters: listedRecords(server, tables.deadLetters),
    dedup: listedRecords(server, tables.dedup),
    consumers: listedRecords(server, tables.consumers),
    services: listedRecords(server, tables.services),
    relays: listedRecords(server, tables.relays),
    payloads: {
      list: (limit, after) => payloads.list('', limit, after),
      async firstLine(id) {
        const [row] = await run(
          sql`SELECT encode(substring(t.body FOR position(decode('0a', 'hex') IN t.body)), 'base64') AS line
            FROM ${tables.payloads.name} t WHERE ${hasId([id])}`,
        );
        const line = row && Buffer.from(row.line ?? '', 'base64').toString();
        return line?.slice(0, -1);
      },
      async remove(id, version) {
        if (version !== undefined) return payloads.remove(id, version);
        await run(tables.payloads.remove([id], defaultLockTimeout));
        return true;
      },
    },
  };
}
