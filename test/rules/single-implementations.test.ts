import { expect, test } from 'vitest';
import { ourFiles, textOf } from './source.ts';

const library = ['src/shared', 'src/low-level', 'src/runtime', 'src/connect'].flatMap((folder) =>
  ourFiles(folder),
);

test.each([
  ['back-off.ts', 'computes an exponential back-off', /\w \*\*\s+[a-z(]|Math\.pow/],
  ['bisect.ts', 'splits a group into halves', /\.length (\/ 2|>> 1)\b/],
  [
    'bounded-cache.ts',
    'evicts from a cache',
    /\.delete\(oldest|\.size >.*\s+\w+\.(clear|delete)\(/,
  ],
])('only core/%s %s', (file, _, pattern) => {
  expect(library.filter((path) => pattern.test(textOf(path)))).toEqual([`src/shared/core/${file}`]);
});

test('only google/auth-headers.ts reads the headers of google-auth-library', () => {
  const callers = ['src', 'functions', 'appengine']
    .flatMap((folder) => ourFiles(folder))
    .filter((path) => /(?<!=> super)\.getRequestHeaders\(/.test(textOf(path)));
  expect(callers).toEqual(['src/shared/backends/google/auth-headers.ts']);
});
