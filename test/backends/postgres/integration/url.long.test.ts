import { inspect } from 'node:util';
import { afterAll, beforeAll, expect, inject, test } from 'vitest';
import { runCli } from '../../../../src/cli/program.ts';
import { postgresAt } from '../../../../src/shared/backends/postgres/open.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { longProbe } from '../../../support/data/long-probe.ts';
import { newProjectId } from '../../../support/data/unique-names.ts';
import { dropSchemas, testPool } from '../../../support/databases/postgres-schemas.ts';
import { newSchema } from '../../../support/databases/postgres-stores.ts';
import { patientSystem } from '../../../support/time/patient-system.ts';

const { host, pathname } = new URL(inject('postgresUrl'));
const role = newSchema();
const password = 's3c@r et%';
const urlWith = (typed: string, path = pathname) => `postgres://${role}:${typed}@${host}${path}`;

beforeAll(() => testPool().query(`create role ${role} login password '${password}'`));
afterAll(async () => {
  await testPool().query(`drop role ${role}`);
  await dropSchemas();
});

async function connectTo(url: string): Promise<void> {
  const store = (await postgresAt(url)).openStore({ system: patientSystem, log: silentLog });
  try {
    await store.inspect.health?.();
  } finally {
    await store.close();
  }
}

test.each([
  ['raw characters that pg accepts', urlWith(password)],
  ['an encoded password', urlWith(encodeURIComponent(password))],
  ['an @ after the host', urlWith(encodeURIComponent(password), `${pathname}?owner=a@b`)],
])('a URL with %s connects', (_, url) => connectTo(url));

test.each([
  ['no password', `postgres://${role}@${host}${pathname}`, 'the URL has none'],
  ['an empty password', urlWith(''), 'the URL has none'],
  ['a wrong password', urlWith('s3c'), 'Check the user and the password'],
  ['a raw % before two digits', urlWith('s3c%41'), '% as %25'],
  ['a placeholder', urlWith('[s3c]'), 'in brackets or quotes'],
  ['a variable', urlWith('$S3C'), 'not expanded'],
  ['a raw #', urlWith('s3c#s3c'), '# as %23'],
  [
    'the end of the password as its database',
    urlWith(encodeURIComponent(password), `/s3c@${host}`),
    '/ as %2F',
  ],
  [
    'a password after the wrong separator',
    urlWith(encodeURIComponent(password), `${pathname}&password=s3c`),
    'in the wrong place',
  ],
])('a URL with %s fails with the fix, and without the password', async (_, url, fix) => {
  const error = await connectTo(url).catch((thrown) => thrown);
  expect(error.message).toContain(fix);
  expect(inspect(error, { depth: 6, showHidden: true })).not.toMatch(/s3c/i);
});

test('a command names the cause, whether Postgres is asked for or implied', async () => {
  const url = urlWith('s3c/s3c');
  await expect(runCli(['migrate', '--database-url', url], {}, () => {})).rejects.toThrow(
    '--database-url has a raw #, / or ?',
  );
  const statusAt = (DATABASE_URL: string) =>
    runCli(
      ['status'],
      { GOOGLE_CLOUD_PROJECT: newProjectId(), DATABASE_URL, ...longProbe },
      () => {},
    );
  await expect(statusAt(url)).rejects.toThrow('DATABASE_URL has a raw #, / or ?');
  await expect(statusAt(urlWith('s3c'))).rejects.toThrow('Check the user and the password');
});
