import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';

const folders = ['src', 'functions', 'appengine', 'demo', 'tools/scripts'];
const files = ['package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json'];
const stampName = '.inputs';

/** A digest of the names and contents of all files that the build reads. */
export function inputsDigest(root: string): string {
  const inFolders = folders
    .flatMap((folder) => readdirSync(join(root, folder), { recursive: true, withFileTypes: true }))
    .flatMap((entry) =>
      entry.isFile() ? [relative(root, join(entry.parentPath, entry.name))] : [],
    );
  const hash = createHash('sha256');
  for (const file of [...files, ...inFolders.sort()])
    hash.update(`\0${file}\0`).update(readFileSync(join(root, file)));
  return hash.digest('hex');
}

/** Records the digest of the inputs in the build. */
export const stampBuild = (dist: string, digest: string): void =>
  writeFileSync(join(dist, stampName), digest);

/** Whether `dist/` was built from the files as they are now. */
export function isBuildCurrent(root: string): boolean {
  const stamp = join(root, 'dist', stampName);
  return existsSync(stamp) && readFileSync(stamp, 'utf8') === inputsDigest(root);
}
