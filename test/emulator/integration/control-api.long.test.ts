import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import type { IndexDefinitions } from '../../../src/emulator/firestore/index-definitions.ts';
import {
  type Emulator,
  type EmulatorOptions,
  startEmulator,
} from '../../../src/emulator/server.ts';
import type { AppEngineScope } from '../../../src/emulator/tasks/app-engine.ts';
import { freePort } from '../../../tools/scripts/servers/processes.ts';
import { firestoreClient, pubsubClient } from '../../support/clients/targets.ts';
import { refusingAddress } from '../../support/servers/refusing-port.ts';
import { tasksClient } from '../../support/setups/emulator-tasks.ts';

const [deadApp, leavingApp] = [
  `http://${await refusingAddress()}`,
  `http://${await refusingAddress()}`,
];

let emulator: Emulator | undefined;
afterEach(async () => {
  await emulator?.close();
  emulator = undefined;
});

async function started(options: EmulatorOptions = {}) {
  emulator = await startEmulator(options);
  const { pubsub, firestore, tasks } = emulator;
  const ask = async (method: string, path: string, body?: string, address = tasks.address) => {
    const response = await fetch(`http://${address}${path}`, {
      method,
      ...(body !== undefined && { body }),
    });
    return { status: response.status, body: await response.text() };
  };
  return { ask, emulator, addresses: [pubsub.address, firestore.address, tasks.address] };
}

describe('the HTTP side of the emulator', () => {
  test('answers GET / on the port of each service, beside gRPC', async () => {
    const { ask, addresses } = await started();
    for (const address of addresses)
      expect(await ask('GET', '/', undefined, address)).toEqual({ status: 200, body: 'Ok\n' });
    const pubsub = pubsubClient({ name: 'embedded', address: addresses[0] ?? '' }, 'ptk-http');
    await pubsub.createTopic('beside');
    await pubsub.close();
  });

  test('takes a request that arrives byte by byte', async () => {
    const { addresses } = await started();
    const socket = net.connect(Number(addresses[0]?.split(':')[1]), '127.0.0.1');
    for (const byte of 'GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n') {
      await new Promise<void>((resolve) => socket.write(byte, () => setImmediate(resolve)));
    }
    const chunks: Buffer[] = [];
    for await (const chunk of socket) chunks.push(chunk);
    expect(Buffer.concat(chunks).toString()).toContain('200 OK');
  });

  test('shuts down on POST /shutdown, and the ports are free again', async () => {
    const {
      ask,
      emulator: running,
      addresses,
    } = await started({ ports: { pubsub: await freePort() } });
    expect((await ask('POST', '/shutdown')).status).toBe(200);
    await running.closed;
    const again = await startEmulator({ ports: { pubsub: Number(addresses[0]?.split(':')[1]) } });
    expect(again.pubsub.address).toBe(addresses[0]);
    await again.close();
  });

  test('sets faults and tells the seed and how often each fired', async () => {
    const { ask, addresses } = await started({ faults: { seed: 42, rules: [] } });
    const rules = JSON.stringify([{ kind: 'answer-lost', rpc: 'Publisher.CreateTopic', times: 1 }]);
    expect(await ask('PUT', '/faults', rules)).toEqual({
      status: 200,
      body: '{"seed":42,"rules":1}',
    });
    const pubsub = pubsubClient({ name: 'embedded', address: addresses[0] ?? '' }, 'ptk-http');
    // The topic is created, the response is lost, and the client's retry finds the topic.
    await expect(pubsub.createTopic('lost')).rejects.toThrow('ALREADY_EXISTS');
    await pubsub.close();
    expect(JSON.parse((await ask('GET', '/faults')).body)).toMatchObject({
      seed: 42,
      counts: { 'answer-lost': 1, duplicate: 0 },
    });
  });

  test('takes a file of fault rules as people save it', async () => {
    const { ask } = await started({ faults: { seed: 42, rules: [] } });
    const rules = '\ufeff[\r\n  // at staging alone\r\n  {"kind":"duplicate"},\r\n]\r\n';
    expect(await ask('PUT', '/faults', rules)).toEqual({
      status: 200,
      body: '{"seed":42,"rules":1}',
    });
  });

  test.each([
    ['PUT', '/faults', '[{"kind":"droop"}]', 400, 'faults[0].kind is the string "droop"'],
    ['PUT', '/faults', '{}', 400, 'faults is an object; it must be an array'],
    ['PUT', '/faults', '[', 400, 'the body is not valid JSON'],
    ['DELETE', '/faults', undefined, 404, 'there is no DELETE /faults; there are GET /'],
    [
      'POST',
      '/time',
      '{"advanceMs":1}',
      400,
      'the emulator uses real time; start it with --time manual',
    ],
  ])('%s %s with %s is refused', async (method, path, body, status, reason) => {
    const { ask } = await started();
    const answer = await ask(method, path, body);
    expect(answer.status).toBe(status);
    expect(answer.body).toContain(reason);
  });

  test('moves manual time', async () => {
    const { ask } = await started({ time: manualTime(Date.UTC(2026, 0, 1)) });
    expect(await ask('POST', '/time', '{"advanceMs":-1}')).toEqual({
      status: 400,
      body: 'advanceMs is -1; it must be a number from 0',
    });
    expect((await ask('POST', '/time', '{"advanceMs":2592000000}')).body).toBe(
      '{"now":"2026-01-31T00:00:00.000Z"}',
    );
    expect((await ask('GET', '/time')).body).toBe('{"now":"2026-01-31T00:00:00.000Z"}');
  });

  test('resets everything', async () => {
    const { ask, emulator: running, addresses } = await started();
    const pubsub = pubsubClient({ name: 'embedded', address: addresses[0] ?? '' }, 'ptk-http');
    const [topic] = await pubsub.createTopic('gone');
    await topic.createSubscription('gone-too');
    await topic.publishMessage({ data: Buffer.from('x') });
    running.faults.add({ kind: 'duplicate' });
    expect((await ask('GET', '/backlog')).body).toBe('{"messages":1}');
    expect((await ask('POST', '/reset')).status).toBe(200);
    expect((await ask('GET', '/backlog')).body).toBe('{"messages":0}');
    expect(running.faults.roll('duplicate', { resource: 's' })).toBeUndefined();
    expect(await topic.exists()).toEqual([false]);
    await pubsub.close();
  });
});

