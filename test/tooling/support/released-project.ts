import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { onTestFinished } from 'vitest';
import type { Exception } from '../../../tools/scripts/released-tests/decide-exceptions.ts';
import type { Release } from '../../../tools/scripts/released-tests/decide-selection.ts';

const root = join(import.meta.dirname, '../../..');

const product = {
  'package.json': JSON.stringify({
    type: 'module',
    exports: {},
    scripts: { build: 'cp -R src' },
  }),
  '.gitignore': 'node_modules\n',
  'vitest.config.ts': `export default () => ({
    test: { projects: [{ test: { name: 'unit', include: ['test/a.test.ts'] } }] },
  });`,
};

/**
 * Creates a Git repository whose only commit is a release with these files. It includes this
 * project's real script for running a release's tests.
 */
export function releasedProject(files: Readonly<Record<string, string>>) {
  const parent = mkdtempSync(join(tmpdir(), 'released-project-'));
  onTestFinished(() => rmSync(parent, { recursive: true, force: true }));
  const [folder, temporary] = [join(parent, 'project'), join(parent, 'tmp')];
  mkdirSync(temporary);
  function write(path: string, text: string): void {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  for (const [path, text] of Object.entries({ ...product, ...files })) write(path, text);
  const env = { PATH: process.env.PATH, HOME: parent, TMPDIR: temporary };
  const git = (...args: string[]) => execFileSync('git', args, { cwd: folder, env, stdio: 'pipe' });
  git('init');
  git('add', '.');
  git('-c', 'user.name=Test', '-c', 'user.email=test@example.com', 'commit', '-m', 'Release');
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'));
  for (const path of ['tools/scripts/released-tests', 'tools/scripts/servers/find-program.ts'])
    cpSync(join(root, path), join(folder, path), { recursive: true });

  function start(exceptions: readonly Exception[] = [], changes: Partial<Release> = {}) {
    const release: Release = {
      commit: 'HEAD',
      files: ['test/**', 'vitest.config.ts'],
      buildSetup: 'test/build.ts',
      programs: [],
      tables: {},
      modules: [],
      tests: ['test/*'],
      ...changes,
    };
    for (const [name, value] of Object.entries({ release, exceptions }))
      write(
        `tools/scripts/released-tests/${name}.ts`,
        `export const ${name} = ${JSON.stringify(value)};`,
      );
    const child = spawn(process.execPath, ['tools/scripts/released-tests/main.ts'], {
      cwd: folder,
      env,
    });
    onTestFinished(() => void child.kill());
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk: Buffer) => {
        output += chunk;
      });
    const ended = once(child, 'close').then(([code]) => ({
      code,
      lastLines: output.trimEnd().split('\n').slice(-2),
    }));
    return { child, ended, output: () => output };
  }
  return { folder, temporary, write, start };
}
