import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { type Exception, relax } from './decide-exceptions.ts';
import type { Release } from './decide-selection.ts';
import { adaptImports, type CurrentCode, entriesOf, exportedNames } from './imports.ts';
import type { Comparison } from './repository.ts';

/** A folder with the current product, and with the tests, tools, examples and manual of a release. */
export interface Workspace {
  readonly code: CurrentCode;
  /** The text of a file as it was released, or undefined if the file comes from the working tree. */
  releasedText(file: string): string | undefined;
  /**
   * Writes the released files with these exceptions and no others, and with paths to the current code.
   * @returns a line for each import that the current code does not have
   */
  write(exceptions: readonly Exception[]): string[];
}

const isModule = (path: string) => /\.(ts|mjs)$/.test(path);

/** Links each package, so that the caches in `node_modules` stay in the workspace. */
function linkPackages(from: string, to: string): void {
  mkdirSync(to);
  for (const name of readdirSync(from))
    if (name === '.bin' || !name.startsWith('.')) symlinkSync(join(from, name), join(to, name));
}

export function createWorkspace(
  root: string,
  folder: string,
  release: Release,
  { releasedFiles, currentFiles, moves, releasedText, extract, shareHistory }: Comparison,
): Workspace {
  const isReleased = (path: string) => release.files.some((each) => posix.matchesGlob(path, each));
  // A module that has since moved into `test/` was a helper of the released tests.
  const fromRelease = new Set(
    releasedFiles.filter((path) => isReleased(path) || moves.get(path)?.startsWith('test/')),
  );
  const successors = new Set([...fromRelease].map((path) => moves.get(path)));
  const current = currentFiles.filter((path) => !isReleased(path));
  // Tests of upgrades take earlier releases from the history.
  shareHistory(folder);
  extract([...fromRelease], folder);
  for (const path of current) cpSync(join(root, path), join(folder, path));
  linkPackages(join(root, 'node_modules'), join(folder, 'node_modules'));
  writeFileSync(join(folder, release.buildSetup), 'export default () => {};\n');

  const read = (path: string) => readFileSync(join(folder, path), 'utf8');
  const code: CurrentCode = {
    exports: new Map(
      current
        .filter((path) => isModule(path) && !successors.has(path))
        .map((path) => [path, exportedNames(read(path))]),
    ),
    moves,
    entries: entriesOf(releasedText('package.json'), read('package.json')),
    // The NestJS example imports without extensions.
    isFixed: (path) => fromRelease.has(path) || fromRelease.has(`${path}.ts`),
  };
  const originals = new Map([...fromRelease].filter(isModule).map((path) => [path, read(path)]));
  return {
    code,
    releasedText: (file) => (fromRelease.has(file) ? releasedText(file) : undefined),
    write(exceptions) {
      for (const { file } of exceptions) if (!originals.has(file)) originals.set(file, read(file));
      return [...originals].flatMap(([file, original]) => {
        const relaxed = relax(file, original, exceptions);
        const { text, missing } = isModule(file)
          ? adaptImports(file, relaxed, code)
          : { text: relaxed, missing: [] };
        writeFileSync(join(folder, file), text);
        return missing.map((name) => `${file}: no module exports ${name}`);
      });
    },
  };
}
