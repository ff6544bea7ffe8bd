import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { textOf } from '../../../src/shared/core/errors.ts';
import type { MixedRelease } from '../runner/scenario-seeds.ts';
import { releaseCommits } from './git-history.ts';
import type { Library } from './library.ts';

/** The API of 0.1.0 is unchanged, so the current types describe it. */
export type Released = typeof import('../../../src/entry/index.ts') &
  typeof import('../../../src/entry/firestore.ts') &
  typeof import('../../../src/entry/streams.ts') &
  typeof import('../../../src/entry/delays.ts') &
  typeof import('../../../src/entry/two-tier.ts');

const sharedModules = [
  'core/delivery',
  'core/errors',
  'core/version',
  'firestore/store',
  'retries/verdict',
].map((name) => `shared/${name}`);

/** The paths of the shared modules since 0.5.0. */
const groupedSharedModules = [
  'core/delivery',
  'core/errors',
  'core/version',
  'backends/firestore/store',
  'execution/semaphore',
  'failures/retries/verdict',
].map((name) => `shared/${name}`);

/** The paths of the runtime's modules in 0.4.0 and 0.5.0. */
const runtimeModules = [
  'connect/toolkit',
  ...['config/config', 'runtime', 'services', 'sink-services', 'delays/task-calls'].map(
    (name) => `runtime/${name}`,
  ),
];

interface Layout {
  /** The folder of the repository that is extracted. */
  readonly tree: string;
  /** Limits the extraction to these folders of `tree`. */
  readonly folders?: readonly string[];
  /** Paths within `tree` at that commit. They do not change when today's files move. */
  readonly modules: readonly string[];
}

const releases: Readonly<Record<keyof Libraries, Layout>> = {
  '0.1.0': {
    tree: 'src/shared',
    modules: [
      'index',
      ...['firestore', 'firestore-streams', 'firestore-fifo', 'firestore-delays', 'two-tier'].map(
        (name) => `adapters/${name}`,
      ),
    ],
  },
  '0.3.0': {
    tree: 'src',
    modules: [
      'connect/toolkit',
      ...['config', 'runtime', 'services', 'task-calls'].map((name) => `runtime/${name}`),
      ...sharedModules,
    ],
  },
  '0.4.0': {
    tree: 'src',
    modules: [...runtimeModules, ...sharedModules],
  },
  '0.5.0': {
    tree: 'src',
    modules: [...runtimeModules, ...groupedSharedModules],
  },
  '0.6.0': {
    tree: '',
    folders: ['src', 'functions'],
    modules: [
      ...[
        'connect/toolkit',
        'operator/operator',
        ...['config/config', 'runtime', 'delays/task-calls'].map((name) => `runtime/${name}`),
        ...groupedSharedModules,
      ].map((name) => `src/${name}`),
      ...['dedup', 'delay', 'fifo', 'release'].map((name) => `functions/${name}`),
    ],
  },
};

type Libraries = { '0.1.0': Released } & Record<MixedRelease, Library>;

export const commitOf = (version: keyof Libraries): string => releaseCommits[version];

const root = join(import.meta.dirname, '../../..');

/**
 * Extracts a release from the Git history, once.
 * @returns its folder, which is inside the checkout so that it finds the installed packages
 */
function unpack(version: keyof Libraries): string {
  const [commit, { tree, folders = [] }] = [commitOf(version), releases[version]];
  const folder = join(root, '.released', commit);
  if (existsSync(folder)) return folder;
  mkdirSync(dirname(folder), { recursive: true });
  const unpacked = mkdtempSync(`${folder}-`);
  try {
    const input = execFileSync('git', ['archive', `${commit}:${tree}`, ...folders], {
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

/** Up to 0.5.0, the operator's commands were members of the runtime. Only these run on a release. */
const operatorOf = (runtime: Record<'streamCommands' | 'redeliver' | 'redrive', unknown>) => ({
  streams: { commands: runtime.streamCommands, redeliver: runtime.redeliver },
  deadLetterTopics: { redrive: runtime.redrive },
});

/** Before 0.5.0, a simulated store has no pool of connections. */
const createSemaphore = () => undefined;

const loaded: Partial<Libraries> = {};

/** The code of an earlier release. @throws Error if the checkout does not have its commit */
export function released<Version extends keyof Libraries>(version: Version): Libraries[Version] {
  const load = (file: string) =>
    createRequire(import.meta.url)(join(unpack(version), `${file}.ts`));
  const library: Libraries[Version] =
    loaded[version] ??
    Object.assign({ operatorOf, createSemaphore }, ...releases[version].modules.map(load));
  loaded[version] = library;
  return library;
}
