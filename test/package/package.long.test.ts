import { spawnSync } from 'node:child_process';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { searchSize } from '../support/runner/seed.ts';
import { type End, installed, root } from './installed.ts';

const programs = join(import.meta.dirname, 'programs');
const tsc = join(root, 'node_modules/typescript/bin/tsc');

/** Runs Node in a project. Returns the output, with the exit code if the program failed. */
function run(folder: string, ...args: string[]): string {
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: folder,
    encoding: 'utf8',
  });
  return status === 0 ? stdout.trim() : `ended with ${status}: ${stdout}${stderr}`;
}

const tried: readonly End[] = ['newest', 'oldest'];

/**
 * TypeScript's `module` and `moduleResolution`. A search tries both settings with both the oldest
 * and the newest clients.
 */
const moduleSettings = { newest: ['nodenext', 'nodenext'], oldest: ['esnext', 'bundler'] };

describe.each(tried)('installed beside the %s of Google’s clients that it allows', (end) => {
  let folder: string;
  beforeAll(() => {
    folder = installed(end);
    for (const name of ['once.mjs', 'once.cjs', 'clients.ts'])
      copyFileSync(join(programs, name), join(folder, name));
    for (const name of ['dedup', 'delay', 'fifo', 'setting', 'transaction'])
      copyFileSync(join(root, `examples/${name}.ts`), join(folder, `${name}.ts`));
  });

  test('each message has its effect once, in order and later, from an ES module', () => {
    expect(run(folder, 'once.mjs')).toBe(
      '{"handled":["paid","packed","sent"],"later":true,"isOwn":true}',
    );
  });

  test('require() returns the same classes as import', () => {
    expect(run(folder, 'once.cjs')).toBe('{"handled":["last","order-17"],"isSame":true}');
  });

  test.each(searchSize({ usual: [moduleSettings[end]], search: Object.values(moduleSettings) }))(
    'the README’s examples, and clients passed to every function, compile for module %s',
    (module, moduleResolution) => {
      const compilerOptions = {
        module,
        moduleResolution,
        target: 'es2022',
        types: ['node'],
        strict: true,
        noEmit: true,
        // One type checker, because each additional one would resolve the types of Google's clients
        // again.
        checkers: 1,
        allowImportingTsExtensions: true,
        // TypeScript 7 reports errors in the declarations of the oldest clients.
        skipLibCheck: end === 'oldest',
      };
      writeFileSync(
        join(folder, 'tsconfig.json'),
        JSON.stringify({ compilerOptions, include: ['*.ts'] }),
      );
      expect(run(folder, tsc, '-p', '.', '--pretty', 'false')).toBe('');
    },
  );
});
