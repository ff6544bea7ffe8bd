import { expect, test } from 'vitest';
import {
  type DatabaseFlags,
  type DatabaseProbe,
  decideDatabase,
  explicitPostgresOf,
  publicUrlOf,
} from '../../../src/runtime/config/decide-database.ts';
import { readEnvironment, readSettings } from '../../../src/runtime/config/settings.ts';
import type { Environment } from '../../../src/shared/core/options.ts';

const url = 'postgres://shop:s3cret@127.0.0.1/shop';
const DATABASE_URL = url;
const schema = 'pubsub_toolkit';

test.each<[Environment, DatabaseFlags, DatabaseProbe | undefined, boolean]>([
  [{ DATABASE_URL }, {}, undefined, true],
  [{ DATABASE_URL: ` "${url}" `, STORE: 'redis' }, {}, 'schema', true],
  [{ DATABASE_URL, STORE: ' Postgres', FIRESTORE_DATABASE: 'x' }, {}, 'no schema', false],
  [
    { DATABASE_URL: 'mysql://x', STORE: 'firestore', FIRESTORE_DATABASE: 'x' },
    { url },
    'no driver',
    false,
  ],
])('%j with %j means Postgres', (environment, flags, look, isImplied) => {
  expect(decideDatabase(readEnvironment(environment), flags, look)).toEqual({
    database: 'postgres',
    address: { url, schema },
    isImplied,
  });
});

test('--database-schema overrides DATABASE_SCHEMA and selects Postgres', () => {
  const environment = { DATABASE_URL, DATABASE_SCHEMA: 'a' };
  expect(decideDatabase(environment)).toMatchObject({ address: { schema: 'a' } });
  expect(decideDatabase(environment, { schema: 'b' }, 'no schema')).toMatchObject({
    address: { schema: 'b' },
    isImplied: false,
  });
});

test.each<Environment>([{}, { DATABASE_URL: '' }, { DATABASE_URL, STORE: 'firestore' }])(
  '%j means Firestore',
  (environment) => {
    expect(decideDatabase(environment)).toEqual({ database: 'firestore' });
  },
);

test.each<[Environment, DatabaseProbe | undefined, string]>([
  [{ DATABASE_URL: 'mysql://shop:s3cret@127.0.0.1/shop' }, undefined, 'begins with postgres://'],
  [{ DATABASE_URL, FIRESTORE_DATABASE: 'x' }, undefined, 'set STORE=postgres'],
  [{ DATABASE_URL }, 'no schema', 'pubsub-toolkit migrate'],
  [{ DATABASE_URL, DATABASE_SCHEMA: 'public' }, undefined, 'pass --database-schema'],
  [{ DATABASE_URL }, 'no driver', 'npm install pg'],
  [{ DATABASE_URL, STORE: 'redis' }, 'no schema', 'unset DATABASE_URL'],
])('%j with %s means Firestore, with a warning', (environment, look, fix) => {
  const choice = decideDatabase(environment, {}, look);
  expect(choice).toEqual({ database: 'firestore', warning: expect.stringContaining(fix) });
  expect(JSON.stringify(choice)).not.toContain('s3cret');
});

test.each<[Environment, DatabaseFlags, RegExp]>([
  [{ STORE: 'postgres' }, {}, /^DATABASE_URL is not set; STORE=postgres needs it$/],
  [{}, { schema: 'a' }, /^DATABASE_URL is not set; --database-schema needs it$/],
  [
    { STORE: 'postgres', DATABASE_URL: 'mysql://a:s3cret@b' },
    {},
    /^DATABASE_URL is not a Postgres URL; [^@]*$/,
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
