import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, inject, test } from 'vitest';
import { searchSize } from '../support/runner/seed.ts';

/** `attw` compiles each entry point once for every kind of module resolution. */
const entryPoints = searchSize({ usual: ['--entrypoints', '.', './testing'], search: [] });

test.each([
  ['publint', ['run', '--strict'], 'All good'],
  ['attw', [...entryPoints, '--no-definitely-typed'], 'No problems found'],
])('%s finds no problem in the archive', { timeout: 600_000 }, (tool, flags, verdict) => {
  const program = join(import.meta.dirname, '../../node_modules/.bin', tool);
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [program, ...flags, inject('archive')],
    { encoding: 'utf8' },
  );
  expect(stdout + stderr).toContain(verdict);
  expect(status).toBe(0);
});
