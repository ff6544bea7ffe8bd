import { expect, test } from 'vitest';
import { importsOf, ourFiles } from './source.ts';

/** The files directly in `src/runtime/` assemble these folders, so they come last. */
const folders = [
  'config',
  'context',
  'publish',
  'consume',
  'delays',
  'background',
  'transports',
  'admin',
  'local',
];

const folderOf = (path: string) => /^src\/runtime\/([^/]+)\//.exec(path)?.[1];

test('every runtime folder is listed in the import order', () => {
  expect(new Set(ourFiles('src/runtime').flatMap((path) => folderOf(path) ?? []))).toEqual(
    new Set(folders),
  );
});

test.each(folders)('runtime/%s imports only earlier folders', (folder) => {
  const allowed = folders.slice(0, folders.indexOf(folder) + 1);
  const violations = ourFiles(`src/runtime/${folder}`).flatMap((path) =>
    importsOf(path)
      .filter(
        ({ target }) =>
          target.startsWith('src/runtime/') && !allowed.includes(folderOf(target) ?? ''),
      )
      .map(({ target }) => `${path} imports ${target}`),
  );
  expect(violations).toEqual([]);
});
