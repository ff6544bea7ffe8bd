import { expect, test } from 'vitest';
import {
  type DatabaseFlags,
  decideDatabase,
  explicitPostgresOf,
  publicUrlOf,
} from '../../../src/runtime/config/decide-database.ts';
import { readEnvironment, readSettings } from '../../../src/runtime/config/settings.ts';
import type { Environment } from '../../../src/shared/core/options.ts';

const url = 'postgres://shop:s3cret@127.0.0.1/shop';
const DATABASE_URL = url;
const schema = 'pubsub_toolkit';

test.each<[Environment, DatabaseFlags]>([
  [{ DATABASE_URL }, {}],
  [{ DATABASE_URL, FIRESTORE_DATABASE: 'x' }, {}],
  [{ DATABASE_URL: ` "${url}" `, STORE: 'redis' }, {}],
  [{ DATABASE_URL, STORE: ' Postgres' }, {}],
  [{ DATABASE_URL: 'mysql://x', STORE: 'firestore' }, { url }],
])('%j with %j means Postgres', (environment, flags) => {
  expect(decideDatabase(readEnvironment(environment), flags)).toEqual({ url, schema });
});

test('--database-schema overrides DATABASE_SCHEMA and selects Postgres', () => {
  const environment = { DATABASE_URL, DATABASE_SCHEMA: 'a' };
  expect(decideDatabase(environment)?.schema).toBe('a');
  expect(decideDatabase({ ...environment, STORE: 'firestore' }, { schema: 'b' })?.schema).toBe('b');
});

test.each<Environment>([
  {},
  { DATABASE_URL: '' },
  { DATABASE_URL: 'mysql://x', STORE: 'firestore' },
])('%j means Firestore', (environment) => {
  expect(decideDatabase(environment)).toBeUndefined();
});

test.each<[Environment, DatabaseFlags, RegExp]>([
  [{ STORE: 'postgres' }, {}, /^DATABASE_URL is not set; STORE=postgres needs it$/],
  [{}, { schema: 'a' }, /^DATABASE_URL is not set; --database-schema needs it$/],
  [
    { STORE: 'postgres', DATABASE_URL: 'mysql://a:s3cret@b' },
    {},
    /^DATABASE_URL is not a Postgres URL; [^@]*$/,
  ],
  [
    { DATABASE_URL: 'mysql://a:s3cret@b' },
    {},
    /^DATABASE_URL is not a Postgres URL; [^@]* Firestore, set STORE=firestore$/,
  ],
  [
    { DATABASE_URL, DATABASE_SCHEMA: 'public', STORE: 'redis' },
    {},
    /^DATABASE_SCHEMA is "public"; .* Firestore, unset DATABASE_URL$/,
  ],
  [{ DATABASE_SCHEMA: 'public' }, { url }, /^DATABASE_SCHEMA is "public"; it must be up to 63/],
  [{ DATABASE_URL }, { schema: 'a"b' }, /^--database-schema is /],
  [{ DATABASE_URL }, { url: '' }, /^--database-url is not a Postgres URL/],
])('%j with %j is refused', (environment, flags, message) => {
  expect(() => decideDatabase(environment, flags)).toThrow(message);
});

test('a deployable uses Postgres only with STORE=postgres, and ignores unused variables', () => {
  expect(explicitPostgresOf({ DATABASE_URL })).toBeUndefined();
  expect(explicitPostgresOf({ DATABASE_URL, STORE: 'postgres' })).toEqual({ url, schema });
  expect(() =>
    readSettings('doctor', { DATABASE_URL: 'file:dev.db # local', DATABASE_SCHEMA: 'a # b' }),
  ).not.toThrow();
});

test.each([
  [url, 'postgres://shop@127.0.0.1/shop'],
  [
    'postgres://127.0.0.1/shop?password=s3cret&sslmode=require',
    'postgres://127.0.0.1/shop?sslmode=require',
  ],
  ['postgres://shop:12/s3cret@127.0.0.1/shop', undefined],
  ['postgres://shop:s3#cret@127.0.0.1/shop', undefined],
])('%s is shown as %s', (given, shown) => {
  expect(publicUrlOf(given)).toBe(shown);
});
