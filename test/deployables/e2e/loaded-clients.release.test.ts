import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PubSub } from '@google-cloud/pubsub';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { startEmulator } from '../../../src/emulator/server.ts';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import {
  post,
  pushBody,
  startAppEngine,
  startFunction,
} from '../../support/processes/deployables.ts';
import { startRedisServer } from '../../support/servers/redis-server.ts';

const root = join(import.meta.dirname, '../../..');
const projectId = 'ptk-loaded';
const location = `projects/${projectId}/locations/local`;
/** The folder is inside the checkout, so that its files can resolve the installed packages. */
const folder = mkdtempSync(join(root, '.dist-loaded-'));
const written = (name: string, text: string) => {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
};
const moduleReporter = written(
  'teller.cjs',
  `require('node:diagnostics_channel').subscribe('http.server.request.start', ({ request }) => {
    if (request.url === '/loaded') console.log(JSON.stringify({ loaded: Object.keys(require.cache) }));
  });`,
);

type Env = Readonly<Record<string, string>>;
let common: Env;
beforeAll(async () => {
  const [emulator, redis] = await Promise.all([startEmulator(), startRedisServer()]);
  const pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  const tasks = cloudTasksClient(projectId, emulator.tasks.address);
  await pubsub.createTopic('final');
  await pubsub.createSubscription('final', 'pushing');
  await tasks.createQueue({ parent: location, queue: { name: `${location}/queues/delays` } });
  await Promise.all([pubsub.close(), tasks.close()]);
  common = {
    ...emulator.env,
    GOOGLE_CLOUD_PROJECT: projectId,
    REDIS_URL: redis.url,
    CONSUMER: 'c',
    SINK: 'topic:final',
    FINAL_TOPIC: 'final',
    TASK_QUEUES: `${location}/queues/delays`,
    NODE_OPTIONS: `--require "${moduleReporter}"`,
  };
  return async () => {
    rmSync(folder, { recursive: true });
    await Promise.all([emulator.close(), redis.kill()]);
  };
});

let keys = 0;
const message = (data?: string, isDelayed = false) => {
  const key = `key-${++keys}`;
  const later = new Date(Date.now() + 3_600_000).toISOString();
  return pushBody(
    {
      'ptk-key': key,
      'ptk-stream': key,
      'ptk-epoch': '1',
      'ptk-seq': '1',
      ...(isDelayed && { 'ptk-deliver-at': later }),
    },
    data,
  );
};

const heavy =
  /node_modules\/(@google-cloud\/(?!functions)[^/]+|@grpc|@redis|@opentelemetry|google-[^/]+|protobufjs|json-p3|undici)\//;
type Target = Parameters<typeof startFunction>[0] | 'appengine';

/**
 * Reports what a deployable has loaded after a message and its duplicate, or, for the App Engine
 * service, after its warm-up request.
 */
async function loadedBy(target: Target, own: Env) {
  const env = { ...common, ...own };
  const { url, log, kill } = await (target === 'appengine'
    ? startAppEngine(env)
    : startFunction(target, env));
  onTestFinished(kill);
  const body = message(undefined, target === 'delay');
  if (target === 'appengine') await fetch(`${url}/_ah/warmup`);
  else expect([await post(url, body), await post(url, body)]).toEqual([204, 204]);
  await fetch(`${url}/loaded`);
  const files = () => log.find(({ loaded }) => loaded)?.loaded as string[];
  await expect.poll(files).toBeDefined();
  expect(log.filter(({ severity }) => severity === 'ERROR')).toEqual([]);
  const names = (pattern: RegExp) =>
    [...new Set(files().flatMap((file) => pattern.exec(file)?.[1] ?? []))].sort();
  return { bundled: names(/ptk-clients\/(\w+)\.cjs$/), installed: names(heavy) };
}

