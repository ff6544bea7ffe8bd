import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** `quick` is `npm test`, `long` is what `.ci/run` adds to it, `nightly` is `npm run test:nightly`. */
export const tiers = ['quick', 'long', 'nightly'] as const;
export type Tier = (typeof tiers)[number];

const root = join(import.meta.dirname, '../..');

/** A file's name gives its tier: `a.test.ts`, `a.long.test.ts` or `a.nightly.test.ts`. */
export const tierOf = (path: string): Tier => tiers.find((tier) => path.endsWith(`.${tier}.test.ts`)) ?? 'quick';

/** The test files in a folder of `test/`, as paths from the root of the repository. */
export const testFiles = (folder: string): string[] => globSync(`test/${folder}/**/*.test.ts`, { cwd: root }).sort();

/** Whether a file takes its random input from `seed.ts`. */
export const isSeeded = (path: string): boolean => imports(path, 'test/support/seed.ts');

/** Whether a file imports a module, directly or through other files of `test/`. */
export function imports(path: string, module: string, seen = new Set<string>()): boolean {
  if (path === module) return true;
  if (seen.has(path) || !path.startsWith('test/')) return false;
  seen.add(path);
  const found = readFileSync(join(root, path), 'utf8').matchAll(/^(?:import (?!type )[^;']*|\} )from '(\.[^']+\.ts)';$/gm);
  return [...found].some(([, target = '']) => imports(join(dirname(path), target), module, seen));
}
