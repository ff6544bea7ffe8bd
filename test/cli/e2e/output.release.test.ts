import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const main = 'dist/src/cli/main.js';

/** Runs the CLI as a child process with a minimal environment. Returns its exit code and output. */
async function command(
  line: string,
  ...node: string[]
): Promise<readonly [code: number, stdout: string, stderr: string]> {
  const options = {
    cwd: root,
    env: {
      PATH: process.env.PATH,
      NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE,
      METADATA_SERVER_DETECTION: 'none',
    },
  };
  return promisify(execFile)(process.execPath, [...node, main, ...line.split(' ')], options).then(
    ({ stdout, stderr }) => [0, stdout, stderr],
    ({ code, stdout, stderr }: { code: number; stdout: string; stderr: string }) => [
      code,
      stdout,
      stderr,
    ],
  );
}

test('with --json, every failure is one line on stdout, with exit code 2', async () => {
  const failures = [
    ['emulator --json --time never', 'USAGE', '--time is "never"'],
    ['emulator --json --tpoic x', 'USAGE', "unknown option '--tpoic'"],
    ['redrive --json', 'USAGE', '--as is missing'],
    ['streams --json', 'USAGE', 'a subcommand is required: one of blocked, status'],
    ['streams status s --json', 'INVALID_SETTINGS', 'GOOGLE_CLOUD_PROJECT is not set'],
    ['fifo status s --json', 'USAGE', 'fifo was removed; use streams'],
    ['delay status --json', 'INVALID_SETTINGS', 'GOOGLE_CLOUD_PROJECT is not set'],
    ['relay --once --json', 'INVALID_SETTINGS', 'GOOGLE_CLOUD_PROJECT is not set'],
    ['doctor --json', 'INVALID_SETTINGS', 'GOOGLE_CLOUD_PROJECT is not set'],
    ['emulater --json', 'USAGE', "unknown command 'emulater'; did you mean emulator?"],
  ] as const;
  const told = await Promise.all(failures.map(([line]) => command(line)));
  const seen = told.map(([code, stdout, stderr]) => [
    code,
    stderr,
    stdout.split('\n').length,
    JSON.parse(stdout),
  ]);
  expect(seen).toEqual(
    failures.map(([, code, message]) => [
      2,
      '',
      2,
      { error: { code, message: expect.stringContaining(message) } },
    ]),
  );
});

test('a misspelled command or option prints one sentence with a suggestion', async () => {
  expect(
    await Promise.all(
      ['redrive --subscripton s', 'streams skipp s', 'doctor --jsn'].map((line) => command(line)),
    ),
  ).toEqual([
    [
      2,
      '',
      "pubsub-toolkit redrive: unknown option '--subscripton'; did you mean --subscription?\n",
    ],
    [2, '', "pubsub-toolkit streams: unknown command 'skipp'; did you mean skip?\n"],
    [2, '', "pubsub-toolkit doctor: unknown option '--jsn'; did you mean --json?\n"],
  ]);
});

test('help, version and completion need no setting', async () => {
  const { version } = JSON.parse(readFileSync(`${root}package.json`, 'utf8'));
  const lines = [
    '--version',
    'streams skip --help',
    'completion zsh',
    'complete -- streams re',
    'completion tcsh',
  ];
  const [told, help, script, words, unknown] = await Promise.all(
    lines.map((line) => command(line)),
  );
  expect(told).toEqual([0, `${version}\n`, '']);
  expect(help).toEqual([
    0,
    expect.stringContaining('\nExamples:\n  pubsub-toolkit streams skip order-17 --number 4'),
    '',
  ]);
  expect(script).toEqual([0, expect.stringMatching(/^#compdef pubsub-toolkit\n/), '']);
  expect(words?.[1].split('\n').map((line) => line.split('\t')[0])).toEqual([
    'resume',
    'reset',
    'replay',
    ':4',
    '',
  ]);
  expect(unknown).toEqual([
    2,
    '',
    'pubsub-toolkit completion: "tcsh" is not a supported shell; it must be one of bash, zsh, fish, powershell\n',
  ]);
});

test('an unsupported Node version prints the required version and exits with 2', async () => {
  const old =
    "data:text/javascript,Object.defineProperty(process,'versions',{value:{node:'24.21.0'}})";
  expect(await command('emulator', '--import', old)).toEqual([
    2,
    '',
    'pubsub-toolkit: it needs Node 26 or later, and this is 24.21.0\n',
  ]);
});
