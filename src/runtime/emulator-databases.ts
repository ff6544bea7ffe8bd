import type { Database } from '../shared/store/database.ts';
import type { EmbeddedEmulator } from './ports.ts';

const byEmulator = new WeakMap<object, Map<string, Database<unknown> | undefined>>();

/** By project, the `database` of the latest connection to an embedded emulator, which the emulator's console shows. */
export function databasesOf({ tasks }: Pick<EmbeddedEmulator, 'tasks'>): Map<string, Database<unknown> | undefined> {
  const databases = byEmulator.get(tasks) ?? new Map<string, Database<unknown> | undefined>();
  byEmulator.set(tasks, databases);
  return databases;
}
