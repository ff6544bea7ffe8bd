import { expect, test } from 'vitest';
import { emptyDatabase } from './empty-database.ts';

test('the owner is not a superuser, and the unprivileged user can do only what is granted', async () => {
  const { runSql } = await emptyDatabase();
  const expectDenied = (user: string, sql: string) =>
    expect(runSql(user, sql), sql).rejects.toMatchObject({ code: '42501' });
  expect(await runSql('postgres', 'TABLE pg_stat_user_tables')).toEqual([]);
  await expectDenied('postgres', 'CREATE USER other SUPERUSER');
  await expectDenied('postgres', "ALTER SYSTEM SET work_mem = '8MB'");

  await runSql('postgres', 'CREATE TABLE ledger (line serial)');
  for (const sql of [
    'CREATE SCHEMA own',
    'CREATE TABLE own ()',
    'CREATE USER other',
    'TABLE ledger',
  ])
    await expectDenied('app', sql);

  const insert = 'INSERT INTO ledger DEFAULT VALUES; TABLE ledger';
  await runSql('postgres', 'GRANT SELECT, INSERT ON ledger TO app');
  await expectDenied('app', insert);
  await runSql('postgres', 'GRANT USAGE ON ledger_line_seq TO app');
  expect(await runSql('app', insert)).toEqual([{ line: 1 }]);
});
