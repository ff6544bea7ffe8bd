import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { textOf } from '../src/shared/core/errors.ts';

/** What 0.1.0 offered works today as it did, so today's types describe it. */
export type Released = typeof import('../src/entry/index.ts') &
  typeof import('../src/entry/firestore.ts') &
  typeof import('../src/entry/streams.ts') &
  typeof import('../src/entry/delays.ts') &
  typeof import('../src/entry/two-tier.ts');

const commit = '202a925';
const root = dirname(import.meta.dirname);
/** Within the checkout, so that it finds the installed packages. */
const folder = join(root, '.released', commit);
const adapters = ['firestore', 'firestore-streams', 'firestore-fifo', 'firestore-delays', 'two-tier'];

/**
 * Takes the library of 0.1.0 out of the history of the repository, unless that was done before.
 * @returns why it cannot be had, as in a shallow clone
 */
export function unpackReleased(): string | undefined {
  if (existsSync(folder)) return undefined;
  mkdirSync(dirname(folder), { recursive: true });
  const unpacked = mkdtempSync(`${folder}-`);
  try {
    const input = execFileSync('git', ['archive', `${commit}:src/shared`], { cwd: root, stdio: 'pipe', maxBuffer: 64_000_000 });
    execFileSync('tar', ['-x', '-C', unpacked], { input });
    renameSync(unpacked, folder);
    return undefined;
  } catch (error) {
    rmSync(unpacked, { recursive: true });
    // Another process may have been quicker.
    return existsSync(folder) ? undefined : `commit ${commit} is not in this checkout (git fetch --unshallow): ${textOf(error).trim()}`;
  }
}

let loaded: { readonly library: Released | undefined } | undefined;

/** The library of 0.1.0, where the checkout has it. */
export function released(): Released | undefined {
  const load = (file: string) => createRequire(import.meta.url)(join(folder, `${file}.ts`));
  const files = ['index', ...adapters.map((name) => `adapters/${name}`)];
  loaded ??= { library: unpackReleased() === undefined ? Object.assign({}, ...files.map(load)) : undefined };
  return loaded.library;
}
