import { cpSync, globSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { previousRelease } from '../../tools/simulate/toolkit/git-history.ts';
import { extractRelease, type Release } from '../support/processes/release-files.ts';
import { copyOf, treeOfRepository } from './workspace.ts';

/** Replaces a copy of `terraform/` with that folder of a release. */
export function installRelease(root: string, version: Release): void {
  rmSync(root, { recursive: true });
  extractRelease(version, ['terraform'], dirname(root));
}

/** Replaces the modules in a copy of `terraform/`, and keeps its examples and states. */
function replaceModules(root: string, version?: Release): void {
  const other = copyOf(treeOfRepository);
  try {
    if (version) installRelease(other.root, version);
    for (const name of globSync(['*.tf', 'modules/*/*.tf'], { cwd: root }))
      rmSync(join(root, name));
    cpSync(other.root, root, { recursive: true, filter: (path) => !path.endsWith('/examples') });
  } finally {
    other.remove();
  }
}

export const upgradeModules = (root: string): void => replaceModules(root);

export const rollBackModules = (root: string): void => replaceModules(root, previousRelease);

/** Whether a planned change concerns a grant that only a route's former dead-letter policy needed. */
export const isOfRoutePolicy = (change: string): boolean =>
  /subscription\["route-.+_iam_member\.(dead_letter_)?agent\[0\]: delete$/.test(change);
