import { posix } from 'node:path';

/** The tests of a file: all of them, or those whose full title contains `title`. */
export interface Tests {
  readonly file: string;
  readonly title?: string;
}

export interface Release {
  readonly commit: string;
  /** Patterns of the files that come from the release. All others come from the working tree. */
  readonly files: readonly string[];
  /** The global set-up that builds the release. The current build replaces that set-up. */
  readonly buildSetup: string;
  /** The programs that the tests start. */
  readonly programs: readonly string[];
  /** The files of the tables of options, variables and flags, by their exported names. */
  readonly tables: Readonly<Record<string, string>>;
  /** The Terraform modules that users call. Each must keep its inputs, defaults and outputs. */
  readonly modules: readonly string[];
  /** Patterns of test files, or some tests of a file. */
  readonly tests: readonly (string | Tests)[];
}

/** Expands the braces of a pattern into plain patterns. */
function alternativesOf(pattern: string): string[] {
  const [group, members] = /\{([^{}]*)\}/.exec(pattern) ?? [];
  if (group === undefined || members === undefined) return [pattern];
  return members.split(',').flatMap((member) => alternativesOf(pattern.replace(group, member)));
}

/**
 * Selects among the files of the release, in the order of the patterns.
 * @param paths if there are any, only the files whose path contains one of them are selected
 * @throws Error if a pattern, a member of its braces or a path matches no test file
 */
export function selectTests(
  patterns: Release['tests'],
  files: readonly string[],
  paths: readonly string[],
): Tests[] {
  const testFiles = files.filter((file) => file.endsWith('.test.ts'));
  const matches = patterns.flatMap((entry) => {
    const tests = typeof entry === 'string' ? { file: entry } : entry;
    return alternativesOf(tests.file).flatMap((pattern) => {
      const found = testFiles.filter((file) => posix.matchesGlob(file, pattern));
      if (found.length === 0) throw new Error(`No test file of the release matches ${pattern}.`);
      return found.map((file) => ({ ...tests, file }));
    });
  });
  const selected = [...new Map(matches.map((tests) => [JSON.stringify(tests), tests])).values()];
  const isIn = (path: string, { file }: Tests) => file.includes(posix.normalize(path));
  for (const path of paths)
    if (!selected.some((tests) => isIn(path, tests)))
      throw new Error(`No selected test file of the release matches ${path}.`);
  return selected.filter((tests) => paths.length === 0 || paths.some((path) => isIn(path, tests)));
}