test.each<[Target, Env, string[]]>([
  ['dedup', { SUBSCRIPTION: 'pushing' }, []],
  ['dedup', { STORE: 'redis' }, ['redis']],
  ['fifo', {}, ['firestore', 'pubsub']],
  ['delay', {}, ['firestore', 'tasks']],
  ['appengine', {}, ['firestore', 'pubsub', 'tasks']],
])('%s with %j loads the bundles %j, and no installed client', async (target, env, bundled) => {
  expect(await loadedBy(target, env)).toEqual({ bundled, installed: [] });
});

test('a function with an HTTP sink loads undici, from its bundle', async () => {
  const sink = createServer((_, response) => response.writeHead(204).end());
  await once(sink.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => sink.close().closeAllConnections());
  const SINK = `http://127.0.0.1:${(sink.address() as AddressInfo).port}/`;
  expect(await loadedBy('dedup', { SINK })).toEqual({ bundled: ['undici'], installed: [] });
});

test('the transaction of an inbox takes the values of the package that its handler imports', async () => {
  const sink = written(
    'inbox.mjs',
    `import { FieldValue, Firestore } from '@google-cloud/firestore';
    const sums = new Firestore({ projectId: '${projectId}' }).doc('sums/all');
    export default async (_, { transaction }) => void transaction.set(sums, { sum: FieldValue.increment(1) });`,
  );
  expect(await loadedBy('dedup', { DEDUP_MODE: 'inbox', SINK: `module:${sink}` })).toMatchObject({
    bundled: [],
  });
});

test('a process with OpenTelemetry loads the installed clients, which that instruments', async () => {
  const sdk = written(
    'sdk.cjs',
    `const { metrics } = require('@opentelemetry/api'); metrics.setGlobalMeterProvider(metrics.getMeterProvider());`,
  );
  expect(
    await loadedBy('dedup', { NODE_OPTIONS: `${common.NODE_OPTIONS} --require "${sdk}"` }),
  ).toEqual({
    bundled: [],
    installed: expect.arrayContaining(['@google-cloud/firestore', '@google-cloud/pubsub']),
  });
});

test('a message is nacked while the client cannot be loaded, and acked afterwards', async () => {
  const copy = join(folder, 'functions');
  cpSync(join(root, 'dist/deploy/functions'), copy, { recursive: true });
  const { url, kill } = await startFunction('dedup', { ...common, FUNCTION_SOURCE: copy });
  onTestFinished(kill);
  const [client, large] = [join(copy, 'ptk-clients/pubsub.cjs'), message('x'.repeat(1_100_000))];
  renameSync(client, `${client}.away`);
  expect(await post(url, large)).toBe(500);
  renameSync(`${client}.away`, client);
  // A redelivery during the back-off is refused.
  await expect.poll(() => post(url, large), { interval: 250 }).toBe(204);
});

test('the bundled library shares one metadata server token between concurrent calls', async () => {
  let tokens = 0;
  const server = createServer(({ url = '', headers }, response) => {
    const answer = url.includes('/token')
      ? { access_token: `token-${++tokens}`, expires_in: 3_600 }
      : { sent: headers.authorization };
    response.writeHead(200, { 'metadata-flavor': 'Google' }).end(JSON.stringify(answer));
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const program = written(
    'token.mjs',
    `import { preferBundledClients } from '../src/shared/backends/packages.ts';
    import { defaultCredentials, restAt } from '../src/shared/backends/google/rest.ts';
    preferBundledClients(import.meta.dirname + '/../dist/deploy/functions');
    const rest = restAt('http://${host}', defaultCredentials('scope'));
    for (const { sent } of await Promise.all([1, 2].map(() => rest({ path: 'call', retryOn: [] })))) console.log(sent);`,
  );
  const env = {
    HOME: folder,
    GOOGLE_CLOUD_PROJECT: projectId,
    GCE_METADATA_HOST: host,
    METADATA_SERVER_DETECTION: 'assume-present',
  };
  expect((await promisify(execFile)(process.execPath, [program], { env })).stdout).toBe(
    'Bearer token-1\nBearer token-1\n',
  );
});
