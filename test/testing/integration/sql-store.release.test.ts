import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { root } from '../../rules/source.ts';

test('the example’s SQL store passes the RecordStore contract under node:test', async () => {
  const { NODE_TEST_CONTEXT: _, ...env } = process.env;
  const args = [
    '--conditions=source',
    '--test',
    '--test-reporter=tap',
    'examples/sql-store.test.ts',
  ];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: root, env });
  expect(stdout).toContain('ok 1 - a key that was never written holds nothing');
  expect(stdout).toContain('\n# fail 0\n');
});
