import { execFileSync } from 'node:child_process';
import { cpSync, globSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { releaseCommits } from '../../tools/simulate/toolkit/git-history.ts';
import { copyOf, treeOfRepository } from './workspace.ts';

/** Replaces a copy of `terraform/` with that folder of a release. */
export function installRelease(root: string, version: keyof typeof releaseCommits): void {
  rmSync(root, { recursive: true });
  const input = execFileSync('git', ['archive', releaseCommits[version], 'terraform'], {
    cwd: dirname(treeOfRepository),
    maxBuffer: 64_000_000,
  });
  execFileSync('tar', ['-x', '-C', dirname(root)], { input });
}

/** Puts today's modules into a copy of `terraform/`, and keeps its examples and states. */
export function upgradeModules(root: string): void {
  const today = copyOf(treeOfRepository);
  try {
    for (const name of globSync(['*.tf', 'modules/*/*.tf'], { cwd: root }))
      rmSync(join(root, name));
    cpSync(today.root, root, { recursive: true, filter: (path) => !path.endsWith('/examples') });
  } finally {
    today.remove();
  }
}
