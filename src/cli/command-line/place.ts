import type { Config } from '../../runtime/config/config.ts';
import { type PostgresAddress, publicUrlOf } from '../../runtime/config/decide-database.ts';
import type { Environment } from '../../shared/core/options.ts';
import { printable } from '../../shared/core/printable.ts';

type Located = Pick<Config, 'projectId' | 'postgres'> & {
  readonly settings: Pick<Config['settings'], 'FIRESTORE_DATABASE' | 'COLLECTION_PREFIX'>;
  readonly emulators: Pick<Config['emulators'], 'pubsub' | 'firestore'>;
};

/** Describes the project and database that a command uses. The result holds no password. */
export function whereOf({ projectId, settings, postgres, emulators }: Located) {
  const database = postgres
    ? {
        kind: 'Postgres',
        name: publicUrlOf(postgres.url) ?? 'DATABASE_URL',
        schema: postgres.schema,
      }
    : { kind: 'Firestore', name: settings.FIRESTORE_DATABASE, prefix: settings.COLLECTION_PREFIX };
  return {
    project: projectId,
    database,
    isEmulator: Boolean(emulators.pubsub || (!postgres && emulators.firestore)),
  };
}

export type Where = ReturnType<typeof whereOf>;

/**
 * Describes the project and database from the environment variables alone, for a command that has
 * not opened its database or could not open it.
 */
export const whereIn = (environment: Environment, postgres: PostgresAddress | undefined): Where =>
  whereOf({
    projectId: environment.GOOGLE_CLOUD_PROJECT ?? '',
    postgres,
    settings: {
      FIRESTORE_DATABASE: environment.FIRESTORE_DATABASE || '(default)',
      COLLECTION_PREFIX: environment.COLLECTION_PREFIX ?? '',
    },
    emulators: {
      pubsub: environment.PUBSUB_EMULATOR_HOST,
      firestore: environment.FIRESTORE_EMULATOR_HOST,
    },
  });

export function placeLine({
  project,
  database: { kind, name, schema, prefix },
  isEmulator,
}: Where): string {
  const parts = [
    project && `project ${project}${isEmulator ? ' (emulator)' : ''}`,
    `${kind} database ${name}`,
    schema && `schema ${schema}`,
    prefix && `prefix ${prefix}`,
  ];
  return printable(parts.filter(Boolean).join(', '));
}
