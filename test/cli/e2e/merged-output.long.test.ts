import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { afterAll, expect, test } from 'vitest';
import { startEmulator } from '../../../src/entry/emulator.ts';

const main = fileURLToPath(new URL('../../../dist/src/cli/main.js', import.meta.url));
const emulator = await startEmulator();
afterAll(() => emulator.close());

/** Runs a command in a shell, on an unused Firestore. */
function run(line: string, NODE_OPTIONS = ''): Promise<{ stdout: string; stderr: string }> {
  const env = {
    ...emulator.env,
    GOOGLE_CLOUD_PROJECT: 'unused',
    NODE_OPTIONS,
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
  '`%s 2>&1` names the database once, and then says that it is unused',
  async (name) => {
    const { stdout } = await run(`${name} 2>&1`);
    expect(places(stdout)).toBe(1);
    expect(stdout).toMatch(/holds no toolkit .*DATABASE_URL/);
  },
);

test('separate outputs both name the database', async () => {
  const { stdout, stderr } = await run('doctor');
  expect([places(stdout), places(stderr)]).toEqual([1, 1]);
});

test('a command that cannot run exits with 2, and its JSON says where it looked', async () => {
  const [json = '', code] = (await run('streams blocked --json; echo $?')).stdout.split('\n');
  expect([JSON.parse(json), code]).toMatchObject([
    { error: { code: 'INVALID_SETTINGS' }, place: { project: 'unused' } },
    '2',
  ]);
});

test('a client that rejects outside any caller also ends a command with 2', async () => {
  // The command's first output is the line that names the database.
  const stray = `process.stderr.write = (text) => (Promise.reject(new Error('stray')), process.stderr.write = (text) => process.stdout.write(text), true)`;
  const preload = `--import "data:text/javascript,${encodeURIComponent(stray)}"`;
  expect((await run('status; echo $?', preload)).stdout).toBe('pubsub-toolkit status: stray\n2\n');
});
