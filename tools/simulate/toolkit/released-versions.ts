import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { textOf } from '../../../src/shared/core/errors.ts';
import { type MixedRelease, mixedReleases } from '../runner/scenario-seeds.ts';
import { releaseCommits } from './git-history.ts';
import type { Library } from './library.ts';

/** Releases that never run beside the current code, and only leave their data. */
export const earlierReleases = ['0.4.0', '0.5.0', '0.6.0'] as const;
export type EarlierRelease = (typeof earlierReleases)[number];
type Release = EarlierRelease | MixedRelease;

/** What a worker needs, by its paths in that release. They do not change when today's files move. */
const workerModules = (version: Release): string[] =>
  [
    'connect/toolkit',
    'runtime/runtime',
    ...['core/delivery', 'core/errors', 'execution/semaphore'].map((name) => `shared/${name}`),
    ...(version === '0.4.0'
      ? ['shared/firestore/store', 'shared/retries/verdict']
      : ['shared/backends/firestore/store', 'shared/failures/retries/verdict']),
  ].map((name) => `src/${name}`);

/** The commands and deployables, which only a release in a mixed run starts. */
const otherModules = [
  'src/operator/operator',
  'src/runtime/config/config',
  'src/runtime/delays/task-calls',
  ...['dedup', 'delay', 'fifo', 'release'].map((name) => `functions/${name}`),
];

const root = join(import.meta.dirname, '../../..');

/**
 * Extracts a release from the Git history, once.
 * @returns its folder, which is inside the checkout so that it finds the installed packages
 */
function unpack(version: Release): string {
  const commit = releaseCommits[version];
  const folder = join(root, '.released', `${commit}-source`);
  if (existsSync(folder)) return folder;
  mkdirSync(dirname(folder), { recursive: true });
  const unpacked = mkdtempSync(`${folder}-`);
  try {
    const input = execFileSync('git', ['archive', commit, 'src', 'functions'], {
      cwd: root,
      stdio: 'pipe',
      maxBuffer: 64_000_000,
    });
    execFileSync('tar', ['-x', '-C', unpacked], { input });
    renameSync(unpacked, folder);
  } catch (error) {
    rmSync(unpacked, { recursive: true });
    // Another process may have extracted the release first.
    if (!existsSync(folder))
      throw new Error(
        `cannot extract version ${version} from commit ${commit}; in a shallow clone, run git fetch --unshallow: ${textOf(error).trim()}`,
      );
  }
  return folder;
}

const loaded: Partial<Record<Release, Library>> = {};

/** The code of a release. @throws Error if the checkout does not have its commit */
export function released(version: Release): Library {
  const load = (file: string) =>
    createRequire(import.meta.url)(join(unpack(version), `${file}.ts`));
  const isMixed = mixedReleases.some((release) => release === version);
  const library: Library =
    loaded[version] ??
    Object.assign({}, ...[...workerModules(version), ...(isMixed ? otherModules : [])].map(load));
  loaded[version] = library;
  return library;
}