describe('App Engine tasks', () => {
  const queue = 'projects/p/locations/l/queues/q';
  const taken: string[] = [];
  const server = createServer((request, response) => {
    if (request.headers['x-appengine-queuename']) taken.push(String(request.url));
    response.end();
  });
  beforeAll(() => new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve)));
  afterAll(() => {
    server.closeAllConnections();
    server.close();
  });
  const urlOf = (of: typeof server) =>
    `http://127.0.0.1:${(of.address() as { port: number }).port}`;
  const createTask = async (address: string) => {
    taken.length = 0;
    const client = tasksClient(address);
    await client.createQueue({
      parent: 'projects/p/locations/l',
      queue: { name: queue, retryConfig: { minBackoff: { seconds: 3_000 } } },
    });
    await client.createTask({
      parent: queue,
      task: { appEngineHttpRequest: { relativeUri: '/tasks/release' } },
    });
    await client.close();
  };
  const withTask = async (options?: EmulatorOptions) => {
    const stack = await started(options);
    await createTask(stack.emulator.tasks.address);
    return stack;
  };

  test('that found no app are dispatched as soon as an app registers', async () => {
    const { ask, emulator: running } = await withTask();
    await expect.poll(() => running.tasks.pending()[0]?.dispatchCount).toBe(1);
    expect(await ask('PUT', '/app-engine', JSON.stringify({ url: urlOf(server) }))).toMatchObject({
      status: 200,
    });
    await expect.poll(() => running.tasks.pending().length).toBe(0);
    expect(taken).toEqual(['/tasks/release']);
  });

  test('keep going to the app configured at startup when another app registers', async () => {
    const { ask, emulator: running } = await withTask({ appEngineUrl: urlOf(server) });
    await ask('PUT', '/app-engine', JSON.stringify({ url: deadApp }));
    await expect.poll(() => running.tasks.pending().length).toBe(0);
    expect(taken).toEqual(['/tasks/release']);
  });

  test('fall back to an earlier app once later apps have unregistered or died', async () => {
    const { ask, emulator: running } = await started();
    for (const url of [urlOf(server), deadApp, leavingApp])
      await ask('PUT', '/app-engine', JSON.stringify({ url }));
    await ask('DELETE', '/app-engine', JSON.stringify({ url: leavingApp }));
    const client = tasksClient(running.tasks.address);
    await client.createQueue({ parent: 'projects/p/locations/l', queue: { name: queue } });
    await client.createTask({
      parent: queue,
      task: { appEngineHttpRequest: { relativeUri: '/second' } },
    });
    await expect.poll(() => running.tasks.pending().length).toBe(0);
    expect(taken).toContain('/second');
    await client.close();
  });

  test('go to an app on standby once the active app has missed a dispatch deadline', async () => {
    const frozen = createServer().listen(0, '127.0.0.1');
    onTestFinished(() => frozen.close().closeAllConnections());
    await once(frozen, 'listening');
    // Time must pass while the dispatch is unanswered.
    const time = { ...manualTime(), track: <T>(work: Promise<T>) => work };
    const { tasks } = (await withTask({ time })).emulator;
    const dispatched = once(frozen, 'request');
    await time.advance(1);
    tasks.serveAppEngine(urlOf(frozen));
    tasks.serveAppEngine(urlOf(server), { standby: true });
    await time.advance(1);
    await dispatched;

    const retried = Promise.race([once(frozen, 'request'), once(server, 'request')]);
    while ((tasks.pending()[0]?.dispatchCount ?? 3) < 3) await time.advance(60_000);
    await retried;
    expect(taken).toEqual(['/tasks/release']);
  });

  const unavailable: RequestListener = (_, response) => response.writeHead(503).end();
  const disconnect: RequestListener = ({ socket }) => socket.destroy();

  /**
   * Creates a task whose first attempt goes to an app that always fails, and then advances the
   * clock by four hours. A second app, registered with `scope`, may get the retries.
   */
  async function retryBeside(scope: AppEngineScope, fail: RequestListener, database?: string) {
    const failing = createServer(fail).listen(0, '127.0.0.1');
    onTestFinished(() => failing.close().closeAllConnections());
    await once(failing, 'listening');
    const time = manualTime();
    const { tasks } = (await started({ time })).emulator;
    tasks.serveAppEngine(urlOf(server), scope);
    tasks.serveAppEngine(urlOf(failing), { service: '', database });
    await createTask(tasks.address);
    await time.advance(1);
    expect([taken, tasks.pending()[0]?.dispatchCount]).toEqual([[], 1]);
    await time.advance(4 * 3_600_000);
  }

  test.each([
    ['an active app after a 503', false, unavailable],
    ['an app on standby after a 503', true, unavailable],
    ['an app on standby after a broken connection', true, disconnect],
  ])('are retried on %s', async (_, standby, fail) => {
    await retryBeside({ service: '', standby, database: 'shop' }, fail, 'shop');
    expect(taken).toEqual(['/tasks/release']);
  });

  test.each([
    ['another service', { service: 'other', database: 'shop' }, 'shop'],
    ['another database', { service: '', database: 'other' }, 'shop'],
    ['an unknown database', { service: '' }, undefined],
  ])('are not retried on an app with %s', async (_, scope, database) => {
    await retryBeside(scope, unavailable, database);
    expect(taken).toEqual([]);
  });

  test.each([
    [{ queues: 'ptk' }, 'queues must be a list of full queue names'],
    [{ service: 1 }, 'service must be a string'],
    [{ database: 1 }, 'database must be a string'],
    [{ standby: 'yes' }, 'standby must be true or false'],
  ])('are not routed by %j', async (scope, reason) => {
    const { ask } = await started();
    expect(
      await ask('PUT', '/app-engine', JSON.stringify({ url: 'http://127.0.0.1:9', ...scope })),
    ).toEqual({ status: 400, body: reason });
  });

  test.each(['{"url":"http://example.com"}', '{"url":"ftp://127.0.0.1"}', '{}', 'null'])(
    'are sent to this machine alone, and not to %s',
    async (body) => {
      const { ask } = await started();
      expect(await ask('PUT', '/app-engine', body)).toEqual({
        status: 400,
        body: expect.stringContaining('it must be the URL of a process on this machine'),
      });
    },
  );
});

