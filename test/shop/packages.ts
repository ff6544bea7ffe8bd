import { execFileSync } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { commitOf } from '../../simulate/toolkit/released-versions.ts';
import { textOf } from '../../src/shared/core/errors.ts';
import { pack, projectWith, root } from '../package/archive.ts';

/** A project with the shop's services and one version of the package. */
export type Project = { readonly folder: string; readonly cli: string };

const services = [
  ...['orders', 'billing', 'shipping'].map((name) => `examples/shop/${name}.mjs`),
  'test/shop/loyalty.mjs',
];

function install(archive: string): Project {
  const folder = projectWith(archive, 'newest');
  for (const file of services) copyFileSync(join(root, file), join(folder, basename(file)));
  const cli = join(folder, 'node_modules/pubsub-toolkit/dist/src/cli/main.js');
  mkdirSync(join(folder, 'node_modules/.bin'));
  symlinkSync(cli, join(folder, 'node_modules/.bin/pubsub-toolkit'));
  return { folder, cli };
}

function inFolder<T>(parent: string, work: (folder: string) => T): T {
  mkdirSync(parent, { recursive: true });
  const folder = mkdtempSync(join(parent, 'shop-package-'));
  try {
    return work(folder);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Installs the package of this checkout, which must be built. */
export const installCurrent = (): Project =>
  inFolder(tmpdir(), (folder) => install(pack(root, folder)));

/** Installs 0.3.0. The first call builds and packs it from its commit, with its own build script. */
export function installReleased(): Project {
  const commit = commitOf('0.3.0');
  const archive = join(root, '.released', `${commit}.tgz`);
  // Inside the checkout, the build finds the installed packages.
  if (!existsSync(archive))
    inFolder(dirname(archive), (folder) => {
      extract(commit, folder);
      mkdirSync(join(folder, 'node_modules'));
      // It opens these by their paths.
      for (const name of ['typescript', '@google-cloud', 'canonicalize', 'strip-json-comments'])
        symlinkSync(join(root, 'node_modules', name), join(folder, 'node_modules', name));
      buildLibrary(folder);
      renameSync(pack(folder, folder), archive);
    });
  const project = install(archive);
  // 0.3.0 rejects this option, so billing gains it with the upgrade.
  const billing = join(project.folder, 'billing.mjs');
  writeFileSync(billing, readFileSync(billing, 'utf8').replace(/^ *timeoutMs:.*\n/m, ''));
  return project;
}

/** Builds the library and the CLI. The shop needs neither the deployables nor a type check. */
function buildLibrary(folder: string): void {
  const config = join(folder, 'tsconfig.build.json');
  const text = readFileSync(config, 'utf8');
  writeFileSync(config, text.replace('"compilerOptions": {', '$& "noCheck": true,'));
  const script = `import { buildPackage } from './scripts/build-package.ts';
    await buildPackage(process.cwd(), process.cwd() + '/dist');`;
  execFileSync(process.execPath, ['--input-type=module', '--eval', script], {
    cwd: folder,
    stdio: 'inherit',
  });
}

function extract(commit: string, folder: string): void {
  const file = join(folder, 'source.tar');
  try {
    execFileSync('git', ['archive', `--output=${file}`, commit], { cwd: root, stdio: 'pipe' });
  } catch (error) {
    throw new Error(
      `cannot extract commit ${commit}; in a shallow clone, run git fetch --unshallow: ${textOf(error).trim()}`,
    );
  }
  execFileSync('tar', ['-xf', file], { cwd: folder });
}
