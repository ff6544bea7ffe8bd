import { accessSync, constants, globSync } from 'node:fs';
import { delimiter, join } from 'node:path';

/** Returns the path of the first executable with this name in the directories of `path`. */
export function findProgram(name: string, path = process.env.PATH ?? ''): string | undefined {
  return path
    .split(delimiter)
    .map((directory) => join(directory, name))
    .find(isExecutable);
}

/**
 * Returns the directory of Postgres's programs. Debian and Ubuntu put only wrappers such as
 * `pg_ctlcluster` on PATH, and there the newest installed version is chosen.
 */
export function findPostgresDirectory(): string | undefined {
  const debian = findProgram('pg_ctlcluster') ? globSync('/usr/lib/postgresql/*/bin') : [];
  debian.sort((a, b) => b.localeCompare(a, 'en', { numeric: true }));
  // A package of client programs may contain initdb without the server.
  return [...debian, ...(process.env.PATH ?? '').split(delimiter)].find((directory) =>
    ['initdb', 'postgres'].every((name) => findProgram(name, directory)),
  );
}

function isExecutable(file: string): boolean {
  try {
    accessSync(file, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
