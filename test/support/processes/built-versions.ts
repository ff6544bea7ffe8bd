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
import { previousRelease, releaseCommits } from '../../../tools/simulate/toolkit/git-history.ts';
import { extractRelease } from './release-files.ts';

export type Version = '0.3.0' | typeof previousRelease | 'current';

/** The folder of each release's build script. */
const scriptFolders = { '0.3.0': 'scripts', [previousRelease]: 'tools/scripts' };
const sources = [
  'src',
  'demo',
  'functions',
  'appengine',
  'terraform/firestore.indexes.json',
  'package.json',
  'tsconfig.json',
];

const root = join(import.meta.dirname, '../../..');

/**
 * The folder with a version's `package.json` and `dist/`. The checkout must be built already. The
 * first call for a release builds the release from its commit.
 */
export function builtPackage(version: Version): string {
  if (version === 'current') return root;
  // The folder is inside the checkout, so that the old release can import the packages in
  // `node_modules`.
  const folder = join(root, '.released', `${releaseCommits[version]}-built`);
  if (existsSync(folder)) return folder;
  mkdirSync(dirname(folder), { recursive: true });
  const unfinished = mkdtempSync(`${folder}-`);
  try {
    extractRelease(version, [...sources, scriptFolders[version]], unfinished);
    buildModules(unfinished, scriptFolders[version]);
    renameSync(unfinished, folder);
  } catch (error) {
    rmSync(unfinished, { recursive: true });
    // Another process may have created the folder first.
    if (!existsSync(folder)) throw error;
  }
  return folder;
}

/** Runs the release's own build script, without its steps for type declarations and CommonJS. */
function buildModules(folder: string, scripts: string): void {
  // Links `node_modules`, because the build script opens some packages by their paths.
  const modules = join(folder, 'node_modules');
  symlinkSync(join(root, 'node_modules'), modules);
  const script = join(folder, scripts, 'build-package.ts');
  const omittedSteps = /^ {2}\b[^;]*(\[tsc, |inCommonJs|writeCommonJsTypes)[^;]*;\n/gm;
  const remainingSteps = readFileSync(script, 'utf8').replace(omittedSteps, '');
  writeFileSync(
    script,
    `${remainingSteps}await buildPackage(process.cwd(), process.cwd() + '/dist');`,
  );
  execFileSync(process.execPath, [script], { cwd: folder, stdio: 'inherit' });
  unlinkSync(modules);
}
