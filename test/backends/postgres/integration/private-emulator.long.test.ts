import { spawnSync } from 'node:child_process';
import { PGlite } from '@electric-sql/pglite';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../../src/connect/connect.ts';
import { postgres } from '../../../../src/entry/postgres.ts';
import { temporarySchemaOf } from '../../../../src/shared/backends/postgres/temporary.ts';
import type { Database } from '../../../../src/shared/backends/store/database.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { newPool, testPool } from '../../../support/databases/postgres-schemas.ts';
import { newSchema } from '../../../support/databases/postgres-stores.ts';

async function start(database: Database<unknown>) {
  const ptk = await connect({ projectId: 'shop', emulator: true, database, log: silentLog });
  onTestFinished(() => ptk.close());
  const handled: unknown[] = [];
  const subscription = await ptk.subscribe('orders', ({ key }) => void handled.push(key));
  const publish = (key: string) => ptk.publish('orders', { key, stream: 's', text: '' });
  return { ptk, handled, subscription, publish };
}

/** Short enough to stay whole in the name of a temporary schema. */
const shortSchema = () => `s${newSchema().slice(-20)}`;
const listing = (schema: string) =>
  `select nspname as name from pg_namespace where starts_with(nspname, '${schema}')`;

test.each(['a server', 'PGlite'])(
  'on %s, a stream runs after a restart that has lost a message, and no schema stays',
  async (kind) => {
    const [schema, db] = [shortSchema(), kind === 'PGlite' ? new PGlite() : undefined];
    onTestFinished(() => db?.close());
    const database = db ? postgres(db, { schema }) : postgres(newPool(), { schema });
    const first = await start(database);
    await first.publish('placed');
    await first.ptk.settled();
    await first.subscription.close();
    await first.publish('lost');
    await first.ptk.close();

    const second = await start(database);
    await second.publish('sent');
    await expect.poll(() => second.handled).toEqual(['sent']);
    await second.ptk.close();
    const { rows } = await (db?.query(listing(schema)) ?? testPool().query(listing(schema)));
    expect(rows).toEqual([]);
  },
);

test('a start drops the schema of a killed process, and no other', async () => {
  const schema = shortSchema();
  const ofProcess = (pid: number) =>
    temporarySchemaOf(schema, '').replace(`_${process.pid}_`, `_${pid}_`);
  const killed = ofProcess(spawnSync(process.execPath, ['--version']).pid);
  const kept = [schema, ofProcess(process.ppid), killed.replace(/_test_\w{8}/, '_test_00000000')];
  await testPool().query([killed, ...kept].map((name) => `create schema ${name}`).join(';'));
  onTestFinished(async () => void (await testPool().query(`drop schema ${kept.join()}`)));

  await start(postgres(newPool(), { schema }));
  const names = (await testPool().query(listing(schema))).rows.map(({ name }) => name);
  expect(names).not.toContain(killed);
  expect(names).toEqual(expect.arrayContaining(kept));
});

test('a role that may not create a schema is refused, and told the grant', async () => {
  await expect(start(postgres(newPool({ options: '-c role=pg_monitor' })))).rejects.toMatchObject({
    code: 'INVALID_SETTINGS',
    message: expect.stringMatching(/^emulator: true.*GRANT CREATE ON DATABASE/),
  });
});
