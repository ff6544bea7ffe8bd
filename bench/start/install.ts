import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';

const root = dirname(dirname(import.meta.dirname));

export type Install = { readonly packages: number; readonly mb: number };

/** What npm puts into an empty project for these; asks the registry for what it has not cached. */
export function install(...wanted: readonly string[]): Install {
  const folder = mkdtempSync(join(tmpdir(), 'ptk-install-'));
  try {
    writeFileSync(join(folder, 'package.json'), '{}');
    const quiet = ['--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
    execFileSync('npm', ['install', '--omit=dev', ...quiet, ...wanted], {
      cwd: folder,
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    const modules = join(folder, 'node_modules');
    const { packages } = JSON.parse(readFileSync(join(modules, '.package-lock.json'), 'utf8'));
    const files = readdirSync(modules, { recursive: true, withFileTypes: true }).filter((entry) =>
      entry.isFile(),
    );
    const bytes = files.reduce(
      (sum, { parentPath, name }) => sum + statSync(join(parentPath, name)).size,
      0,
    );
    return { packages: Object.keys(packages).length, mb: bytes / 1_000_000 };
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** The package as it would be published, from what `npm run build` made. */
export function installArchive(): Install {
  const folder = mkdtempSync(join(tmpdir(), 'ptk-pack-'));
  try {
    execFileSync('npm', ['pack', '--ignore-scripts', '--silent', `--pack-destination=${folder}`], {
      cwd: root,
      stdio: 'ignore',
    });
    return install(...readdirSync(folder).map((file) => join(folder, file)));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** As this repository has it: `@google-cloud/pubsub@6.5.2`. */
export const asInstalledHere = (name: string): string =>
  `${name}@${JSON.parse(readFileSync(join(root, 'node_modules', name, 'package.json'), 'utf8')).version}`;
