import * as fc from 'fast-check';
import pg from 'pg';
import { expect, test } from 'vitest';
import {
  decideDatabase,
  explicitPostgresOf,
  publicUrlOf,
} from '../../../src/runtime/config/decide-database.ts';
import { connectionFault, urlFault } from '../../../src/shared/backends/postgres/connection/url.ts';
import { searchSize, seed } from '../../support/runner/seed.ts';

const url = 'postgres://shop:s3cret@127.0.0.1/shop';

test.each([
  ...['#', '/', '?'].map((mark) => [
    `postgres://shop:s3c${mark}ret@127.0.0.1/shop`,
    'has a raw #, / or ? in its password: percent-encode',
  ]),
  ['postgres://shop:s3c%abret@127.0.0.1/shop', '% as %25'],
  ['postgres://shop:s3cret/shop', 'invalid host or port'],
  ['postgres://shop:s3cret@127.0.0.1:99999/shop', 'invalid host or port'],
  ['postgres://shop:s3cret@::1/shop', 'IPv6 address in brackets'],
  ['postgres://shop:s3cret@a:5432,b:5432/shop', 'several hosts'],
  ['postgres://shop:s3cret@$HOST:$PORT/shop', 'not expanded'],
  ['postgres://shop:s3cret@project:us-central1:db/shop', '?host=/cloudsql/'],
  [`jdbc:${url}`, 'remove jdbc:'],
  [url.replace('postgres', 'postgresql+asyncpg'), "the driver's name"],
  [`"${url}`, 'remove the quotes'],
  [`“${url}”`, 'remove the quotes'],
  [`psql '${url}'`, 'remove the command'],
  [`DATABASE_URL=${url}`, "the variable's name"],
  ['$DATABASE_URL', 'not expanded'],
  ['host=127.0.0.1 password=s3cret', 'must begin with postgres://'],
])('%s is rejected with its cause, and without its password', (given = '', cause = '') => {
  for (const choose of [
    () => decideDatabase({}, { url: given }),
    () => explicitPostgresOf({ STORE: 'postgres', DATABASE_URL: given }),
  ]) {
    expect(choose).toThrow(cause);
    expect(choose).not.toThrow(/s3c|ret/);
  }
});

test('a URL is rejected only if pg cannot read it', async () => {
  const pieces = [...'a1:@/?#%& []=é,\\', '%41', '%2F', '%ab', '@/', '?host=', '?password='];
  const text = fc.string({ unit: fc.constantFrom(...pieces), maxLength: 4 });
  const isReadable = (connectionString: string) => {
    try {
      return Boolean(new pg.Client({ connectionString }));
    } catch {
      return false;
    }
  };
  await fc.assert(
    fc.property(text, text, text, (password, host, rest) => {
      const given = `postgres://shop:${password}@${host}/${rest}`;
      expect(urlFault(given) === undefined).toBe(isReadable(given));
    }),
    {
      seed,
      numRuns: searchSize({ usual: 1_000, search: 20_000 }),
      examples: [['', '%2F%ab', '?host=a']],
    },
  );
});

test.each([
  'postgres://shop:12/s3cret@127.0.0.1/shop',
  'postgres://shop:a@s3cret#b@127.0.0.1/shop',
  'postgres://shop:?s3cret@127.0.0.1/shop',
  'postgres://shop%3As3cret@127.0.0.1/shop',
  'postgres://127.0.0.1/shop&password=s3cret',
  'postgres://127.0.0.1/shop?user=shop?password=s3cret',
])('neither %s nor an error that quotes it is shown', (given) => {
  const error = Object.assign(new Error(given), { code: 'ENOTFOUND' });
  expect(connectionFault(given, error, true)).toMatch(/^the connection failed \(ENOTFOUND\)/);
  expect(connectionFault(given, error, true)).not.toContain('s3cret');
  expect(publicUrlOf(given)).toBeUndefined();
});

test.each([
  url,
  'postgres://shop:s3c@ret@127.0.0.1/shop',
  'postgres://127.0.0.1:5432/shop?user=robot@project.iam&password=a@b',
  'postgres://shop:s3cret@/shop?host=/cloudsql/project:us-central1:db',
])('an error of the network is reported as it is for %s', (given) => {
  expect(connectionFault(given, new Error('connect ECONNREFUSED'), true)).toBeUndefined();
});
