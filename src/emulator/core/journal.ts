import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import { deserialize, serialize } from 'node:v8';

/**
 * Persistent state. A service records each change as it happens and loads everything at startup. A
 * call is answered only after its changes are on disk.
 */
export type Journal = {
  /** All records of a kind, ordered by key. */
  load<Value>(kind: string): Iterable<readonly [key: string, value: Value]>;
  /**
   * Stores a record. The value is serialized only when the pending changes are written to disk, so
   * an object that changes several times before then is written once.
   */
  put(kind: string, key: string, value: unknown): void;
  delete(kind: string, key: string): void;
  /** Resolves once every change recorded so far is on disk; undefined if none is pending. */
  saved(): Promise<void> | undefined;
  close(): void;
};

/** The storage for an emulator without a data folder: it persists nothing. */
export const noJournal: Journal = {
  load: () => [],
  put: () => {},
  delete: () => {},
  saved: () => undefined,
  close: () => {},
};

const formatVersion = 2;

/**
 * A folder with one SQLite file. The changes of one event loop turn share a transaction, so that
 * concurrent calls share the cost.
 *
 * @throws Error if the folder cannot be written, is in use, or holds another format
 */
export function sqliteJournal(folder: string): Journal {
  const database = open(folder);
  const statements = {
    put: database.prepare(
      'INSERT INTO records (kind, key, value) VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET value = excluded.value',
    ),
    delete: database.prepare('DELETE FROM records WHERE kind = ? AND key = ?'),
  };
  /** Unwritten changes by kind, then by key. The value `undefined` deletes the record. */
  let pending = new Map<string, Map<string, unknown>>();
  let saving: Promise<void> | undefined;

  const record = (kind: string, key: string, value: unknown) => {
    pending.getOrInsertComputed(kind, () => new Map()).set(key, value);
    // Changes that no call waits for, such as a finished task, are written too. Callers of
    // `saved()` get any failure.
    save().catch(() => {});
  };
  const write = () => {
    if (pending.size === 0) return;
    database.exec('BEGIN');
    try {
      for (const [kind, changes] of pending) {
        for (const [key, value] of changes) {
          if (value === undefined) statements.delete.run(kind, key);
          else statements.put.run(kind, key, serialize(value));
        }
      }
      database.exec('COMMIT');
      pending = new Map();
    } catch (error) {
      // The SQLite transaction is rolled back, but `pending` keeps the changes in memory for the
      // next write. No call succeeds until its changes are on disk.
      if (database.isTransaction) database.exec('ROLLBACK');
      throw error;
    }
  };

  const save = () => {
    saving ??= new Promise<void>((resolve) => setImmediate(resolve)).then(() => {
      saving = undefined;
      write();
    });
    return saving;
  };

  return {
    *load<Value>(kind: string) {
      // A new statement each time, because loads of different kinds may be nested.
      for (const { key, value } of database
        .prepare('SELECT key, value FROM records WHERE kind = ? ORDER BY key')
        .iterate(kind))
        if (typeof key === 'string' && value instanceof Uint8Array)
          yield [key, deserialize(value) as Value] as const;
    },
    put: record,
    delete: (kind, key) => record(kind, key, undefined),
    saved: () => (pending.size === 0 ? undefined : save()),
    close() {
      try {
        write();
      } finally {
        database.close();
      }
    },
  };
}

function open(folder: string): DatabaseSync {
  const refused = (why: string) => new Error(`the data folder ${folder} ${why}`);
  let database: DatabaseSync | undefined;
  try {
    mkdirSync(folder, { recursive: true });
    // Loaded here, because only a data folder needs SQLite.
    const sqlite = process.getBuiltinModule('node:sqlite');
    database = new sqlite.DatabaseSync(join(folder, 'emulator.sqlite'));
    // Killing the process loses nothing: committed data has already reached the operating system.
    database.exec(
      'PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL;',
    );
    database.exec(
      'BEGIN IMMEDIATE; CREATE TABLE IF NOT EXISTS records (kind TEXT, key TEXT, value BLOB, PRIMARY KEY (kind, key)) WITHOUT ROWID',
    );
    const version = Number(database.prepare('PRAGMA user_version').get()?.user_version);
    if (version !== 0 && version !== formatVersion)
      throw refused(`holds format ${version}; this version reads ${formatVersion}`);
    database.exec(`PRAGMA user_version = ${formatVersion}; COMMIT`);
    return database;
  } catch (error) {
    database?.close();
    const reason = error instanceof Error ? error.message : String(error);
    if (/locked|busy/.test(reason)) throw refused('is in use by another emulator');
    throw reason.includes(folder) && reason.includes('holds format')
      ? error
      : refused(`cannot be written: ${reason}`);
  }
}
