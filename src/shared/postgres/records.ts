import { ToolkitError } from '../core/errors.ts';
import type { RecordStore, Revised, Stored, Version } from '../core/ports.ts';
import { impatient, type Server } from './server.ts';
import { type Sql, sql } from './sql.ts';
import { newVersion, type Table, type Write } from './table.ts';

/** Writes a record if it has the expected version, or is absent. */
export const conditionalWrite = <R>(
  table: Table<R>,
  write: Omit<Write<R>, 'expected'>,
  expected: Version | 'absent',
  version: Version,
  condition = impatient,
) =>
  expected === 'absent' ? table.insert([write], version, 'skip', condition) : table.update([{ ...write, expected }], version, condition);

/** @throws RECORD_UNREADABLE */
export function checkedRecord<R extends Revised>(table: Pick<Table<R>, 'tableName'>, id: string, stored: Stored<R> | undefined) {
  if (!stored || (Number.isInteger(stored.record.rev) && typeof stored.record.runId === 'string')) return stored;
  throw new ToolkitError(
    'RECORD_UNREADABLE',
    `the row ${id} of table ${table.tableName} is no record of this toolkit: it has no rev and runId`,
  );
}

/**
 * A table as a record store.
 * @param around makes the statement of a put from its write; it must return a row exactly if the write does
 */
export function postgresRecordStore<R extends Revised>(
  server: Server,
  table: Table<R>,
  around: (write: Sql, record: R) => Sql = (write) => write,
): RecordStore<R> {
  const get = async (id: string) => checkedRecord(table, id, (await table.read([id]))[0]);
  return {
    get,
    async put(id, record, expected, keepMs) {
      const version = newVersion();
      const written = await server.run(around(conditionalWrite(table, { id, record, keepMs }, expected, version), record));
      return written.length > 0 ? { version } : { conflict: await get(id) };
    },
  };
}

/** A record store that wakes the watches of its table, in all processes, after it has written a record that `isWork`. */
export function notifyingRecordStore<R extends Revised>(server: Server, table: Table<R>, isWork: (record: R) => boolean): RecordStore<R> {
  const { get, put } = postgresRecordStore(server, table, (write, record) =>
    isWork(record) ? sql`WITH written AS (${write}) SELECT ${server.notifying(table.tableName)} AS notified FROM written` : write,
  );
  return {
    get,
    async put(id, record, expected, keepMs) {
      const result = await put(id, record, expected, keepMs);
      if (isWork(record) && 'version' in result) server.changes.wake(table.tableName);
      return result;
    },
  };
}
