import { copyFileSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, inject, onTestFinished, test } from 'vitest';
import { run as start } from '../../tools/scripts/servers/processes.ts';
import { quickstart } from '../examples/quickstart.ts';
import { dropSchemas } from '../support/databases/postgres-schemas.ts';
import { newSchema } from '../support/databases/postgres-stores.ts';
import { hangMs } from '../support/time/until.ts';
import { freshProject, installMs } from './fresh-project.ts';
import { root } from './installed.ts';

const [tool, app] = [freshProject(), freshProject()];
const { devDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const pinned = (name: string) => `${name}@${devDependencies[name]}`;
/** pnpm keeps its store and caches in these folders. */
const folders = Object.fromEntries(
  ['DATA', 'CACHE', 'STATE'].map((kind) => [`XDG_${kind}_HOME`, join(tool.folder, kind)]),
);
const pnpm = (args: readonly string[], env = {}) =>
  app.run([process.execPath, join(tool.folder, 'node_modules/pnpm/bin/pnpm.mjs'), ...args], {
    ...folders,
    ...env,
  });
const command = (line: string, env = {}) =>
  pnpm(['exec', 'pubsub-toolkit', ...line.split(' ')], env);

function example(name: string): Promise<string> {
  copyFileSync(join(root, 'examples', name), join(app.folder, name));
  return app.run([process.execPath, name]);
}

beforeAll(async () => {
  await tool.install('pnpm@12.31.0');
  const manual = readFileSync(join(root, 'docs/install.md'), 'utf8');
  const [, flag = ''] = /^pnpm add \S+\.tgz '(\S+)'$/m.exec(manual) ?? [];
  await pnpm(['add', inject('archive'), flag]);
  await pnpm(['add', pinned('pg')]);
}, installMs);
afterAll(async () => {
  for (const { remove } of [tool, app]) remove();
  await dropSchemas();
}, installMs);

test('the project can import only the packages that it has added', () => {
  const visible = readdirSync(join(app.folder, 'node_modules')).filter((name) => name[0] !== '.');
  expect(visible.toSorted()).toEqual(['pg', 'pubsub-toolkit']);
});

test('the quickstart runs', async () => {
  expect(await example('quickstart.mjs')).toBe(`${quickstart.output.flat().join('\n')}\n`);
});

test('the command finds pg, and migrates a Postgres server', async () => {
  const env = {
    DATABASE_URL: inject('postgresUrl'),
    DATABASE_SCHEMA: newSchema(),
    GOOGLE_CLOUD_PROJECT: 'shop',
  };
  await command('migrate', env);
  await expect(command('streams blocked --consumer billing', env)).rejects.toThrow(
    'holds no toolkit records',
  );
});

test('the commands that doctor suggests repair the emulator', async () => {
  let addresses = {};
  const emulator = await start({
    name: 'emulator',
    script: 'node_modules/pubsub-toolkit/dist/src/cli/main.js',
    args: ['emulator', '--json', '--pubsub-port=0', '--firestore-port=0', '--tasks-port=0'],
    cwd: app.folder,
    env: {},
    async untilReady(firstLine) {
      const { pubsub, firestore, tasks } = JSON.parse(await firstLine);
      addresses = {
        PUBSUB_EMULATOR_HOST: pubsub,
        FIRESTORE_EMULATOR_HOST: firestore,
        CLOUD_TASKS_EMULATOR_HOST: tasks,
      };
    },
  });
  onTestFinished(emulator.kill);
  const env = {
    ...addresses,
    GOOGLE_CLOUD_PROJECT: 'shop',
    FINAL_TOPIC: 'orders',
    TASK_QUEUES: 'projects/shop/locations/local/queues/delays',
    PROBE_TIMEOUT_MS: String(hangMs),
  };
  const fixes = async () => {
    const report = await command('doctor', env).catch(({ message }: Error) => message);
    return report.match(/(?<=^ {4})node .*/gm) ?? [];
  };
  const suggested = await fixes();
  expect(suggested.join()).toMatch(/createTopic/);
  expect(suggested.join()).toMatch(/createQueue/);
  for (const fix of suggested) await app.run(['sh', '-c', fix], env);
  expect((await fixes()).join()).not.toMatch(/createTopic|createQueue/);
});
