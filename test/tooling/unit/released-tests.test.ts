import { expect, test } from 'vitest';
import {
  adaptImports,
  entriesOf,
  exportedNames,
  lostExports,
} from '../../../tools/scripts/released-tests/imports.ts';

const adapt = (text: string) =>
  adaptImports('test/a.ts', text, {
    exports: new Map([
      ['lib/other/stop.ts', exportedNames('export const stop = 1;')],
      ['lib/new/run.ts', exportedNames('export async function run() {}')],
      ['lib/new/stop.ts', exportedNames('export { end as stop, type gone };')],
    ]),
    moves: new Map([['lib/run.ts', 'lib/new/run.ts']]),
    entries: new Map([
      ['lib/entry.ts', 'lib/entry.ts'],
      ['lib/low.ts', 'lib/new/low.ts'],
    ]),
    isFixed: (path) => path === 'lib/helper.ts',
  });
const importOf = (names: string, file: string) => `import { ${names} } from ${pathOf(file)}`;
const pathOf = (file: string) => `'../lib/${file}'`;

test('after a split, each name comes from the nearest module, and line numbers stay', () => {
  expect(adapt(importOf('run,\nstop as halt', 'run.ts')).text).toBe(
    `${importOf('run', 'new/run.ts')}; ${importOf('stop as halt', 'new/stop.ts')}\n`,
  );
});

test('a path outside an import statement follows its file', () => {
  expect(adapt(pathOf('run.ts')).text).toBe(pathOf('new/run.ts'));
});

test('a value that no module exports is left out and reported', () => {
  expect(adapt(importOf('gone, type Run', 'run.ts'))).toEqual({
    text: '',
    missing: ['gone of lib/run.ts'],
  });
});

test('a name that has left an entry of the package is not taken from another module', () => {
  expect(adapt(importOf('run', 'entry.ts')).text).toBe(importOf('run', 'entry.ts'));
});

test('an import of an entry follows that entry, and an import of a released file stays', () => {
  expect(adapt(importOf('run', 'low.ts')).text).toBe(importOf('run', 'new/low.ts'));
  expect(adapt(importOf('run', 'helper.ts')).text).toBe(importOf('run', 'helper.ts'));
});

test('an entry that is gone, and a value that has left an entry, are reported', () => {
  const manifest = (exports: object) => JSON.stringify({ exports });
  const entries = entriesOf(
    manifest({ '.': { source: './a.ts' }, './b': { source: './b.ts' } }),
    manifest({ '.': { source: './new/a.ts' } }),
  );
  const current: Record<string, string> = {
    'new/a.ts': "export { kept, added };\nexport * from './more.ts';",
    'new/more.ts': 'export const moved = 1;',
  };
  const released = () => 'export { kept, moved, lost };';
  expect(lostExports(entries, released, (path) => current[path] ?? '')).toEqual([
    'new/a.ts no longer exports lost.',
    'The package no longer has the entry b.ts.',
  ]);
});
