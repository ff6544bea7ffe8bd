import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';

const script = resolve('tools/scripts/search/main.ts');
const search = `node '${script}'`;

/** Creates a project with one test file, and returns a function that runs shell commands in it. */
function projectWith(tests: string) {
  const cwd = mkdtempSync(join(tmpdir(), 'ptk-search-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  symlinkSync(resolve('node_modules'), join(cwd, 'node_modules'));
  writeFileSync(
    join(cwd, 'vitest.config.mjs'),
    "export default { cacheDir: 'cache', test: { name: 'own', pool: 'forks', globals: true, fsModuleCache: false } };",
  );
  writeFileSync(join(cwd, 'a.test.mjs'), tests);
  const env = { PATH: process.env.PATH, HOME: cwd, NO_COLOR: '1', npm_config_offline: 'true' };
  return (command: string) => {
    const options = { cwd, env, shell: true, encoding: 'utf8', timeout: 100_000 } as const;
    const { status, stdout, stderr } = spawnSync(command, options);
    return { status, stderr, lines: stdout.trim().split('\n') };
  };
}

test('a search prints a command that repeats a failure with the same seed', () => {
  const run = projectWith(`describe("the user's $1 (a)", () =>
    test('fails', () => { throw new Error('failed with ' + process.env.TEST_SEED); }));`);
  const { status, lines, stderr } = run(search);
  expect([status, lines.at(-1)]).toEqual([1, '0 passed, 1 failed, 0 skipped']);
  expect(run(String(lines.at(-2))).stderr).toContain(/failed with \d+/.exec(stderr)?.[0] ?? stderr);
});

test('a search interrupts a running test at its deadline, and does not count that test', () => {
  // After the annotation, the reporter knows that the test has started.
  const run = projectWith(`test('never ends', { timeout: 0 }, async ({ annotate }) => {
    await annotate('started');
    process.kill(process.ppid, 'SIGUSR2');
    await new Promise(() => {});
  });`);
  const preload = resolve('test/tooling/support/deadline-on-signal.ts');
  const { status, lines } = run(`node --import '${preload}' '${script}' --minutes 7`);
  expect(lines.join('\n')).toMatch(/^interrupted after \d+ s: never ends$/m);
  expect([status, lines.at(-1)]).toEqual([1, '0 passed, 0 failed, 0 skipped']);
});

test('a search without Google’s emulators says so once, and how to get them', () => {
  const { lines } = projectWith('')(`PATH= '${process.execPath}' '${script}'`);
  expect(lines.filter((line) => line.includes('emulators'))).toEqual([
    expect.stringMatching(/missing \(Java is not installed\).*gcloud components install/),
  ]);
});

test('an invalid number of minutes is an error that names the value and the limit', () => {
  expect(projectWith('')(`${search} --minutes 10m`)).toMatchObject({
    status: 2,
    stderr: expect.stringContaining('--minutes is "10m"; it must be a number above 0'),
  });
});
