import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import http from 'node:http';
import http2 from 'node:http2';
import type { AddressInfo, Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { readIndexFile } from '../../../src/cli/command-line/index-file.ts';
import { runCli } from '../../../src/cli/program.ts';
import { openToolkit } from '../../../src/connect/open.ts';
import { startEmulator } from '../../../src/emulator/server.ts';
import { cloudAdmin } from '../../../src/shared/backends/google/admin.ts';
import type { Environment } from '../../../src/shared/core/options.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { root } from '../../rules/source.ts';
import { longProbe } from '../../support/data/long-probe.ts';

const project = { GOOGLE_CLOUD_PROJECT: 'shop', ...longProbe };
const shipped = readIndexFile(root);
const entries = shipped.indexes.length + shipped.fieldOverrides.length;

async function start(options: Parameters<typeof startEmulator>[0] = {}) {
  const emulator = await startEmulator({
    production: true,
    firestore: { indexes: {} },
    ...options,
  });
  onTestFinished(emulator.close);
  return emulator;
}

async function cli(line: string, env: Environment) {
  const lines: string[] = [];
  await runCli([...line.split(' '), '--json'], { ...project, ...env }, (text) => lines.push(text));
  return JSON.parse(lines.join('\n'));
}
const migrate = async (env: Environment) => (await cli('migrate --firestore', env)).migrate.changed;
async function fixes(env: Environment) {
  const findings: { command: string }[] = (await cli('doctor', env)).doctor.findings;
  return [...new Set(findings.map(({ command }) => command))];
}

async function connect(env: Environment, options = {}) {
  const warnings: string[] = [];
  const warn = (fields: object, text: string) =>
    void warnings.push(`${text} ${Object(fields).reason ?? ''}`);
  const ptk = await openToolkit(
    { create: true, log: { ...silentLog, warn }, ...options },
    { ...project, ...env },
  );
  onTestFinished(() => ptk.close());
  return { ptk, warnings };
}

async function addressOf(server: Server) {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("two runs at once with lost responses set up only the chosen database and prefix, and keep the user's settings", async () => {
  const emulator = await start({
    firestore: { indexes: readIndexFile(root, 'user-') },
    faults: { seed: 1, rules: [{ kind: 'answer-lost', probability: 0.1 }] },
  });
  const env = { ...emulator.env, FIRESTORE_DATABASE: 'events', COLLECTION_PREFIX: 'a-' };
  await Promise.all([migrate(env), migrate(env)]);
  emulator.faults.replace([]);
  expect(await migrate(env)).toEqual([]);
  expect(await fixes(env)).toEqual([]);
  expect(await migrate({ ...env, COLLECTION_PREFIX: 'user-' })).toEqual([]);
  for (const other of [{ FIRESTORE_DATABASE: '' }, { COLLECTION_PREFIX: '' }])
    expect(await fixes({ ...env, ...other })).toEqual(['npx pubsub-toolkit migrate --firestore']);
});

test('the TTL policies of a migration survive a restart of the emulator, and delete expired records', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'ptk-migrate-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const first = await startEmulator({ dataDir });
  expect(await migrate(first.env).finally(first.close)).toHaveLength(entries);
  const emulator = await start({ dataDir });
  const { ptk } = await connect(emulator.env);
  await ptk.firestore.collection('ptk-dedup').add({ expireAt: new Date(0) });
  expect(await emulator.firestore.sweep()).toBe(1);
});

test('an emulator without index definitions serves every query after a migration', async () => {
  const { env } = await start({ production: false, firestore: {} });
  await migrate(env);
  const { ptk } = await connect(env);
  expect((await ptk.firestore.collection('ptk-dedup').orderBy('a').orderBy('b').get()).size).toBe(
    0,
  );
});

test('preloaded indexes need no change under a prefix, and a deleted index is created again', async () => {
  const emulator = await start({ firestore: {} });
  const env = { ...emulator.env, COLLECTION_PREFIX: 'a-' };
  expect(await migrate(env)).toEqual([]);
  const emulators = { firestore: emulator.firestore.address };
  const admin = cloudAdmin({
    projectId: 'shop',
    database: '(default)',
    emulators,
    timeoutMs: 60_000,
  }).firestore;
  const [index] = await admin.indexes(['a-ptk-parked']);
  await admin.deleteIndex('a-ptk-parked', String(index?.id));
  expect(await migrate(env)).toEqual(['index of a-ptk-parked by consumer, dueAt']);
});

test('migrate names the missing role, and needs no other role', async () => {
  const emulator = await start();
  const as = async (role: string) =>
    migrate((await emulator.account('a@example.com', [{ role }])).env);
  await expect(as('roles/datastore.user')).rejects.toThrow('--role=roles/datastore.indexAdmin');
  expect(await as('roles/datastore.indexAdmin')).toHaveLength(entries);
});

test('--print gives the index file with the prefix', async () => {
  const printed = await cli('migrate --firestore --print', {
    GOOGLE_CLOUD_PROJECT: '',
    COLLECTION_PREFIX: 'a-',
  });
  expect(printed.migrate.definitions.indexes[0].collectionGroup).toBe('a-ptk-outbox');
});

test.each([
  [' --database-url x', {}, '--database-url is for Postgres'],
  [' --database-schema x', {}, '--database-schema is for Postgres'],
  ['', { GOOGLE_CLOUD_PROJECT: '' }, 'GOOGLE_CLOUD_PROJECT is not set'],
  ['', { FIRESTORE_DATABASE: 'a/b' }, 'FIRESTORE_DATABASE is "a/b"'],
  ['', { COLLECTION_PREFIX: 'a/' }, 'COLLECTION_PREFIX is "a/"'],
])('migrate --firestore%s with %j is rejected', async (flags, more, text) => {
  const { env } = await start();
  await expect(cli(`migrate --firestore${flags}`, { ...env, ...more })).rejects.toThrow(text);
});

const disabled = (name: string) =>
  `Cloud ${name} API has not been used in project shop before or it is disabled.`;
const noDatabase =
  'The database (default) does not exist for project shop Please visit the console';

test.each([
  [
    { error: { status: 'PERMISSION_DENIED', message: disabled('Firestore') } },
    'gcloud services enable firestore.googleapis.com --project=shop',
  ],
  [{ error: { status: 'NOT_FOUND' } }, 'gcloud firestore databases create'],
  [{ error: { status: 'UNAUTHENTICATED' } }, 'gcloud auth application-default login'],
  [{ type: 'DATASTORE_MODE' }, 'set FIRESTORE_DATABASE'],
])('if Firestore responds with %j, migrate suggests %s', async (body, fix) => {
  const server = http.createServer((_, response) => response.end(JSON.stringify(body)));
  await expect(migrate({ FIRESTORE_EMULATOR_HOST: await addressOf(server) })).rejects.toThrow(fix);
});

test.each([
  ['PUBSUB', 'gcloud services enable pubsub.googleapis.com', 7, disabled('Pub/Sub')],
  ['CLOUD_TASKS', 'gcloud services enable cloudtasks.googleapis.com', 7, disabled('Tasks')],
  ['FIRESTORE', 'gcloud services enable firestore.googleapis.com', 7, disabled('Firestore')],
  ['FIRESTORE', 'gcloud firestore databases create', 5, noDatabase],
])(
  'if %s is not set up, the library and doctor suggest only %s',
  async (service, fix, status, message) => {
    const headers = {
      'content-type': 'application/grpc',
      'grpc-status': status,
      'grpc-message': encodeURI(message),
    };
    const server = http2.createServer().on('stream', (stream: http2.ServerHttp2Stream) =>
      stream
        .on('error', () => {})
        .resume()
        .respond(headers, { endStream: true }),
    );
    const env = {
      ...(await start({ firestore: {} })).env,
      [`${service}_EMULATOR_HOST`]: await addressOf(server),
      ...(service === 'CLOUD_TASKS' && {
        TASK_QUEUES: 'projects/shop/locations/here/queues/later',
      }),
    };
    expect(await fixes(env)).toEqual([expect.stringContaining(fix)]);
    const { ptk, warnings } = await connect(env);
    const errors: string[] = [];
    const keep = (error: Error) => errors.push(error.message);
    await ptk.subscribe('ledger', () => {}, { topic: 'orders' }).catch(keep);
    for (const more of [{}, { stream: 's' }, { delayMs: 60_000 }])
      await ptk.publish('orders', { text: 'a', ...more }).catch(keep);
    await ptk
      .transaction((transaction) => ptk.publish('orders', { key: 'k', text: 'a' }, { transaction }))
      .catch(keep);
    const advice = [...errors, ...warnings.filter((text) => /gcloud|roles\//.test(text))];
    expect(advice).not.toEqual([]);
    for (const text of advice)
      expect(text.match(/gcloud \S+ \S+ \S+|roles\//g), text).toEqual([fix]);
  },
);

test('connect warns of missing TTL policies with only the role of a service', async () => {
  const emulator = await start({
    firestore: { indexes: { indexes: readIndexFile(root, 'a-').indexes } },
  });
  const { env } = await emulator.account('a@example.com', [{ role: 'roles/datastore.user' }]);
  const { warnings } = await connect({
    ...env,
    FIRESTORE_DATABASE: 'events',
    COLLECTION_PREFIX: 'a-',
  });
  await expect
    .poll(() => warnings)
    .toEqual([
      expect.stringContaining(
        '`GOOGLE_CLOUD_PROJECT=shop FIRESTORE_DATABASE=events COLLECTION_PREFIX=a- npx pubsub-toolkit migrate --firestore`',
      ),
    ]);
  expect(warnings[0]?.match(/ptk-[\w-]+/g)).toEqual(
    shipped.fieldOverrides.filter(({ ttl }) => ttl).map(({ collectionGroup }) => collectionGroup),
  );
});

test('connect and close do not wait for the list of TTL policies', async () => {
  const rules = [
    { kind: 'slow-call', rpc: 'FirestoreAdmin.ListFields', delayMs: 3_600_000 },
  ] as const;
  const { env } = await start({ firestore: {}, faults: { seed: 1, rules } });
  const reasons: unknown[] = [];
  const debug = (fields: object) => void reasons.push(Object(fields).reason);
  const { ptk } = await connect(env, { log: { ...silentLog, debug } });
  await ptk.close();
  await expect.poll(() => reasons).toContain('1 CANCELLED: the call was aborted');
});
