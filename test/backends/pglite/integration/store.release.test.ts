import { PGlite } from '@electric-sql/pglite';
import { afterAll, describe, onTestFinished, test } from 'vitest';
import { postgres } from '../../../../src/entry/postgres.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { patientSystem } from '../../../support/time/patient-system.ts';
import { reusedSchemas } from '../../support/postgres-reused-schemas.ts';
import { storeContract } from '../../support/store-suite.ts';

const db = await PGlite.create();
afterAll(() => db.close());
let schemas = 0;
const nextSchema = reusedSchemas({
  run: (script) => db.exec(script),
  newName: () => `store_${++schemas}`,
});

describe('Store on PGlite', () =>
  storeContract({ test }, async () => {
    const schema = await nextSchema();
    const store = postgres(db, { schema, pollMs: 20 }).openStore({
      system: patientSystem,
      log: silentLog,
    });
    onTestFinished(() => store.close());
    await db.exec(`create table ${schema}.effects (id text primary key)`);
    return {
      store,
      write: (transaction, id) =>
        transaction.query(`insert into ${schema}.effects values ($1)`, [id]),
      isWritten: async (id) =>
        (await db.query(`select from ${schema}.effects where id = $1`, [id])).rows.length === 1,
    };
  }));
