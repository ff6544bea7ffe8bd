import { postgresAddressOf, schemaOf } from '../runtime/config/decide-database.ts';
import { postgresOf } from '../runtime/open.ts';
import type { Environment } from '../shared/core/options.ts';
import { system } from '../shared/core/time.ts';
import { latestVersion, migrationScript } from '../shared/postgres/migrations.ts';
import { databaseFlagsOf } from './command-line/database-flags.ts';
import type { Invocation } from './command-line/invocation.ts';
import { commandLog } from './command-line/with-runtime.ts';

/** Brings the toolkit's schema to the version of this package, or prints the SQL that does. */
export async function runMigrate(
  { flags }: Invocation<'migrate'>,
  environment: Environment,
  print: (line: string) => void,
): Promise<void> {
  const databaseFlags = databaseFlagsOf(flags);
  const schema = schemaOf(environment, databaseFlags);
  const report = (answer: object, line: string) =>
    print(
      flags.json
        ? JSON.stringify({ migrate: { schema, version: latestVersion, ...answer } })
        : line,
    );
  if (flags.print) {
    // One statement without BEGIN, so that it also runs inside the transaction of a migration tool.
    const sql = `-- The schema ${schema} of pubsub-toolkit, version ${latestVersion}. It is safe to run again.\n${migrationScript(schema)}`;
    return report({ sql }, sql);
  }
  const address = postgresAddressOf(
    environment,
    databaseFlags,
    'migrate without --database-url or --print',
  );
  const store = (await postgresOf(address)).openStore({ system, log: commandLog() });
  try {
    const before = (await store.inspect.health?.())?.version;
    await store.migrate?.();
    const done =
      before === latestVersion
        ? 'is up to date, at'
        : before === 0
          ? 'was created, at'
          : `was migrated from version ${before} to`;
    report({ previousVersion: before }, `the schema ${schema} ${done} version ${latestVersion}`);
  } finally {
    await store.close();
  }
}
