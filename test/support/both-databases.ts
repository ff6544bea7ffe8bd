import { imports } from './tiers.ts';

/** Files that import `database-under-test.ts` and still run on Firestore alone, each with its reason. */
export const firestoreOnly: Readonly<Record<string, string>> = {
  'test/contract/compact.test.ts': 'Postgres has no compact streams',
  'test/contract/connect-redrive.test.ts': 'Postgres has no compact streams',
};

/** Whether a test file runs a second time, with Postgres as its database. */
export const runsOnPostgres = (path: string): boolean => !(path in firestoreOnly) && imports(path, 'test/support/database-under-test.ts');

/** A file named `postgres-*` is about Postgres alone, so it runs only there. */
export const runsOnFirestore = (path: string): boolean => !(path.includes('/postgres-') && runsOnPostgres(path));
