import { describe, expect, test } from 'vitest';
import { importsOf, ourFiles } from './source.ts';

/**
 * For each parent folder, its subfolders in order: each may import only those before it. Files
 * directly in the parent assemble the subfolders, so they count as last.
 */
const importOrders = {
  'src/shared': [
    'core',
    'execution',
    'outbox',
    'dedup',
    'delay',
    'fifo',
    'failures',
    'backends',
    'registry',
  ],
  'src/runtime': [
    'config',
    'context',
    'publish',
    'consume',
    'delays',
    'background',
    'transports',
    'local',
  ],
};

describe.each(Object.entries(importOrders))('%s', (parent, folders) => {
  const folderOf = (path: string) => new RegExp(`^${parent}/([^/]+)/`).exec(path)?.[1];

  test('has every folder listed in the import order', () => {
    expect(new Set(ourFiles(parent).flatMap((path) => folderOf(path) ?? []))).toEqual(
      new Set(folders),
    );
  });

  test.each(folders)('%s imports only earlier folders', (folder) => {
    const allowed = folders.slice(0, folders.indexOf(folder) + 1);
    const violations = ourFiles(`${parent}/${folder}`).flatMap((path) =>
      importsOf(path)
        .filter(
          ({ target }) =>
            target.startsWith(`${parent}/`) && !allowed.includes(folderOf(target) ?? ''),
        )
        .map(({ target }) => `${path} imports ${target}`),
    );
    expect(violations).toEqual([]);
  });
});
