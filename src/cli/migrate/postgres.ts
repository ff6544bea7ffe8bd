import { decideDatabase, schemaOf } from '../../runtime/config/decide-database.ts';
import { postgresOf } from '../../runtime/open.ts';
import { migrationScript } from '../../shared/backends/postgres/migrations/migration-sql.ts';
import { latestVersion } from '../../shared/backends/postgres/migrations/migrations.ts';
import { invalid } from '../../shared/core/errors.ts';
import { system } from '../../shared/core/time.ts';
import { databaseFlagsOf } from '../command-line/database-flags.ts';
import { UsageError } from '../command-line/failure.ts';
import type { Context, Invocation } from '../command-line/invocation.ts';
import { whereIn } from '../command-line/place.ts';
import { commandLog } from '../command-line/with-runtime.ts';

/** Brings the toolkit's schema to the version of this package, or prints the SQL that does. */
export async function migratePostgres(
  { flags, dialog }: Invocation<'migrate'>,
  { environment, print }: Context,
): Promise<void> {
  if (flags.project !== undefined)
    throw new UsageError('--project needs --firestore; DATABASE_URL chooses a Postgres database');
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
  const address = decideDatabase(environment, databaseFlags);
  if (!address)
    throw invalid(
      `${environment.DATABASE_URL ? 'STORE is firestore' : 'DATABASE_URL is not set'}; migrate needs a Postgres database, --firestore or --print`,
    );
  dialog?.announce(whereIn(environment, address));
  const store = (await postgresOf(address)).openStore({ system, log: commandLog() });
  try {
    const before = (await store.inspect.health?.())?.version;
    let hasWorked = false;
    const onProgress = (text: string) => {
      hasWorked = true;
      if (!flags.json) print(text);
    };
    await store.migrate?.({ isComplete: true, onProgress });
    const version = Math.max(before ?? 0, latestVersion);
    report(
      { version, previousVersion: before },
      `the schema ${schema} ${outcomeOf(before, hasWorked)} version ${version}`,
    );
  } finally {
    await store.close();
  }
}

function outcomeOf(before: number | undefined, hasWorked: boolean): string {
  if (before === 0) return 'was created, at';
  if (before !== undefined && before < latestVersion)
    return `was migrated from version ${before} to`;
  return hasWorked ? 'was updated, and stays at' : 'is up to date, at';
}
