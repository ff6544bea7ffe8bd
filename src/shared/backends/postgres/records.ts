import { ToolkitError } from '../../core/errors.ts';
import type { RecordStore, Revised, Stored, Version } from '../../core/ports.ts';
import { bodyBytesOf, shareStatements } from './connection/shared-statements.ts';
import { storedName } from './decide.ts';
import { defaultLockTimeout, type Server, sharedWait } from './server.ts';
import { always, list, prepared, raw, type Sql, sql } from './sql.ts';
import { newVersion, storedOfRow, type Table, type Write } from './table.ts';

/** @throws RECORD_UNREADABLE */
export function checkedRecord<R extends Revised>(
  table: Pick<Table<R>, 'tableName'>,
  id: string,
  stored: Stored<R> | undefined,
) {
  if (!stored || (Number.isInteger(stored.record.rev) && typeof stored.record.runId === 'string'))
    return stored;
  throw new ToolkitError(
    'RECORD_UNREADABLE',
    `the row ${id} of table ${table.tableName} is not a toolkit record: it has no rev and runId`,
  );
}

/**
 * Inserts the records without an expected version if they are absent, and updates the others.
 * @returns the members of a `WITH` clause
 */
export function conditionalWrites<R>(
  table: Table<R>,
  writes: readonly Write<R>[],
  version: Version,
  condition: Sql,
): Sql {
  const created = writes.filter(({ expected }) => expected === undefined);
  const changed = writes.filter(({ expected }) => expected !== undefined);
  const creating = created[0] && table.insert(created, version, 'skip', condition);
  const changing = changed[0] && table.update(changed, version, condition);
  if (creating && changing)
    return sql`created AS (${creating}), changed AS (${changing}), put AS (TABLE created UNION ALL TABLE changed)`;
  return sql`put AS (${creating ?? changing ?? raw('SELECT NULL AS id WHERE false')})`;
}

/**
 * @param also further members of the `WITH` clause, in which `put` has the written ids
 * @param lockWaitOf limits the lock wait of a write that has a statement to itself
 * @param columns further columns of the result, which are evaluated for each written row
 * @returns a function that writes a record in a statement that it may share, and resolves to its
 * new version; `undefined` after a conflict
 */
export function sharePuts<R, W extends Write<R> = Write<R>>(
  server: Server,
  table: Table<R>,
  also: (writes: readonly W[]) => Sql = () => raw(''),
  lockWaitOf: (write: W) => Sql = () => defaultLockTimeout,
  columns: Sql = raw(''),
): (write: W) => Promise<Version | undefined> {
  const putAll = async (writes: readonly W[], condition: Sql) => {
    const version = newVersion();
    const rows = await server.run(
      prepared(
        sql`WITH ${conditionalWrites(table, writes, version, condition)}${also(writes)} SELECT id${columns} FROM put`,
      ),
    );
    const written = new Set(rows.map(({ id }) => id));
    // Protection: a row that was not written is a conflict.
    return writes.map(({ id }) => (written.has(storedName(id)) ? version : undefined));
  };
  return shareStatements(server.queue, {
    sizeOf: ({ id, record }) => ({ items: 1, bytes: bodyBytesOf(record), ids: [storedName(id)] }),
    sendAlone: async (write) => (await putAll([write], lockWaitOf(write)))[0],
    sendTogether: async (writes) =>
      (await putAll(writes, sharedWait)).map((response) => ({ response })),
  });
}

/** Without a `version`, any version of the row is deleted. */
type Removal = { readonly id: string; readonly version?: Version };

/**
 * @returns a function that deletes a row in a statement that it may share, and resolves to whether
 * that statement has deleted it
 */
export function shareRemovals<R>(
  server: Server,
  table: Table<R>,
): (removal: Removal) => Promise<boolean> {
  const removeAll = async (removals: readonly Removal[], condition: Sql) => {
    const ids = removals.map(({ id }) => id);
    const versions = list(removals.map(({ version }) => version ?? null));
    const expected = sql`(${versions})[array_position(${list(ids.map(storedName))}, t.id)]`;
    const rows = await server.run(
      table.remove(ids, sql`coalesce(t.version::text = ${expected}, true) AND ${condition}`),
    );
    const removed = new Set(rows.map(({ id }) => id));
    return ids.map((id) => removed.has(storedName(id)));
  };
  return shareStatements(server.queue, {
    sizeOf: ({ id }) => ({ items: 1, bytes: 0, ids: [storedName(id)] }),
    sendAlone: async (removal) => (await removeAll([removal], always)).includes(true),
    sendTogether: async (removals) =>
      (await removeAll(removals, sharedWait)).map((response) => ({ response })),
  });
}

/** @param write resolves to the new version; `undefined` after a conflict */
export function recordStoreOver<R extends Revised>(
  server: Server,
  table: Table<R>,
  write: (write: Write<R>) => Promise<Version | undefined>,
): RecordStore<R> {
  const get = async (id: string) => {
    const { row } = await server.read([[table, [id]]]);
    return checkedRecord(table, id, storedOfRow(table.found(row(table, id))));
  };
  return {
    get,
    async put(id, record, expected, keepMs) {
      const version = await write({
        id,
        record,
        keepMs,
        expected: expected === 'absent' ? undefined : expected,
      });
      return version === undefined ? { conflict: await get(id) } : { version };
    },
  };
}

/** A table as a record store. */
export const postgresRecordStore = <R extends Revised>(
  server: Server,
  table: Table<R>,
): RecordStore<R> => recordStoreOver(server, table, sharePuts(server, table));

/**
 * A record store whose puts do more, each in its own statement.
 * @param around makes the statement of a put from its write; it must return a row exactly if the
 * write does
 */
export function extendedRecordStore<R extends Revised>(
  server: Server,
  table: Table<R>,
  around: (write: Sql) => Sql,
): RecordStore<R> {
  return recordStoreOver(server, table, async (write) => {
    const version = newVersion();
    const writing =
      write.expected === undefined
        ? table.insert([write], version, 'skip', defaultLockTimeout)
        : table.update([write], version, defaultLockTimeout);
    return (await server.run(around(writing))).length > 0 ? version : undefined;
  });
}

/**
 * A record store that wakes the watches of its table, in all processes, after it has written a
 * record that `isWork`.
 * @param also further members of the `WITH` clause of each put, in which `written` has its row.
 * Such a put shares no statement
 */
export function notifyingRecordStore<R extends Revised>(
  server: Server,
  table: Table<R>,
  isWork: (record: R) => boolean,
  also?: Sql,
): RecordStore<R> {
  const storeWith = (columns: Sql) =>
    also
      ? extendedRecordStore(
          server,
          table,
          (write) => sql`WITH written AS (${write})${also} SELECT id${columns} FROM written`,
        )
      : recordStoreOver(server, table, sharePuts(server, table, undefined, undefined, columns));
  const plain = storeWith(raw(''));
  // Postgres delivers the equal notifications of one commit as one.
  const notifying = storeWith(sql`, ${server.notifying(table.tableName)} AS notified`);
  return {
    get: plain.get,
    async put(id, record, expected, keepMs) {
      if (!isWork(record)) return plain.put(id, record, expected, keepMs);
      const result = await notifying.put(id, record, expected, keepMs);
      if ('version' in result) server.changes.wake(table.tableName);
      return result;
    },
  };
}
