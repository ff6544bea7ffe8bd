import { execFile } from 'node:child_process';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, expect, inject, test } from 'vitest';
import { quickstart } from '../examples/quickstart.ts';
import { dropSchemas } from '../support/databases/postgres-schemas.ts';
import { newSchema } from '../support/databases/postgres-stores.ts';
import { unoptimizedWasm } from '../support/processes/wasm-flag.ts';
import { searchSize } from '../support/runner/seed.ts';
import { installed, root } from './installed.ts';

afterAll(dropSchemas);
const programs = join(import.meta.dirname, 'programs');

/** Runs a program, and returns its output, or the reason why it failed. */
const run = (cwd: string, ...args: string[]): Promise<string> =>
  promisify(execFile)(process.execPath, args, { cwd }).then(
    ({ stdout }) => stdout.trim(),
    ({ stdout, stderr }) => `failed: ${stdout}${stderr}`,
  );

const formats: [name: string, flags: string[]][] = [
  ['CommonJS files', ['--no-experimental-require-module']],
  ['ES modules', []],
];

test.each(searchSize({ usual: formats.slice(0, 1), search: formats }))(
  'with the %s of the package, connect on a pool loads neither Firestore nor Cloud Tasks',
  async (_, flags) => {
    const folder = installed('newest');
    copyFileSync(join(programs, 'postgres.cjs'), join(folder, 'app.cjs'));
    const printed = await run(folder, ...flags, 'app.cjs', inject('postgresUrl'), newSchema());
    expect(printed).toBe('{"handled":["now","later"],"clients":["pubsub"]}');
  },
);

test('without pg, the quickstart and the example on PGlite run', async () => {
  const folder = installed('newest', ['pg', '@types/pg']);
  for (const name of ['quickstart.mjs', 'postgres.mjs'])
    copyFileSync(join(root, 'examples', name), join(folder, name));
  const [first, onPGlite] = await Promise.all([
    run(folder, 'quickstart.mjs'),
    run(folder, unoptimizedWasm, 'postgres.mjs'),
  ]);
  expect(first.split('\n')).toEqual(quickstart.output.flat());
  expect(onPGlite).toBe('order-17 placed\norder-17 paid\norder-17 reminded');
});

const compiled = (folder: string, files: readonly string[]) => {
  const compilerOptions = {
    module: 'nodenext',
    target: 'es2022',
    types: ['node'],
    strict: true,
    noEmit: true,
  };
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions, files }));
  return run(folder, join(root, 'node_modules/typescript/bin/tsc'), '-p', '.', '--pretty', 'false');
};

test('its types compile in an ES module and in CommonJS', async () => {
  const folder = installed('newest');
  const files = ['app.mts', 'app.cts'];
  for (const file of files) copyFileSync(join(programs, 'postgres-types.ts'), join(folder, file));
  expect(await compiled(folder, files)).toBe('');
});

test('the types of the root and of the test helpers need no types of pg', async () => {
  const folder = installed('newest', ['pg', '@types/pg']);
  writeFileSync(
    join(folder, 'app.ts'),
    "export * as ptk from 'pubsub-toolkit';\nexport * as testing from 'pubsub-toolkit/testing';",
  );
  expect(await compiled(folder, ['app.ts'])).toBe('');
});
