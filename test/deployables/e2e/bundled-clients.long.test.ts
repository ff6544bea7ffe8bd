import { once } from 'node:events';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type ServerHttp2Stream } from 'node:http2';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import protobuf from 'protobufjs';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { type Emulator, startEmulator } from '../../../src/emulator/server.ts';

const require = createRequire(import.meta.url);
/** Outside the repository, so a bundle that needs an installed package fails. */
const folder = mkdtempSync(join(tmpdir(), 'ptk-clients-'));
const bundled = (name: string) => require(join(folder, `${name}.cjs`));
const installed = (name: string) => ({
  ...require(`@google-cloud/${name}`),
  grpc: require('@grpc/grpc-js'),
});
const projectId = 'ptk-bundled';
const parent = `projects/${projectId}/locations/local`;

let emulator: Emulator;
beforeAll(async () => {
  cpSync(join(import.meta.dirname, '../../../dist/deploy/appengine/ptk-clients'), folder, {
    recursive: true,
  });
  emulator = await startEmulator();
  return async () => {
    rmSync(folder, { recursive: true });
    await emulator.close();
  };
});

type Load = typeof bundled;
const firestoreAt = (load: Load, host: string) =>
  new (load('firestore').Firestore)({ projectId, host, ssl: false });
const pubsubAt = (load: Load, apiEndpoint: string) =>
  new (load('pubsub').PubSub)({ projectId, apiEndpoint, emulatorMode: true });
function tasksAt(load: Load, address: string) {
  const { CloudTasksClient, grpc } = load('tasks');
  const [servicePath, port] = address.split(':');
  return new CloudTasksClient({
    projectId,
    servicePath,
    port: Number(port),
    sslCreds: grpc.credentials.createInsecure(),
  });
}

test('Firestore answers every write of a burst, for which its pool opens and closes connections', async () => {
  const db = firestoreAt(bundled, emulator.firestore.address);
  // One connection carries 100 concurrent calls, so 350 writes make the client open more.
  const writes = await Promise.allSettled(
    Array.from({ length: 350 }, (_, index) => db.doc(`burst/${index}`).create({ index })),
  );
  expect(writes.filter(({ status }) => status === 'rejected')).toEqual([]);
  await db.terminate();
});

test('a Firestore listener receives a change', async () => {
  const db = firestoreAt(bundled, emulator.firestore.address);
  const values: unknown[] = [];
  const stop = db
    .doc('watched/one')
    .onSnapshot((snapshot: { get(field: string): unknown }) => values.push(snapshot.get('value')));
  await db.doc('watched/one').set({ value: 1 });
  await expect.poll(() => values).toContain(1);
  stop();
  await db.terminate();
});

test('Pub/Sub and Cloud Tasks can be closed after a call', async () => {
  const [pubsub, tasks] = [
    pubsubAt(bundled, emulator.pubsub.address),
    tasksAt(bundled, emulator.tasks.address),
  ];
  await Promise.all([pubsub.getTopics(), pubsub.getSubscriptions(), tasks.listQueues({ parent })]);
  expect(await Promise.allSettled([pubsub.close(), tasks.close()])).toMatchObject([
    { status: 'fulfilled' },
    { status: 'fulfilled' },
  ]);
});

/**
 * Starts a gRPC server that denies every call, with an `ErrorInfo` in the status details, and
 * returns its address.
 */
async function startDenying(): Promise<string> {
  const types = protobuf.Root.fromJSON(
    require('../../../node_modules/google-gax/build/protos/status.json'),
  );
  const encoded = (type: string, value: object) =>
    Buffer.from(types.lookupType(type).encode(value).finish());
  const info = {
    type_url: 'type.googleapis.com/google.rpc.ErrorInfo',
    value: encoded('ErrorInfo', { reason: 'SERVICE_DISABLED' }),
  };
  const headers = {
    'content-type': 'application/grpc',
    'grpc-status': 7,
    'grpc-message': 'denied',
    'grpc-status-details-bin': encoded('google.rpc.Status', { code: 7, details: [info] }).toString(
      'base64',
    ),
  };
  const server = createServer().on('stream', (stream: ServerHttp2Stream) =>
    stream.resume().respond(headers, { endStream: true }),
  );
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('a failed call has the same status, details and caller stack as with the installed clients', async () => {
  const address = await startDenying();
  const errorsOf = async (load: Load) => {
    const [db, pubsub, tasks] = [
      firestoreAt(load, address),
      pubsubAt(load, address),
      tasksAt(load, address),
    ];
    const calls = await Promise.allSettled([
      db.doc('a/b').create({}),
      pubsub.createTopic('topic'),
      tasks.listQueues({ parent }),
    ]);
    await Promise.all([db.terminate(), pubsub.close(), tasks.close()]);
    return calls.map((call) => {
      const { code, message, reason, statusDetails, stack } =
        call.status === 'rejected' && call.reason;
      return {
        code,
        message,
        reason,
        details: JSON.stringify(statusDetails),
        hasCaller: /for call at\n +at /.test(stack),
      };
    });
  };
  const errors = await errorsOf(bundled);
  expect(errors).toEqual(await errorsOf(installed));
  const denied = { code: 7, hasCaller: true };
  expect(errors).toMatchObject([
    { ...denied, reason: 'SERVICE_DISABLED' },
    denied,
    { ...denied, reason: 'SERVICE_DISABLED' },
  ]);
});

/**
 * Bundling changes a module's `__dirname`. If a dependency upgrade adds a line that uses it, check
 * whether the files that it reads must be copied to the bundle, as those of Cloud Tasks are.
 */
test('only known lines of the bundles depend on their folder', () => {
  const lines = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.cjs'))
    .flatMap((file) => readFileSync(join(folder, file), 'utf8').split('\n'))
    .filter((line) => /\b__(dir|file)name\b/.test(line));
  expect(lines.map((line) => line.trim()).sort()).toEqual([
    // For the stack traces of undici's `fetch`, which the deployables do not call.
    expect.stringContaining('const currentFilename'),
    // For clients that are made from `.proto` files; Google's clients pass JSON.
    expect.stringContaining('const googleProtoFilesDir'),
    // For gRPC's load reports and its channelz service, which the deployables do not use.
    expect.stringContaining('/proto/xds'),
    expect.stringContaining('/proto`'),
    // This line belongs to the Cloud Tasks client.
    'var dirname = __dirname;',
  ]);
});
