import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { releaseCommits } from '../../../tools/simulate/toolkit/git-history.ts';

export type Release = keyof typeof releaseCommits;

/** Writes these paths of a release's commit into `folder`, from the Git history. */
export function extractRelease(release: Release, paths: readonly string[], folder: string): void {
  const input = execFileSync('git', ['archive', releaseCommits[release], ...paths], {
    cwd: join(import.meta.dirname, '../../..'),
    maxBuffer: 256_000_000,
  });
  execFileSync('tar', ['-x', '-C', folder], { input });
}
