import type { Database } from '../../shared/backends/store/database.ts';
import type { EmbeddedEmulator } from '../context/ports.ts';

const byEmulator = new WeakMap<object, Map<string, Database<unknown> | undefined>>();

/**
 * The `database` of each project's latest connection to an embedded emulator, for the emulator's
 * console.
 */
export function databasesOf({
  tasks,
}: Pick<EmbeddedEmulator, 'tasks'>): Map<string, Database<unknown> | undefined> {
  return byEmulator.getOrInsertComputed(tasks, () => new Map());
}
