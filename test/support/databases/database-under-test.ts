/**
 * A test file that imports this module, directly or through another file of `test/`, runs twice: on
 * Firestore, and on Postgres in the project `*-postgres`. `both-databases.ts` lists the exceptions.
 * Register a test that is about one database alone under `if (onFirestore)` or `if (onPostgres)`,
 * with the reason.
 */
import { inject } from 'vitest';
import type { ConnectOptions, Toolkit } from '../../../src/connect/api.ts';
import { postgres } from '../../../src/entry/postgres.ts';
import { newPool, schemaOf } from './postgres-schemas.ts';

declare module 'vitest' {
  interface ProvidedContext {
    database: 'postgres' | undefined;
  }
}

/** Identifies where a test's data is stored. `firestore` is unused on Postgres. */
export type Project = Pick<Toolkit, 'projectId' | 'firestore'>;

export const onPostgres = inject('database') === 'postgres';
export const onFirestore = !onPostgres;

export const numberings = ['outbox', 'compact'] as const;

/**
 * The options that make `connect` use a project's database. On Postgres each call has a new pool,
 * as another process would.
 */
export const databaseOptions = (
  projectId: string,
  isPostgres = onPostgres,
): Pick<ConnectOptions, 'database'> =>
  isPostgres ? { database: postgres(newPool(), { schema: schemaOf(projectId) }) as never } : {};

/**
 * The environment variables that make a command or the console use a project's database. They are
 * needed in addition to the emulator's variables.
 */
export const databaseEnvironment = (projectId: string): Record<string, string> =>
  onPostgres ? { DATABASE_URL: inject('postgresUrl'), DATABASE_SCHEMA: schemaOf(projectId) } : {};
