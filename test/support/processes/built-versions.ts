import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { textOf } from '../../../src/shared/core/errors.ts';
import { commitOf } from '../../../tools/simulate/toolkit/released-versions.ts';

export type Version = '0.3.0' | '0.4.0' | 'current';

const root = join(import.meta.dirname, '../../..');

/**
 * The folder with a version's `package.json` and `dist/`. The checkout must be built already. The
 * first call for a release builds the release from its commit.
 */
export function builtPackage(version: Version): string {
  if (version === 'current') return root;
  const commit = commitOf(version);
  // The folder is inside the checkout, so that the old release can import the packages in
  // `node_modules`.
  const folder = join(root, '.released', `${commit}-built`);
  if (existsSync(folder)) return folder;
  mkdirSync(dirname(folder), { recursive: true });
  const unfinished = mkdtempSync(`${folder}-`);
  try {
    extract(commit, unfinished);
    buildModules(unfinished);
    renameSync(unfinished, folder);
  } catch (error) {
    rmSync(unfinished, { recursive: true });
    // Another process may have created the folder first.
    if (!existsSync(folder)) throw error;
  }
  return folder;
}

function extract(commit: string, folder: string): void {
  const file = join(folder, 'source.tar');
  const paths = [
    'src',
    'demo',
    'scripts',
    'terraform/firestore.indexes.json',
    'package.json',
    'tsconfig.json',
  ];
  try {
    execFileSync('git', ['archive', `--output=${file}`, commit, ...paths], {
      cwd: root,
      stdio: 'pipe',
    });
  } catch (error) {
    throw new Error(
      `cannot extract commit ${commit}; in a shallow clone, run git fetch --unshallow: ${textOf(error).trim()}`,
    );
  }
  execFileSync('tar', ['-xf', file], { cwd: folder });
  rmSync(file);
}

/** Runs the release's own build script, without its steps for type declarations and CommonJS. */
function buildModules(folder: string): void {
  // Links `node_modules`, because the build script opens some packages by their paths.
  const modules = join(folder, 'node_modules');
  symlinkSync(join(root, 'node_modules'), modules);
  const script = join(folder, 'scripts/build-package.ts');
  const omittedSteps = /^ {2}\b[^;]*(\[tsc, |inCommonJs|writeCommonJsTypes)[^;]*;\n/gm;
  const remainingSteps = readFileSync(script, 'utf8').replace(omittedSteps, '');
  writeFileSync(
    script,
    `${remainingSteps}await buildPackage(process.cwd(), process.cwd() + '/dist');`,
  );
  execFileSync(process.execPath, [script], { cwd: folder, stdio: 'inherit' });
  unlinkSync(modules);
}
