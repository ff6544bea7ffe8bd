import { posix } from 'node:path';
import { expect, test } from 'vitest';
import { importsOf, nonEmpty, ourFiles } from './source.ts';

const files = ourFiles('test');

/** These suites test the whole product, and arrange their own files. */
const suites = /^test\/(behaviour|examples|journeys|package|rules|terraform)\//;
const inKindFolder = /^test\/(?!support\/).+\/(unit|integration|e2e)\/[^/]+$/;
const maxFilesPerFolder = 45;

test('a feature has its tests, and nothing else, in unit/, integration/ and e2e/', () => {
  const misplaced = nonEmpty(files.filter((path) => !suites.test(path))).filter(
    (path) => path.endsWith('.test.ts') !== inKindFolder.test(path),
  );
  expect(misplaced).toEqual([]);
});

test('every shared helper is in a subfolder of test/support/', () => {
  expect(files.filter((path) => posix.dirname(path) === 'test/support')).toEqual([]);
});

test('a helper in the support/ folder of a feature is imported only by that feature', () => {
  const uses = files
    .filter((path) => path.endsWith('.ts'))
    .flatMap((path) =>
      importsOf(path).flatMap(({ target }) => {
        const feature = /^(test\/.+\/)support\//.exec(target)?.[1];
        return feature ? [{ path, target, feature }] : [];
      }),
    );
  expect(nonEmpty(uses).filter(({ path, feature }) => !path.startsWith(feature))).toEqual([]);
});

test(`no folder of test/ has more than ${maxFilesPerFolder} files`, () => {
  const crowded = [...Map.groupBy(files, (path) => posix.dirname(path))]
    .filter(([, paths]) => paths.length > maxFilesPerFolder)
    .map(([folder]) => folder);
  expect(crowded).toEqual([]);
});
