import { expect, test } from 'vitest';
import { type LockedPackages, lockOf } from '../../../tools/scripts/build-lock.ts';

const manifest = { name: 'deployable', dependencies: { a: '1' } };
/**
 * The packages that `lockOf` selects from the repository's lock file for a service that depends on
 * `a`.
 */
function locked(repository: LockedPackages): LockedPackages {
  const { '': _, ...packages } = (lockOf(manifest, repository) as { packages: LockedPackages })
    .packages;
  return packages;
}

test('a dependency is taken from the nearest node_modules, also in a cycle', () => {
  const repository = {
    'node_modules/@s/b': { version: '1' },
    'node_modules/a': { dependencies: { '@s/b': '2' } },
    'node_modules/a/node_modules/@s/b': { version: '2', dependencies: { a: '1', c: '2' } },
    'node_modules/a/node_modules/c': { version: '2' },
    'node_modules/c': { version: '1' },
  };
  expect(Object.keys(locked(repository))).toEqual([
    'node_modules/a',
    'node_modules/a/node_modules/@s/b',
    'node_modules/a/node_modules/c',
  ]);
});

test('the repository’s flags and registry are dropped, and its checksums are kept', () => {
  const a = {
    version: '1',
    integrity: 'sha512-a',
    resolved: 'http://mirror.test/a.tgz',
    dev: true,
    optional: true,
    peer: true,
  };
  expect(locked({ 'node_modules/a': a })).toEqual({
    'node_modules/a': { version: '1', integrity: 'sha512-a' },
  });
});

test('optional and peer dependencies are flagged, and optional peers are left out', () => {
  const a = {
    optionalDependencies: { optional: '1', absent: '1' },
    peerDependencies: { peer: '1', unused: '1' },
    peerDependenciesMeta: { unused: { optional: true } },
  };
  expect(
    locked({
      'node_modules/a': a,
      'node_modules/optional': {},
      'node_modules/peer': {},
      'node_modules/unused': {},
    }),
  ).toEqual({
    'node_modules/a': a,
    'node_modules/optional': { optional: true },
    'node_modules/peer': { peer: true },
  });
});

test('a required package that the repository lacks fails the build', () => {
  expect(() => locked({ 'node_modules/a': { dependencies: { b: '1' } } })).toThrow(
    'lacks b, which node_modules/a needs',
  );
});
