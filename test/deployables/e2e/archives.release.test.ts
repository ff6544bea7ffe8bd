import { execFile } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { unzipSync } from 'fflate';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { LockedPackages } from '../../../tools/scripts/build-lock.ts';

const root = join(import.meta.dirname, '../../..');
const jsonAt = (...path: string[]) => JSON.parse(readFileSync(join(...path), 'utf8'));

describe.each(['functions', 'appengine'])('%s.zip', (name) => {
  const built = join(root, 'dist/deploy', name);

  /** A temporary folder with the archive's package.json and lock file. */
  function unpacked(): string {
    const folder = mkdtempSync(join(tmpdir(), 'ptk-archive-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const files = unzipSync(readFileSync(`${built}.zip`), {
      filter: (file) => /^package(-lock)?\.json$/.test(file.name),
    });
    for (const [file, bytes] of Object.entries(files)) writeFileSync(join(folder, file), bytes);
    return folder;
  }

  test('locks every package at the version that the tests run with, and names no registry', () => {
    const { '': _, ...packages }: LockedPackages = jsonAt(unpacked(), 'package-lock.json').packages;
    expect(Object.keys(packages)).toContain('node_modules/google-gax');
    for (const [folder, locked] of Object.entries(packages)) {
      expect(locked.version, folder).toBe(jsonAt(root, folder, 'package.json').version);
      expect(['dev', 'devOptional', 'resolved'].filter((field) => field in locked)).toEqual([]);
    }
  });

  test('has a lock file that npm ci accepts and npm install leaves unchanged', async () => {
    const cwd = unpacked();
    const lock = jsonAt(cwd, 'package-lock.json');
    // With an empty cache and no network, npm fails if it has to resolve a package.
    const npm = (...args: string[]) =>
      promisify(execFile)('npm', [...args, '--offline', '--no-audit', '--cache=cache'], { cwd });
    await npm('ci', '--dry-run');
    await npm('install', '--package-lock-only');
    expect(jsonAt(cwd, 'package-lock.json')).toEqual(lock);
  });

  test('has a folder beside it without the lock file, so that packages can be added to its package.json by hand', () => {
    expect(
      ['package.json', 'package-lock.json'].filter((file) => existsSync(join(built, file))),
    ).toEqual(['package.json']);
  });
});
