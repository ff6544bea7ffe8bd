import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { nonEmpty, root, textOf } from './source.ts';

const command = ['--no-warnings', '--conditions=source', 'scripts/message-path.ts'];
const paths: Readonly<Record<string, readonly string[]>> = JSON.parse(
  execFileSync(process.execPath, command, { cwd: root, encoding: 'utf8', timeout: 120_000 }),
);

test.each([
  ['plain', 40],
  ['ordered', 53],
  ['orderedInTransaction', 60],
])('consuming a message in mode %s runs at most %i files', (mode, limit) => {
  expect(paths[mode]).toContain('src/shared/execution/executor.ts');
  expect(paths[mode]?.length).toBeLessThanOrEqual(limit);
});

test('the tour in CONTRIBUTING.md covers each folder of the message path, and nothing else', () => {
  const [, section = ''] = textOf('CONTRIBUTING.md').split('## One message through the code');
  const steps = section.slice(section.indexOf('\n1. ')).split('\n\n')[0] ?? '';
  const named = nonEmpty(steps.match(/src\/[\w/-]+\.ts/g) ?? []);
  const files = Object.values(paths).flat();
  const foldersOf = (all: readonly string[]) =>
    new Set(all.map((file) => file.replace(/[^/]+$/, '')));
  expect(named.filter((file) => !files.includes(file))).toEqual([]);
  expect(foldersOf(named)).toEqual(foldersOf(files));
});
