import { execFile } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { startEmulator } from '../../src/entry/emulator.ts';
import { installed, root } from './installed.ts';

const programs = join(import.meta.dirname, 'programs');
const { PATH, HOME } = process.env;

/** Without the variables of this run, such as NODE_OPTIONS and npm's own. */
const run = (cwd: string, [command = '', ...args]: readonly string[], env = {}) =>
  promisify(execFile)(command, args, {
    cwd,
    env: { PATH, HOME, METADATA_SERVER_DETECTION: 'none', ...env },
  });

function emptyFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'toolchain-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

test('Jest runs tests on the emulator with its default settings', async () => {
  const folder = installed('newest');
  writeFileSync(join(folder, 'package.json'), '{}');
  copyFileSync(join(programs, 'jest.spec.cjs'), join(folder, 'shop.test.js'));
  // The time limit only ends a hang.
  const { stderr } = await run(folder, [
    process.execPath,
    'node_modules/jest/bin/jest.js',
    '--testTimeout=100000',
  ]);
  expect(stderr).toContain('3 passed, 3 total');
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

/**
 * The package's own scripts, around a build that only leaves a file: the real one needs the
 * registry.
 */
test('npm builds in a checkout, for an archive and for a git URL, and runs no script where either is installed', async () => {
  const { name, version, scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const checkout = emptyFolder();
  const manifest = {
    name,
    version,
    files: ['built'],
    scripts: { ...scripts, build: 'echo > built' },
  };
  writeFileSync(join(checkout, 'package.json'), JSON.stringify(manifest));
  const npm = (cwd: string, ...args: string[]) =>
    run(cwd, ['npm', ...args, '--offline', '--no-audit', '--no-fund', '--foreground-scripts']);
  const isBuiltBy = async (...args: string[]) => {
    rmSync(join(checkout, 'built'), { force: true });
    await npm(checkout, ...args);
    return existsSync(join(checkout, 'built'));
  };
  const git =
    'git init -q && git add package.json && git -c user.name=test -c user.email=test@example.com commit -qm test';
  await run(checkout, ['sh', '-c', git]);
  expect([await isBuiltBy('install'), await isBuiltBy('ci'), await isBuiltBy('pack')]).toEqual([
    true,
    true,
    true,
  ]);

  for (const source of [join(checkout, `${name}-${version}.tgz`), `git+file://${checkout}`]) {
    const app = emptyFolder();
    writeFileSync(join(app, 'package.json'), '{}');
    const { stdout, stderr } = await npm(app, 'install', source);
    expect(`${stdout}${stderr}`).not.toMatch(/script|npm run build/);
    expect(existsSync(join(app, 'node_modules', name, 'built'))).toBe(true);
  }
});
