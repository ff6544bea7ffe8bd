import { readdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { Exception } from '../../../tools/scripts/released-tests/decide-exceptions.ts';
import { releasedProject } from '../support/released-project.ts';

const greeting = (word: string) => `export const greet = () => '${word}';`;
const testFile = (body: string) => `import { expect, test } from 'vitest';\n${body}`;
const files = {
  'src/greet.ts': greeting('Hello'),
  'src/other.ts': 'export const other = 1;',
  'test/a.test.ts': testFile(`import { greet } from '../${'src/greet.ts'}';
    import * as built from '../${'dist/other.ts'}';
    test('greets (politely)', () => expect(greet()).toMatch('Hello'));
    test('is built', () => expect(built.other).toBe(1));`),
};
const exception: Exception = {
  file: 'test/a.test.ts',
  text: "toMatch('Hello')",
  replacement: 'toMatch(/^H/)',
  kind: 'wording',
  reason: 'The greeting is shorter.',
  test: { title: 'greets (politely)' },
};
const failure = (message: string, totals: string) => ({
  code: 1,
  lastLines: [expect.stringContaining(message), totals],
});
const ownFolders = (temporary: string) =>
  readdirSync(temporary).filter((name) => name.startsWith('released-'));

test('an uncommitted change fails the released test, whatever the current test says', async () => {
  const { write, start, temporary } = releasedProject(files);
  write('src/other.ts', 'export const other = 2;');
  write('test/a.test.ts', testFile("test('passes', () => {});"));
  expect(await start().ended).toEqual(failure('is built', '1 passed, 1 failed, 0 skipped'));
  expect(ownFolders(temporary)).toEqual([]);
});

test('an exception holds for moved code, until its test passes without it', async () => {
  const { folder, write, start } = releasedProject(files);
  renameSync(join(folder, 'src/greet.ts'), join(folder, 'src/moved.ts'));
  write('src/moved.ts', greeting('Hi'));
  expect(await start([exception]).ended).toEqual({
    code: 0,
    lastLines: [expect.any(String), '2 passed, 0 failed, 0 skipped'],
  });
  write('src/moved.ts', greeting('Hello'));
  expect(await start([exception]).ended).toEqual(
    failure('passes without it', '2 passed, 1 failed, 0 skipped'),
  );
});

test('a released test can read the Git history', async () => {
  const { start } = releasedProject({
    ...files,
    'test/a.test.ts': testFile(`import { execFileSync } from 'node:child_process';
      test('reads a commit', () => expect(String(execFileSync('git', ['log']))).toMatch('Release'));`),
  });
  expect(await start().ended).toEqual({
    code: 0,
    lastLines: [expect.any(String), '1 passed, 0 failed, 0 skipped'],
  });
});

test('a failed set-up says why, and ends with totals', async () => {
  const { write, start } = releasedProject(files);
  const totals = '0 passed, 1 failed, 0 skipped';
  expect(await start([], { commit: 'abcdef12' }).ended).toEqual(failure('--unshallow', totals));
  expect(await start([], { programs: ['no-such'] }).ended).toEqual(failure('no-such', totals));
  expect(await start([{ ...exception, text: 'absent' }]).ended).toEqual(
    failure('no longer applies', totals),
  );
  write('package.json', '{ "type": "module", "exports": {}, "scripts": { "build": "false" } }');
  expect(await start().ended).toEqual(failure('The build failed', totals));
});

test('an interrupted run removes its folder', async () => {
  const { start, temporary } = releasedProject({
    ...files,
    'test/a.test.ts': testFile(
      "test('hangs', () => new Promise(() => console.log('is waiting')), 600_000);",
    ),
  });
  const { child, ended, output } = start();
  await expect.poll(output).toContain('is waiting');
  expect(ownFolders(temporary)).toHaveLength(1);
  child.kill('SIGINT');
  expect(await ended).toEqual(failure('Interrupted', '0 passed, 1 failed, 0 skipped'));
  expect(ownFolders(temporary)).toEqual([]);
});
