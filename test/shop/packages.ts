import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { onExit } from '../../tools/scripts/servers/on-exit.ts';
import { root } from '../package/archive.ts';
import { builtPackage, type Version } from '../support/processes/built-versions.ts';

/** A project with the shop's services and one version of the package. */
export type Project = { readonly folder: string; readonly cli: string };

const services = [
  ...['orders', 'billing', 'shipping', 'database', 'metrics'].map(
    (name) => `examples/shop/${name}.mjs`,
  ),
  'test/shop/loyalty.mjs',
];
const dependencies = [
  '@google-cloud',
  '@hono',
  '@opentelemetry',
  'google-auth-library',
  'hono',
  'pg',
];

const remove = (file: string, pattern: RegExp) =>
  writeFileSync(file, readFileSync(file, 'utf8').replace(pattern, ''));

/** Creates a project whose packages are links, so that its processes share Node's compile cache. */
export function install(version: Version): Project {
  const folder = mkdtempSync(join(tmpdir(), 'shop-project-'));
  onExit(() => rmSync(folder, { recursive: true, force: true }));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  for (const file of services) copyFileSync(join(root, file), join(folder, basename(file)));
  if (version === '0.3.0') {
    // Removes the options that version 0.3.0 does not support. The services gain them with the
    // upgrade.
    remove(join(folder, 'billing.mjs'), /^ *timeoutMs:.*\n/m);
    remove(join(folder, 'orders.mjs'), /(?<=delays\.cancel.*), \{ transaction \}/);
  }

  const modules = join(folder, 'node_modules');
  mkdirSync(join(modules, '.bin'), { recursive: true });
  for (const name of dependencies)
    symlinkSync(join(root, 'node_modules', name), join(modules, name));
  symlinkSync(builtPackage(version), join(modules, 'pubsub-toolkit'));
  const cli = join(modules, 'pubsub-toolkit/dist/src/cli/main.js');
  symlinkSync(cli, join(modules, '.bin/pubsub-toolkit'));
  return { folder, cli };
}
