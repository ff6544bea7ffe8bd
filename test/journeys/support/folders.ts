import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { inject } from 'vitest';
import { installed } from '../../package/installed.ts';
import { emptyFolder, type TerminalPart } from './terminal.ts';

/**
 * Simulates a clone of the repository after `npm ci`, in which `npm pack` packs the build of this
 * test run. In the repository itself, `npm pack` would rebuild `dist/` while other tests use it.
 */
export function builtClone() {
  const parent = emptyFolder();
  execFileSync('tar', ['-xzf', inject('archive'), '-C', parent]);
  const folder = join(parent, 'package');
  const manifest = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  manifest.scripts.build = 'true';
  writeFileSync(join(folder, 'package.json'), JSON.stringify(manifest));
  return { folder } satisfies TerminalPart;
}

/**
 * A folder in which the package is installed, without the registry. The other packages are links
 * into the repository, which npm must not change, so `npm install NAME` only checks for the link.
 */
export function installedFolder() {
  const folder = installed('newest');
  const modules = join(folder, 'node_modules');
  const { bin } = JSON.parse(readFileSync(join(modules, 'pubsub-toolkit/package.json'), 'utf8'));
  const command = join(modules, 'pubsub-toolkit', bin['pubsub-toolkit']);
  chmodSync(command, 0o755);
  mkdirSync(join(modules, '.bin'));
  symlinkSync(command, join(modules, '.bin/pubsub-toolkit'));
  function npm([verb, ...names]: readonly string[]) {
    if (verb !== 'install' || !names.every((name) => existsSync(join(modules, name))))
      throw new Error("This folder can only install the repository's packages. Use builtClone().");
  }
  return { folder, standIns: { npm } } satisfies TerminalPart;
}
