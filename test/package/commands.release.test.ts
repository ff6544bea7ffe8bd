import { spawn } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Running, run } from '../../tools/scripts/servers/processes.ts';
import { searchSize } from '../support/runner/seed.ts';
import { refusingAddress } from '../support/servers/refusing-port.ts';
import { hangMs } from '../support/time/until.ts';
import { installed } from './installed.ts';

const nobody = await refusingAddress();
let folder: string;
let command: string;
let emulator: Running;
let env: Readonly<Record<string, string>>;

beforeAll(async () => {
  folder = installed('newest');
  rmSync(join(folder, 'node_modules/redis'));
  command = join(folder, 'node_modules/pubsub-toolkit/dist/src/cli/main.js');
  emulator = await run({
    name: 'emulator',
    script: command,
    args: ['emulator', '--json', '--pubsub-port=0', '--firestore-port=0', '--tasks-port=0'],
    env: {},
    untilReady: async (firstLine) => {
      const { pubsub, firestore, tasks } = JSON.parse(await firstLine);
      env = {
        PUBSUB_EMULATOR_HOST: pubsub,
        FIRESTORE_EMULATOR_HOST: firestore,
        CLOUD_TASKS_EMULATOR_HOST: tasks,
      };
    },
  });
});
afterAll(() => emulator.kill());

/** Runs a command, and returns its exit code and output, without the line that names the project. */
async function outputOf(
  line: string,
  more: Readonly<Record<string, string>> = {},
): Promise<string> {
  const own = {
    ...more,
    GOOGLE_CLOUD_PROJECT: 'shop',
    CONSUMER: 'billing',
    TASK_QUEUES: 'projects/shop/locations/local/queues/q',
  };
  const child = spawn(process.execPath, [command, ...line.split(' ')], {
    cwd: folder,
    env: { ...process.env, PROBE_TIMEOUT_MS: String(hangMs), ...own, ...env },
  });
  let text = '';
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk: Buffer) => (text += chunk));
  const code = await new Promise((resolve) => child.once('close', resolve));
  return `${code}: ${text.replace(/^project .*\n/m, '')}`;
}

/** The command has read the emulator's database. */
const unused = 'of project shop holds no toolkit records';

/**
 * One invocation of each command that `--help` lists, with its expected output. The `emulator`
 * command is already running.
 */
const uses: readonly (readonly [string, string])[] = [
  ['emulator env', '0: export PUBSUB_EMULATOR_HOST='],
  ['console --port none', '2: pubsub-toolkit console: --port is "none"'],
  ['dev', '2: pubsub-toolkit dev: --route is required'],
  ['demo', '2: pubsub-toolkit demo: the demo runs only in a checkout of the repository'],
  ['dead-letters groups', unused],
  ['redrive --subscription dead --list', unused],
  ['streams blocked', unused],
  ['plan --rate 10', 'A month costs about'],
  ['delay list', unused],
  ['relay --once', unused],
  ['doctor', 'error  queue projects/shop/locations/local/queues/q: Queue q is missing'],
  ['status', unused],
  ['message invoice-9', unused],
  ['restored', unused],
  ['erase --key invoice-9', unused],
  ['consumer remove crm', unused],
  ['subscriptions pause crm', unused],
  ['migrate --print', 'CREATE SCHEMA "pubsub_toolkit"'],
  ['completion bash', '0: # bash completion for pubsub-toolkit'],
  ['help', '0: Usage: pubsub-toolkit'],
];

/**
 * Outside `test:search`, only the commands that depend most on the archive's files run here.
 * `test/cli/` tests every command.
 */
const usual = uses.filter(([line]) => /^(demo|doctor|migrate|plan)\b/.test(line));

test.each(searchSize({ usual, search: uses }))(
  'from the archive `pubsub-toolkit %s` runs',
  async (line, wanted) => {
    expect(await outputOf(line)).toContain(wanted);
  },
);

test('each command that the help lists is tried here', async () => {
  const [, commands = ''] = (await outputOf('--help')).split('\nFind a problem:\n');
  const listed = [...commands.matchAll(/^ {2}(\w+) .* {2}/gm)].map(([, name]) => name);
  const tried = new Set(uses.map(([line]) => line.split(' ')[0]));
  expect(listed.length).toBeGreaterThan(5);
  expect(listed.filter((name) => !tried.has(name))).toEqual([]);
});

test('from the archive the console serves its pages', async () => {
  let url = '';
  const pages = await run({
    name: 'console',
    script: command,
    args: ['console', '--json', '--port=0'],
    cwd: folder,
    env: { ...env, GOOGLE_CLOUD_PROJECT: 'shop' },
    untilReady: async (firstLine) => {
      url = JSON.parse(await firstLine).console.url;
    },
  });
  const asked = ['', 'script.js', 'look.css', 'delayed', 'dead-letters'].map(
    async (path) => (await fetch(url + path)).status,
  );
  expect(await Promise.all(asked)).toEqual([200, 200, 200, 200, 200]);
  await pages.kill();
});

test('a command that keeps keys in Redis names the package that is not installed', async () => {
  // redrive checks its subscription before it opens the store.
  const pubsub = `http://${env.PUBSUB_EMULATOR_HOST}/v1`;
  for (const [name, fields] of [
    ['topics/letters', {}],
    ['subscriptions/letters', { topic: 'projects/shop/topics/letters' }],
  ]) {
    const request = {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(fields),
    };
    const response = await fetch(`${pubsub}/projects/shop/${name}`, request);
    expect(response.status, await response.text()).toBe(200);
  }
  expect(
    await outputOf('redrive --subscription letters --as keep-old --store redis --yes', {
      REDIS_URL: `redis://${nobody}`,
    }),
  ).toContain('keys in Redis need the package redis, which is not installed: npm install redis');
});
