import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

/** A release, and how the working tree differs from it. All paths start at the root. */
export interface Comparison {
  readonly releasedFiles: readonly string[];
  /** The files of the working tree that Git does not ignore, whether or not they are committed. */
  readonly currentFiles: readonly string[];
  /** The current path of each file that has moved. */
  readonly moves: ReadonlyMap<string, string>;
  releasedText(file: string): string;
  /** Writes these files of the release into a folder, or all files if the list is empty. */
  extract(files: readonly string[], folder: string): void;
  /** Creates an empty folder that shares the Git history of the repository. */
  shareHistory(folder: string): void;
}

/**
 * @param index the path for a temporary Git index, which also detects files that were moved without
 *   `git add`
 * @throws Error if the history does not have the commit
 */
export function compareWithRelease(root: string, commit: string, index: string): Comparison {
  const env = { ...process.env, GIT_INDEX_FILE: index };
  const git = (...args: string[]) =>
    execFileSync('git', args, { cwd: root, env, maxBuffer: 2 ** 30, stdio: 'pipe' });
  const fieldsOf = (command: string, ...args: string[]) =>
    String(git(command, '-z', ...args))
      .split('\0')
      .filter(Boolean);
  try {
    git('cat-file', '-e', `${commit}^{commit}`);
  } catch {
    throw new Error(
      `The Git history does not have the release ${commit}. Use a clone, and run git fetch --unshallow.`,
    );
  }
  git('read-tree', 'HEAD');
  git('add', '--intent-to-add', '--ignore-removal', '.');
  const renames = fieldsOf('diff', '-M30%', '-l0', '--diff-filter=R', '--name-status', commit);
  const moves = new Map<string, string>();
  while (renames.length > 0) {
    const [, from = '', to = ''] = renames.splice(0, 3);
    moves.set(from, to);
  }
  return {
    releasedFiles: fieldsOf('ls-tree', '-r', '--name-only', commit),
    currentFiles: fieldsOf('ls-files').filter((path) => existsSync(join(root, path))),
    moves,
    releasedText: (file) => String(git('show', `${commit}:${file}`)),
    extract(files, folder) {
      execFileSync('tar', ['-x', '-C', folder], { input: git('archive', commit, ...files) });
    },
    shareHistory: (folder) => void git('clone', '--shared', '--no-checkout', '.', folder),
  };
}
