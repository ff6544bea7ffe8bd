import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/**
 * `quick` is `npm test`, and `long` is what `.ci/run` adds. The other tiers are
 * `npm run test:release` and `npm run test:search`.
 */
export const tiers = ['quick', 'long', 'release', 'search'] as const;
export type Tier = (typeof tiers)[number];

/** The reporter lists files that take longer than this many seconds. */
export const fileBudgets: Readonly<Record<Tier, number>> = {
  quick: 5,
  long: 60,
  release: 120,
  search: 600,
};

const root = join(import.meta.dirname, '../../..');

/** A file's name gives its tier: `a.test.ts` is quick, and `a.long.test.ts` is long. */
export const tierOf = (path: string): Tier =>
  tiers.find((tier) => path.endsWith(`.${tier}.test.ts`)) ?? 'quick';

/**
 * The Vitest project of a test file. In a feature, the folder `unit`, `integration` or `e2e` gives
 * the project. Each other folder of `test/` is a project of its own.
 */
export function projectOf(path: string): string {
  const [, folder = ''] = path.split('/');
  if (folder === 'behaviour') return 'integration';
  const kind = /\/(unit|integration|e2e)\//.exec(path)?.[1];
  // The emulator's integration tests have their own project, which starts Google's emulators.
  return folder === 'emulator' && kind === 'integration' ? folder : (kind ?? folder);
}

let allTestFiles: readonly string[] | undefined;

/** The test files of a project, or of all projects, as paths from the root of the repository. */
export function testFiles(project?: string): string[] {
  allTestFiles ??= globSync('test/**/*.test.ts', { cwd: root }).sort();
  return allTestFiles.filter((path) => project === undefined || projectOf(path) === project);
}

/** Whether a file takes its random input from `seed.ts`. */
export const isSeeded = (path: string): boolean => imports(path, 'test/support/runner/seed.ts');

export const usesBrowser = (path: string): boolean =>
  imports(path, 'test/support/clients/browser.ts');

/** Whether a file also runs on Google's emulators. */
export const usesGoogleEmulators = (path: string): boolean =>
  path.startsWith('test/examples/') ||
  (projectOf(path) === 'emulator' && imports(path, 'test/support/clients/targets.ts'));

/** Whether a file imports a module, directly or through other files of `test/`. */
export function imports(path: string, module: string, seen = new Set<string>()): boolean {
  if (path === module) return true;
  if (seen.has(path) || !path.startsWith('test/')) return false;
  seen.add(path);
  return directImports(path).some((target) => imports(target, module, seen));
}

const importsByFile = new Map<string, readonly string[]>();

function directImports(path: string): readonly string[] {
  const cached = importsByFile.get(path);
  if (cached) return cached;
  const found = readFileSync(join(root, path), 'utf8').matchAll(
    /^(?:import (?!type )[^;']*|\} )from '(\.[^']+\.ts)';$/gm,
  );
  const targets = [...found].map(([, target = '']) => join(dirname(path), target));
  importsByFile.set(path, targets);
  return targets;
}
