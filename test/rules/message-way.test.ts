import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { nonEmpty, root, textOf } from './source.ts';

const command = ['--no-warnings', '--conditions=source', 'scripts/message-way.ts'];
const ways: Readonly<Record<string, readonly string[]>> = JSON.parse(
  execFileSync(process.execPath, command, { cwd: root, encoding: 'utf8' }),
);

test.each([
  ['dedup', 10],
  ['fifo(dedup)', 17],
])('one new message runs through few files: %s, at most %i', (way, most) => {
  expect(ways[way]).toContain('src/shared/transports/push.ts');
  expect(ways[way]?.length).toBeLessThanOrEqual(most);
});

test('CONTRIBUTING.md names every file of the library that a numbered message runs through', () => {
  const [, section = ''] = textOf('CONTRIBUTING.md').split('## One message through the code');
  const files = (ways['fifo(dedup)'] ?? []).filter((file) => file.startsWith('src/shared/'));
  expect(nonEmpty(files).filter((file) => !section.includes(`\`${file}\``))).toEqual([]);
});
