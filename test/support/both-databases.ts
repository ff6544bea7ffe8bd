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
 * The files whose second run, on Postgres, a release needs. Each calls store methods that the store
 * contract leaves out, or has cases for Postgres alone.
 */
export const storeDependent: readonly string[] = [
  // The queries of the console, the statistics and the registry.
  'test/contract/console-lists.release.test.ts',
  'test/contract/console-message.release.test.ts',
  'test/contract/console-once.release.test.ts',
  'test/contract/console-size.long.test.ts',
  'test/contract/console-stream.release.test.ts',
  'test/contract/dead-letter-groups.long.test.ts',
  'test/contract/overview.release.test.ts',
  'test/contract/registry.release.test.ts',
  'test/contract/stats-size.release.test.ts',
  'test/emulator/console-delayed.release.test.ts',
  // Retries, release targets, forwarded streams, replays, retention and erasure.
  'test/contract/connect-retries.release.test.ts',
  'test/contract/connect-stored-retries.test.ts',
  'test/contract/connect-release.long.test.ts',
  'test/contract/connect-forwarded-order.test.ts',
  'test/contract/subscription-recovery.release.test.ts',
  'test/contract/connect-stream-retention.release.test.ts',
  'test/contract/erase.long.test.ts',
  // Transactions and their commits.
  'test/contract/connect-lost-commits.test.ts',
  'test/contract/connect-receive.release.test.ts',
  'test/contract/connect-transactions.long.test.ts',
  'test/contract/connect-wrapped-transactions.test.ts',
  'test/contract/flush-epochs.test.ts',
  'test/contract/inbox-fifo-repeated-commits.test.ts',
  // Commands.
  'test/e2e/console-command.release.test.ts',
  'test/e2e/consumer-remove.release.test.ts',
  'test/e2e/erase.release.test.ts',
  'test/e2e/exact-counts.release.test.ts',
  'test/e2e/other-databases.release.test.ts',
];

/**
 * The tier of a file's run on Postgres. No second run is quick or long, because the behaviour table
 * and the files that run only on Postgres cover that database in those tiers.
 */
export function postgresTierOf(path: string): Tier {
  if (!runsOnFirestore(path)) return tierOf(path);
  return storeDependent.includes(path) ? 'release' : 'search';
}
