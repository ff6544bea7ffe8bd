import { imports, type Tier, tierOf } from './tiers.ts';

/**
 * Files that import `database-under-test.ts` and still run on Firestore alone, each with its
 * reason.
 */
export const firestoreOnly: Readonly<Record<string, string>> = {
  'test/contract/connect-contention.test.ts': 'Only Firestore gives a transaction a priority',
  'test/contract/connect-production.long.test.ts': 'Production mode changes nothing in Postgres',
  'test/contract/console-indexes.test.ts': 'On Postgres a migration creates every index',
  'test/contract/console-size.release.test.ts':
    'It counts billed reads; console-size.long.test.ts has the plans of Postgres',
  'test/e2e/console-size.release.test.ts': "It counts billed reads, in the emulator's own console",
  'test/terraform/roles.release.test.ts':
    'It is about the roles that Terraform grants on Firestore',
  'test/e2e/pauses.release.test.ts': 'On Postgres, commands do not follow manual time',
  'test/contract/compact.long.test.ts': 'Postgres has no compact streams',
  'test/contract/connect-redrive-compact.long.test.ts': 'Postgres has no compact streams',
};

/** Whether a test file runs a second time, with Postgres as its database. */
export const runsOnPostgres = (path: string): boolean =>
  !(path in firestoreOnly) && imports(path, 'test/support/database-under-test.ts');

/** A file named `postgres-*` is about Postgres alone, so it runs only there. */
export const runsOnFirestore = (path: string): boolean =>
  !(path.includes('/postgres-') && runsOnPostgres(path));

/**
 * The tier of a file's run on Postgres. The second run of a file is release, because the behaviour
 * table and the `postgres-*` files cover Postgres in the earlier tiers.
 */
export const postgresTierOf = (path: string): Tier =>
  runsOnFirestore(path) ? 'release' : tierOf(path);
