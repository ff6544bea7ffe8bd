/** Compares declarations with those of the release, whose tests do not use every name and default. */
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join, posix } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Release } from './decide-selection.ts';
import { breaksInTable } from './decide-tables.ts';
import { type CurrentCode, lostExports, moduleOf } from './imports.ts';
import type { Comparison } from './repository.ts';
import { breaksOf, interfaceOf } from './terraform-interface.ts';

const exportOf = async (folder: string, file: string, name: string): Promise<unknown> =>
  (await import(pathToFileURL(join(folder, file)).href))[name];

/** @param folder a new folder for the source of the release */
export async function compareInterfaces(
  root: string,
  folder: string,
  release: Release,
  { releasedFiles, currentFiles, extract }: Comparison,
  code: CurrentCode,
): Promise<string[]> {
  mkdirSync(folder);
  extract([], folder);
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'));
  const released = (path: string) => readFileSync(join(folder, path), 'utf8');
  const current = (path: string) => readFileSync(join(root, path), 'utf8');
  const breaks = lostExports(code.entries, released, current);

  for (const [name, file] of Object.entries(release.tables)) {
    const before = await exportOf(folder, file, name);
    if (!before) throw new Error(`The release has no ${name} in ${file}.`);
    const module = moduleOf(name, code.moves.get(file) ?? file, code);
    breaks.push(...breaksInTable(name, before, module && (await exportOf(root, module, name))));
  }

  for (const module of release.modules) {
    const isOwn = (path: string) => posix.matchesGlob(path, `${module}/*.tf`);
    if (!releasedFiles.some(isOwn)) throw new Error(`The release has no module in ${module}.`);
    const before = await interfaceOf(releasedFiles.filter(isOwn).map(released));
    const now = await interfaceOf(currentFiles.filter(isOwn).map(current));
    breaks.push(...breaksOf(before, now).map((line) => `${module}: ${line}.`));
  }
  return breaks;
}
