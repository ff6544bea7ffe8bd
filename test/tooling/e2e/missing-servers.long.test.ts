import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { root } from '../../rules/source.ts';

const needsNothing = 'test/testing/integration/memory-store.test.ts';
const needsRedis = 'test/backends/redis/integration/test-client.test.ts';
const needsPostgres = 'test/backends/postgres/integration/shutdown.test.ts';

/** Runs files of `npm test` with no program on PATH. */
function runWithoutServers(
  files: readonly string[],
  variables: Readonly<Record<string, string>> = {},
) {
  const flags = ['--mode', 'quick', '--project', 'integration', '--no-cache', '--maxWorkers', '1'];
  return spawnSync(
    process.execPath,
    ['node_modules/vitest/vitest.mjs', 'run', ...flags, ...files],
    {
      cwd: root,
      env: {
        PATH: '',
        NO_COLOR: '1',
        NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE,
        ...variables,
      },
      encoding: 'utf8',
      timeout: 110_000,
    },
  );
}

test('without Redis and Postgres, the quick tier runs the other tests and says what to install', () => {
  const { status, stdout, stderr } = runWithoutServers([needsNothing, needsRedis, needsPostgres]);
  expect(status, stderr).toBe(0);
  expect(stdout).toMatch(/^[1-9]\d* passed, 0 failed, [1-9]\d* skipped$/m);
  expect(stdout).toContain('install redis-server');
  expect(stdout).toContain('install postgresql');
});

test('with FAIL_ON_SKIP, a skipped test fails the run', () => {
  const { status, stdout } = runWithoutServers([needsNothing, needsRedis], { FAIL_ON_SKIP: '1' });
  expect(stdout).toContain('Tests were skipped');
  expect(status).toBe(1);
});
