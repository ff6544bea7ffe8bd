import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { afterAll, expect, test } from 'vitest';
import { startEmulator } from '../../../src/entry/emulator.ts';

const main = fileURLToPath(new URL('../../../dist/src/cli/main.js', import.meta.url));
const emulator = await startEmulator();
afterAll(() => emulator.close());

/** Runs a command in a shell, on an unused Firestore. */
function run(line: string): Promise<{ stdout: string; stderr: string }> {
  const env = {
    ...emulator.env,
    GOOGLE_CLOUD_PROJECT: 'unused',
    PATH: process.env.PATH,
    METADATA_SERVER_DETECTION: 'none',
  };
  const args = ['-c', `"$0" "$1" ${line}`, process.execPath, main];
  return new Promise((resolve) => {
    execFile('sh', args, { env }, (_, stdout, stderr) => resolve({ stdout, stderr }));
  });
}
const places = (text: string) => text.match(/^project .*database/gm)?.length;

test.each(['status', 'doctor'])(
  '`%s 2>&1` names the database once, and then warns',
  async (name) => {
    const { stdout } = await run(`${name} 2>&1`);
    expect(places(stdout)).toBe(1);
    expect(stdout.split('\n')[1]).toContain('set DATABASE_URL');
  },
);

test('`dead-letters groups` warns of an unused database before its result', async () => {
  const { stdout } = await run('dead-letters groups 2>&1');
  expect(stdout.split('\n')[1]).toContain('set DATABASE_URL');
});

test('separate outputs both name the database, and the warning is JSON', async () => {
  const { stdout, stderr } = await run('status');
  expect([places(stdout), places(stderr)]).toEqual([1, 1]);
  expect(JSON.parse(stderr.split('\n')[1] ?? '')).toMatchObject({ severity: 'WARNING' });
});
