import type { Config } from '../../runtime/config/config.ts';
import { publicUrlOf } from '../../runtime/config/decide-database.ts';
import { printable } from './printable.ts';

/** The project and database that a command looks at. It holds no password. */
export function whereOf({ projectId, settings, postgres, emulators }: Config) {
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
