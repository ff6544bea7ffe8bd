import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

test('a short soak loses and doubles nothing', { timeout: 900_000 }, async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [
    'test/soak/main.ts',
    '--messages=10000',
    '--kills=8',
  ]);
  const { soak } = JSON.parse(stdout.trim().split('\n').at(-1) ?? '');
  expect(soak).toMatchObject({ messages: 10_000, kills: 8, lost: 0, doubled: 0, outOfOrder: 0 });
  expect(Math.min(soak.duplicates, soak.disordered)).toBeGreaterThan(0);
});
