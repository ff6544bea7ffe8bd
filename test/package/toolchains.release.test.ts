import { copyFileSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startEmulator } from '../../src/entry/emulator.ts';
import { installed, root } from './installed.ts';
import { emptyFolder, run } from './toolchain.ts';

const programs = join(import.meta.dirname, 'programs');

test('Jest runs tests on the emulator with its default settings', async () => {
  const folder = installed('newest');
  writeFileSync(join(folder, 'package.json'), '{}');
  copyFileSync(join(programs, 'jest.spec.cjs'), join(folder, 'shop.test.js'));
  copyFileSync(join(programs, 'jest-application.spec.cjs'), join(folder, 'application.test.js'));
  // Jest's time limit is raised so far that only a hang reaches it.
  const { stderr } = await run(folder, [
    process.execPath,
    'node_modules/jest/bin/jest.js',
    '--testTimeout=100000',
    '--runInBand',
  ]);
  expect(stderr).toContain('5 passed, 5 total');
  expect(stderr).not.toContain('did not exit');
});

test('the recipe for esbuild bundles an app that delays messages, without redis, and the bundles run alone', async () => {
  const folder = installed('newest', ['redis', 'ioredis', 'express']);
  mkdirSync(join(folder, 'node_modules/.bin'));
  symlinkSync('../esbuild/bin/esbuild', join(folder, 'node_modules/.bin/esbuild'));
  copyFileSync(join(programs, 'bundled.mjs'), join(folder, 'app.mjs'));
  const { stderr } = await run(folder, ['sh', '-e', join(root, 'examples/bundle.sh')]);
  expect(stderr).not.toMatch(/warning/i);

  const emulator = await startEmulator();
  onTestFinished(emulator.close);
  const alone = emptyFolder();
  for (const file of ['app.cjs', 'app.mjs']) {
    copyFileSync(join(folder, 'out', file), join(alone, file));
    for (const env of [emulator.env, {}])
      expect(await run(alone, [process.execPath, file], env)).toEqual({
        stdout: 'a b c cancelled\n',
        stderr: '',
      });
  }
});
