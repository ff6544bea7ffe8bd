/** A command that cannot reach the data of a service fails, which `main` turns into exit code 2. */

import { afterAll, beforeAll, describe, expect, inject, onTestFinished, test, vi } from 'vitest';
import { type CommandDefinition, commands } from '../../../src/cli/command-line/definitions.ts';
import { commandConfig, withRuntime } from '../../../src/cli/command-line/with-runtime.ts';
import { runCli } from '../../../src/cli/program.ts';
import { connect } from '../../../src/connect/connect.ts';
import { consoleHandler } from '../../../src/console/console.ts';
import { type Emulator, startEmulator } from '../../../src/entry/emulator.ts';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { textOf } from '../../../src/shared/core/errors.ts';
import type { Environment } from '../../../src/shared/core/options.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { invocationOf } from '../../support/data/invocation.ts';
import { longProbe } from '../../support/data/long-probe.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import {
  dropSchemas,
  migrateSchemaOf,
  schemaOf,
} from '../../support/databases/postgres-schemas.ts';
import { type Network, openNetwork } from '../../support/servers/network.ts';
import { context, numbered } from '../../support/setups/memory-fifo-processes.ts';
import { serve } from '../../support/setups/running-console.ts';

const id = '3f2a9c1e5b7d4086a1c3e5f7092b4d68';
const lines = [
  'status',
  'message k',
  'restored',
  'erase --key k --yes',
  'consumer remove c --yes',
  'dead-letters groups',
  'dead-letters list',
  `dead-letters show ${id}`,
  'dead-letters retry --all',
  'dead-letters discard --all --yes',
  'dead-letters import',
  'redrive --list',
  'subscriptions pause billing',
  'subscriptions resume billing',
  'subscriptions skip-lost billing --yes',
  'subscriptions replay billing --cancel',
  'streams blocked',
  'streams status s --consumer c',
  'streams resume --all',
  'streams skip --all --yes',
  'streams reset s --yes',
  'streams replay s --from 1 --yes',
  'delay status',
  'delay repair',
  'delay list',
  'delay get d',
  'delay cancel d',
  'delay reschedule d --at now',
  'relay --once',
];

const projectId = newProjectId();
let emulator: Emulator;
let closed: Network;
beforeAll(async () => {
  [emulator, closed] = await Promise.all([startEmulator(), openNetwork()]);
  await Promise.all([closed.cut(), migrateSchemaOf(projectId)]);
  // Another service of the project uses Firestore, and has only published.
  const ptk = await connect({ projectId, emulator, log: silentLog });
  await ptk.publish('orders', { key: 'k', text: 'k' });
  await ptk.close();
});
afterAll(() => Promise.all([emulator.close(), closed.close(), dropSchemas()]));

const environmentWith = (variables: Environment) => ({
  ...emulator.env,
  ...longProbe,
  GOOGLE_CLOUD_PROJECT: projectId,
  ...variables,
});
const outcomeOf = (line: string, variables: Environment = {}) =>
  runCli(line.split(' '), environmentWith(variables), () => {}).then(
    (code) => `exit ${code}`,
    (error) => `failed: ${textOf(error)}`,
  );
const down = () => ({ DATABASE_URL: `postgres://shop:s3cret@127.0.0.1:${closed.port}/shop` });
const inSchema = (DATABASE_SCHEMA: string) => ({
  DATABASE_URL: inject('postgresUrl'),
  DATABASE_SCHEMA,
});

test('every command with a database is tested, unless it may start before a service', () => {
  const names = Object.entries<CommandDefinition>(commands)
    .filter(([, { flags }]) => 'project' in flags)
    .flatMap(([name, { verbs }]) =>
      verbs ? Object.keys(verbs).map((verb) => `${name} ${verb}`) : name,
    );
  expect(names.filter((name) => !lines.some((line) => line.startsWith(name)))).toEqual([
    'doctor',
    'migrate',
    'console',
  ]);
});

