import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

test.each([
  ['settled', 1],
  ['under-faults', 2],
  ['postgres', 2],
])('the example test %s passes', async (name, count) => {
  const { stdout } = await promisify(execFile)(process.execPath, [
    '--test',
    '--test-reporter=tap',
    `examples/${name}.test.mjs`,
  ]);
  expect(stdout).toContain(`# pass ${count}\n# fail 0`);
});