test('one Firestore database is emptied as in Google’s emulator', async () => {
  const { ask, emulator: running, addresses } = await started();
  const [one, other] = ['ptk-one', 'ptk-other'].map((projectId) =>
    firestoreClient(addresses[1] ?? '', projectId),
  );
  await one?.doc('orders/1').set({ a: 1 });
  await other?.doc('orders/1').set({ a: 1 });
  const path = '/emulator/v1/projects/ptk-one/databases/(default)/documents';
  expect(await ask('DELETE', path, undefined, addresses[1])).toEqual({ status: 200, body: '{}' });
  expect(running.firestore.documentCount()).toBe(1);
  expect((await other?.doc('orders/1').get())?.exists).toBe(true);
  await Promise.all([one?.terminate(), other?.terminate()]);
});

describe('starting', () => {
  test.each(['localhost:8080', '127.0.0.1:8080', 'http://localhost:port'])(
    'refuses %s as the URL of an App Engine app',
    async (appEngineUrl) => {
      await expect(startEmulator({ appEngineUrl })).rejects.toThrow(
        `the URL of the App Engine app is "${appEngineUrl}"; it must be a URL such as`,
      );
    },
  );

  test('leaves a data folder free where another option is refused', async () => {
    const dataDir = mkdtempSync(join(tmpdir(), 'ptk-refused-'));
    const indexes = { indexes: [{}] } as unknown as IndexDefinitions;
    await expect(startEmulator({ dataDir, firestore: { indexes } })).rejects.toThrow(
      'indexes[0].collectionGroup is missing',
    );
    await started({ dataDir });
    await emulator?.close();
    rmSync(dataDir, { recursive: true });
  });

  test('names a port in use, and frees the others', async () => {
    const { emulator: running } = await started();
    const port = Number(running.tasks.address.split(':')[1]);
    await expect(startEmulator({ ports: { tasks: port } })).rejects.toThrow(
      `port ${port} is in use`,
    );
  });
});
