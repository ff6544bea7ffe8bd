import type { Firestore } from '@google-cloud/firestore';
import { onTestFinished } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { fromWire } from '../../../src/shared/backends/firestore/records.ts';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import type { Driver, Statement } from '../../../src/shared/backends/postgres/connection/driver.ts';
import { poolDriver } from '../../../src/shared/backends/postgres/connection/pool.ts';
import { migrationScript } from '../../../src/shared/backends/postgres/migrations/migration-sql.ts';
import { settingsOf } from '../../../src/shared/backends/postgres/options.ts';
import { serverOf } from '../../../src/shared/backends/postgres/server.ts';
import { raw } from '../../../src/shared/backends/postgres/sql.ts';
import { postgresStore } from '../../../src/shared/backends/postgres/store.ts';
import { newVersion, type Table } from '../../../src/shared/backends/postgres/table.ts';
import { createTables } from '../../../src/shared/backends/postgres/tables.ts';
import type { Store } from '../../../src/shared/backends/store/store.ts';
import type { System } from '../../../src/shared/core/ports.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { type Planted, writeDocuments } from '../data/full-console.ts';
import { patientSystem } from '../time/patient-system.ts';
import { onPostgres } from './database-under-test.ts';
import { schemaOf, testPool } from './postgres-schemas.ts';

type Fields = Record<string, unknown>;

export type StoreUnderTest = {
  readonly store: Store<unknown>;
  /**
   * Writes records directly, bypassing the toolkit. On both databases they are given in Firestore's
   * format, under paths such as `ptk-cursors/billing~s`.
   */
  plant(documents: Iterable<Planted>): Promise<void>;
  /**
   * The records of a collection or table. Timestamps are returned as milliseconds, in fields such
   * as `dueAtMs`.
   */
  records(collection: string): Promise<Fields[]>;
  /** Sets fields of the records that `where` accepts. */
  change(collection: string, fields: Fields, where?: (record: Fields) => boolean): Promise<void>;
  /** The SQL statements that the store has sent to Postgres outside transactions. */
  readonly statements: Statement[];
  /** Resolves once the database schema exists. */
  ready(): Promise<void>;
  close(): Promise<void>;
};

type Parts = {
  readonly projectId: string;
  readonly system: System;
  /** Called only on Firestore; the caller closes the client. */
  readonly firestore: () => Firestore;
  readonly prefix?: string;
  /** The emulator's clock. If set, the Postgres store uses it instead of the server's clock. */
  readonly time?: { nowMs(): number };
};

/** A project's store on the database under test, with its schema. */
export const storeUnderTest = (parts: Parts): StoreUnderTest =>
  onPostgres ? inPostgres(parts) : inFirestore(parts);

/**
 * Opens the store that a toolkit connection uses, and closes it after the test.
 * @param time the emulator's clock, if the test advances it manually
 */
export function storeOf(ptk: Toolkit, time?: Parts['time']): StoreUnderTest {
  const opened = storeUnderTest({
    projectId: ptk.projectId,
    system: patientSystem,
    firestore: () => ptk.firestore,
    ...(time && { time }),
  });
  onTestFinished(opened.close);
  return opened;
}

const recordOf = (fields: object): Fields =>
  fromWire({ ...fields }, (value) =>
    value instanceof Date ? value.getTime() : Object(value).toMillis?.(),
  );

function inFirestore({ firestore, system, prefix = '' }: Parts): StoreUnderTest {
  const db = firestore();
  const documents = async (collection: string) =>
    (await db.collection(`${prefix}${collection}`).get()).docs;
  return {
    store: firestoreStore(db, system.clock, prefix) as Store<unknown>,
    plant: (planted) => writeDocuments(db, planted, prefix),
    records: async (collection) =>
      (await documents(collection)).map((document) => recordOf(document.data())),
    async change(collection, fields, where = () => true) {
      for (const document of await documents(collection))
        if (where(recordOf(document.data()))) await document.ref.update(fields);
    },
    statements: [],
    ready: async () => {},
    close: async () => {},
  };
}

function inPostgres({ projectId, system, time }: Parts): StoreUnderTest {
  const settings = settingsOf({ schema: schemaOf(projectId) });
  const parts = { system, log: silentLog, simulatedNowMs: time && (() => time.nowMs()) };
  const plain = poolDriver(testPool(), settings, parts);
  const migrated = plain.transaction('toolkit', ({ script }) =>
    script(migrationScript(settings.schema)),
  );
  const statements: Statement[] = [];
  const driver: Driver = {
    ...plain,
    query(statement) {
      statements.push(statement);
      return migrated.then(() => plain.query(statement));
    },
    transaction: (...args) => migrated.then(() => plain.transaction(...args)),
  };
  const store = postgresStore(driver, settings, parts);
  const server = serverOf(driver, settings, parts);
  const tables = Object.values(createTables(server)) as unknown as Table<Fields>[];
  const tableOf = (collection: string) => {
    const table = tables.find(
      ({ tableName }) => `ptk-${tableName.replace('_', '-')}` === collection,
    );
    if (!table) throw new Error(`no table is named after ${collection}`);
    return table;
  };
  const write = async (
    table: Table<Fields>,
    rows: readonly { readonly id: string; readonly record: Fields }[],
  ) => {
    const writes = rows.map(({ id, record }) => ({ id, record, keepMs: 'forever' as const }));
    await server.run(table.insert(writes, newVersion(), 'replace', raw('true')));
  };
  const all = (collection: string) => tableOf(collection).select(raw('true ORDER BY t.id'));
  return {
    store: store as Store<unknown>,
    async plant(planted) {
      const rows = [...planted].map(([path, fields]) => ({
        collection: path.split('/')[0] ?? '',
        id: path.split('/')[1] ?? '',
        fields,
      }));
      for (const [collection, own = []] of Object.entries(
        Object.groupBy(rows, (row) => row.collection),
      ))
        await write(
          tableOf(collection),
          own.map(({ id, fields }) => ({ id, record: recordOf(fields) })),
        );
    },
    records: async (collection) => (await all(collection)).map(({ record }) => record),
    async change(collection, fields, where = () => true) {
      const chosen = (await all(collection)).filter(({ record }) => where(record));
      await write(
        tableOf(collection),
        chosen.map(({ id, record }) => ({ id, record: { ...record, ...recordOf(fields) } })),
      );
    },
    statements,
    ready: () => migrated,
    close: () => migrated.then(store.close),
  };
}