test.each<[string, () => Environment, RegExp]>([
  ['Postgres is down', down, /^failed: Postgres cannot be reached(?!.*s3cret).*STORE=firestore$/],
  ['the schema is mistyped', () => inSchema('mistyped'), /^failed: .*mistyped.*STORE=firestore$/],
  [
    'no service has used the schema, even with FIRESTORE_DATABASE',
    () => ({ ...inSchema(schemaOf(projectId)), FIRESTORE_DATABASE: '(default)' }),
    /^failed: the schema \w+ of postgres.* holds no toolkit records/,
  ],
  [
    'no service has used the Firestore database',
    () => ({ GOOGLE_CLOUD_PROJECT: 'unused' }),
    /^failed: the Firestore database \(default\) of project unused holds no toolkit records/,
  ],
  [
    'the emulator is down',
    () => ({ FIRESTORE_EMULATOR_HOST: `127.0.0.1:${closed.port}` }),
    /^failed: Firestore cannot be reached/,
  ],
  ['DATABASE_URL is not Postgres', () => ({ DATABASE_URL: 'file:a.db' }), /not a Postgres URL/],
  ['a setting is invalid', () => ({ STORE: 'sql' }), /^failed: STORE is "sql"/],
  [
    'no project is given',
    () => ({ ...inSchema(schemaOf(projectId)), GOOGLE_CLOUD_PROJECT: '' }),
    /^failed: GOOGLE_CLOUD_PROJECT is not set; .*--project/,
  ],
])('every command fails if %s', async (_, variables, failure) => {
  await Promise.all(
    lines.map(async (line) =>
      expect.soft(await outcomeOf(line, variables()), line).toMatch(failure),
    ),
  );
});

test('a command fails for an invalid numeric setting that it uses', async () => {
  expect(await outcomeOf('delay status', { DELAY_STORE_TIMEOUT_MS: '1' })).toMatch(
    /^failed: DELAY_STORE_TIMEOUT_MS is "1"; it must be a whole number from 100/,
  );
});

test('a service without a database is served by message and redrive, or told how', async () => {
  const variables = { GOOGLE_CLOUD_PROJECT: 'unused' };
  const onRedis = { ...variables, STORE: 'redis', REDIS_URL: `redis://127.0.0.1:${closed.port}` };
  for (const line of ['message k', 'redrive --list'])
    expect(await outcomeOf(line, onRedis)).not.toContain('holds no toolkit records');
  expect(await outcomeOf('redrive --list', variables)).toMatch(/STORE=redis.*DEDUP_MODE=off$/);
});

test('migrate does not write to DATABASE_URL if STORE is firestore', async () => {
  expect(await outcomeOf('migrate', { ...inSchema('unrelated'), STORE: 'firestore' })).toMatch(
    /^failed: STORE is firestore/,
  );
});

test('while Postgres is down, the console fails and does not show Firestore', async () => {
  const statusWith = async (variables: Environment) => {
    const handler = consoleHandler({ environment: environmentWith(variables), log: silentLog });
    return (await fetch(new URL('dead-letters', await serve(handler)))).status;
  };
  expect(await statusWith(down())).toBe(503);
  expect(await statusWith({ ...down(), STORE: 'firestore' })).toBe(200);
});

test("an embedded emulator's console follows connect, and not the application's DATABASE_URL", async () => {
  vi.stubEnv('DATABASE_URL', down().DATABASE_URL);
  onTestFinished(() => void vi.unstubAllEnvs());
  const page = await fetch(`http://${emulator.pubsub.address}/console/@${projectId}/dead-letters`);
  expect(page.status).toBe(200);
});

describe('a database counts as used', () => {
  test('if a service has only published', async () => {
    expect(await outcomeOf('relay --once', { ...down(), STORE: 'firestore' })).toBe('exit 0');
  });

  test('if it has only a finished record of a low-level component', async () => {
    const variables = { GOOGLE_CLOUD_PROJECT: newProjectId() };
    const config = commandConfig(
      'statusCommand',
      invocationOf('status', []),
      environmentWith(variables),
    );
    await withRuntime(config, async ({ store, system }) => {
      const dedup = createDedup({
        consumer: 'c',
        store: (await store()).records,
        system,
        log: silentLog,
      });
      await dedup(async () => {})(numbered(1), context());
    });
    expect(await outcomeOf('status', variables)).toBe('exit 0');
  });
});
