import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { onExit } from '../../tools/scripts/servers/on-exit.ts';

export const root = dirname(dirname(import.meta.dirname));

/**
 * The newest and oldest supported versions of Google's clients. Each entry maps a package to its
 * alias in this repository's `node_modules`.
 */
export const ends = {
  newest: {},
  oldest: {
    '@google-cloud/firestore': 'firestore-oldest',
    '@google-cloud/pubsub': 'pubsub-oldest',
    '@google-cloud/tasks': 'tasks-oldest',
  },
} as const;
export type End = keyof typeof ends;

/**
 * Creates a project outside the repository with the packed package installed. Its dependencies come
 * from this repository's `node_modules`, so no registry is contacted.
 */
export function projectWith(archive: string, end: End, without: readonly string[] = []): string {
  const folder = mkdtempSync(join(tmpdir(), 'installed-'));
  onExit(() => rmSync(folder, { recursive: true, force: true }));
  const modules = join(folder, 'node_modules');
  mkdirSync(modules);
  execFileSync('tar', ['-xzf', archive, '-C', modules]);
  execFileSync('mv', ['package', 'pubsub-toolkit'], { cwd: modules });
  const own: Readonly<Record<string, string>> = ends[end];
  for (const name of packagesIn(join(root, 'node_modules')).filter(
    (one) => !without.includes(one),
  )) {
    mkdirSync(dirname(join(modules, name)), { recursive: true });
    symlinkSync(join(root, 'node_modules', own[name] ?? name), join(modules, name));
  }
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  return folder;
}

/** Packs the built package in `source`. @returns the archive, which is in `destination` */
export function pack(source: string, destination: string): string {
  const packed = execFileSync(
    'npm',
    ['pack', '--ignore-scripts', '--json', `--pack-destination=${destination}`],
    { cwd: source, encoding: 'utf8' },
  );
  const [{ filename }] = JSON.parse(packed) as [{ filename: string }];
  return join(destination, filename);
}

const packagesIn = (modules: string): string[] =>
  readdirSync(modules)
    .filter((name) => !name.startsWith('.'))
    .flatMap((name) =>
      name.startsWith('@')
        ? readdirSync(join(modules, name)).map((own) => `${name}/${own}`)
        : [name],
    );
