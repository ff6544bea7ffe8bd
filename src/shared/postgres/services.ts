import type { Stored } from '../core/ports.ts';
import type { ServiceStore } from '../services/store.ts';
import type { Row } from './driver.ts';
import { postgresRecordStore } from './records.ts';
import type { Server } from './server.ts';
import { sql } from './sql.ts';
import { storedOfRow } from './table.ts';
import type { Tables } from './tables.ts';

const unreadable: Stored<unknown> = { record: {}, version: '', writtenAtMs: 0, nowMs: 0 };

/** The registry in the table `services`. */
export function postgresServiceStore(server: Server, { services }: Tables): ServiceStore {
  /** A row that is invalid JSON must not hide the others. */
  const storedIn = (row: Row): Stored<unknown> => {
    try {
      return storedOfRow(services.found(row)) ?? unreadable;
    } catch {
      return unreadable;
    }
  };
  return {
    ...postgresRecordStore(server, services),
    list: async (limit) =>
      (
        await server.run(
          sql`SELECT ${services.fields(false)} FROM ${services.name} t ORDER BY t.id LIMIT ${limit}`,
        )
      ).map(storedIn),
  };
}
