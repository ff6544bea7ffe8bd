import { imports, type Tier, tierOf } from './tiers.ts';

/**
 * Files that import `database-under-test.ts` and still run on Firestore alone, each with its
 * reason.
 */
export const firestoreOnly: Readonly<Record<string, string>> = {
  'test/execution/integration/contention.test.ts': 'Only Firestore gives a transaction a priority',
  'test/connect/integration/production.long.test.ts': 'Production mode changes nothing in Postgres',
  'test/console/integration/indexes.test.ts': 'On Postgres a migration creates every index',
  'test/console/integration/size.release.test.ts':
    'It counts billed reads; size.long.test.ts has the plans of Postgres',
  'test/console/e2e/size.release.test.ts': "It counts billed reads, in the emulator's own console",
  'test/terraform/roles.release.test.ts':
    'It is about the roles that Terraform grants on Firestore',
  'test/operator/e2e/pauses.release.test.ts': 'On Postgres, commands do not follow manual time',
  'test/operator/integration/backlog.long.test.ts':
    'On Postgres, commands do not follow manual time',
  'test/dedup/integration/transactional-sends.test.ts': 'It reads and writes Firestore documents',
  'test/fifo/integration/transactional-repeated-commits.test.ts':
    'On Postgres a transaction locks the cursor, and renews no lease',
  'test/fifo/integration/transactional-sends.test.ts': 'It rewrites a Firestore document',
  'test/outbox/integration/compact-streams.long.test.ts':
    'Only Firestore keeps messages in counters',
};

/** Whether a test file runs a second time, with Postgres as its database. */
export const runsOnPostgres = (path: string): boolean =>
  !(path in firestoreOnly) && imports(path, 'test/support/databases/database-under-test.ts');

/** A file in `test/backends/postgres/` is about Postgres alone, so it runs only there. */
export const runsOnFirestore = (path: string): boolean =>
  !(path.startsWith('test/backends/postgres/') && runsOnPostgres(path));

/**
 * The test files that `test:release` runs on Postgres as well as on Firestore. Each calls store
 * methods that the store contract tests do not cover, or has cases that apply only to Postgres.
 */
export const storeDependent: readonly string[] = [
  // These files test the queries for the console, the statistics and the list of registered
  // services.
  'test/console/integration/lists.release.test.ts',
  'test/console/integration/message.release.test.ts',
  'test/console/integration/failures-and-duplicates.release.test.ts',
  'test/console/integration/size.long.test.ts',
  'test/console/integration/stream.release.test.ts',
  'test/failures/integration/dead-letter-groups.long.test.ts',
  'test/operator/integration/history.release.test.ts',
  'test/operator/integration/overview.release.test.ts',
  'test/operator/integration/registry.release.test.ts',
  'test/connect/integration/changed-consumer.test.ts',
  'test/operator/integration/stats-size.release.test.ts',
  'test/operator/integration/waiting-states.long.test.ts',
  'test/emulator/integration/console-delayed.release.test.ts',
  // These files test retries, the delivery of delayed messages, forwarded streams, replays,
  // retention and erasure.
  'test/failures/integration/retries.release.test.ts',
  'test/failures/integration/stored-retries.test.ts',
  'test/failures/integration/large-bodies.test.ts',
  'test/connect/integration/release.long.test.ts',
  'test/fifo/integration/forwarded-order.test.ts',
  'test/fifo/integration/long-names.long.test.ts',
  'test/fifo/integration/subscription-recovery.release.test.ts',
  'test/fifo/integration/retention.release.test.ts',
  'test/operator/integration/erase.long.test.ts',
  // This file tests stored stream messages that are larger than a megabyte.
  'test/deployables/e2e/large-messages.release.test.ts',
  // These files test transactions and their commits.
  'test/connect/integration/forgotten-transaction.test.ts',
  'test/connect/integration/lost-commits.test.ts',
  'test/connect/integration/receive.release.test.ts',
  'test/connect/integration/rolled-back-calls.long.test.ts',
  'test/connect/integration/transactions.long.test.ts',
  'test/connect/integration/wrapped-transactions.test.ts',
  'test/delay/integration/cancel-in-transaction.long.test.ts',
  'test/outbox/integration/flush-epochs.test.ts',
  // These files test CLI commands.
  'test/cli/integration/writing-commands.release.test.ts',
  'test/cli/e2e/doctor-live-steps.release.test.ts',
  'test/cli/e2e/console.release.test.ts',
  'test/operator/e2e/consumer-remove.release.test.ts',
  'test/operator/e2e/copies.release.test.ts',
  'test/operator/e2e/erase.release.test.ts',
  'test/operator/e2e/removed-messages.release.test.ts',
  'test/operator/e2e/other-databases.release.test.ts',
];

/**
 * The test tier in which a file runs on Postgres. A file that also runs on Firestore runs on
 * Postgres only in `release` or `search`. In the faster tiers, `test/behaviour/` and the
 * Postgres-only files already cover that database.
 */
export function postgresTierOf(path: string): Tier {
  if (!runsOnFirestore(path)) return tierOf(path);
  return storeDependent.includes(path) ? 'release' : 'search';
}
