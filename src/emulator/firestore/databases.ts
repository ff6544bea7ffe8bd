import type { CallParts } from '../core/grpc.ts';
import { createDatabase, type Database, type DatabaseParts } from './database.ts';
import { databaseJournal, type KeptDatabase, keptDatabases } from './journaled.ts';
import { checkDatabase, checkParent, databaseOf } from './paths.ts';

/** All databases. A database is created on first use. */
export type Databases = ReturnType<typeof createDatabases>;

export type DatabasesParts = CallParts &
  Pick<DatabaseParts, 'lockTimeoutMs' | 'production' | 'countCommit'>;

export function createDatabases({ faults, journal, ...parts }: DatabasesParts) {
  const databases = new Map<string, Database>();
  const open = (name: string, kept?: KeptDatabase): Database => {
    const abortsNext = () =>
      faults.roll('abort-transaction', { rpc: 'Firestore.Commit', resource: name }) !== undefined;
    const own = { name, journal: databaseJournal(journal, name), kept, abortsNext };
    const database = createDatabase({ ...parts, ...own });
    databases.set(name, database);
    return database;
  };
  const named = (name: string) => databases.get(name) ?? open(checkDatabase(name));
  for (const kept of keptDatabases(journal)) open(kept.name, kept);
  return {
    named,
    /** The database that contains `parent`, which is a document or the database's document root. */
    above(parent: string): Database {
      const name = databaseOf(parent);
      checkParent(name, parent);
      return named(name);
    },
    known: (): ReadonlyMap<string, Database> => databases,
    close(): void {
      for (const { close } of databases.values()) close();
    },
    /** Deletes the named database, or all databases, including persisted data. */
    reset(only?: string): void {
      for (const [name, { erase }] of [...databases]) {
        if (only !== undefined && name !== only) continue;
        erase();
        databases.delete(name);
      }
    },
  };
}
