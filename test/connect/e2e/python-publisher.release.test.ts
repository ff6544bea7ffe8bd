import { text as readText } from 'node:stream/consumers';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { connect } from '../../../src/connect/connect.ts';
import { type Emulator, startEmulator } from '../../../src/entry/emulator.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { served } from '../../support/clients/pushes.ts';
import { idVectors } from '../../support/data/id-vectors.ts';
import { runPython } from '../../support/processes/python.ts';

// The protocol of docs/other-languages.md, against a `connect` subscriber. test/examples/ runs the
// programs with bursts.

const projectId = 'ptk-python';
const stream = 'order_17/é.x';
let emulator: Emulator;
let ptk: Toolkit;
let handled: { readonly text: string; readonly publishTimeMs: number | undefined }[];

const texts = () => handled.map(({ text }) => text);
const environment = () => ({ ...emulator.env, GOOGLE_CLOUD_PROJECT: projectId });

const python = (...args: string[]) => runPython(environment(), ...args);

const publishInOrder = (topic: string, key: string, text: string) =>
  python(
    '-c',
    `from streams import *; print(publish_in_order("${topic}", "${stream}", "${key}", b"${text}"))`,
  );

/**
 * Runs `streams.py` through a proxy that replaces the response to the first call of `method`, after
 * Firestore has run the call. The response ends early if `length` exceeds its body.
 */
async function publishThroughFailure(
  method: string,
  { status, body, length = body.length }: { status: number; body: string; length?: number },
) {
  let hasFailed = false;
  const proxy = await served(async (request, response) => {
    const forwarded = await fetch(`http://${emulator.env.FIRESTORE_EMULATOR_HOST}${request.url}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: await readText(request),
    });
    const result = await forwarded.text();
    if (hasFailed || !request.url?.endsWith(`:${method}`)) {
      response.writeHead(forwarded.status).end(result);
      return;
    }
    hasFailed = true;
    response.writeHead(status, { 'content-length': length, connection: 'close' }).end(body);
  });
  const env = { ...environment(), FIRESTORE_EMULATOR_HOST: new URL(proxy).host };
  const printed = await runPython(env, 'streams.py');
  expect(hasFailed).toBe(true);
  return printed;
}

beforeEach(async () => {
  emulator = await startEmulator();
  ptk = await connect({ projectId, emulator, log: silentLog });
  handled = [];
  await ptk.subscribe(
    'billing',
    (message) => void handled.push({ text: message.text(), publishTimeMs: message.publishTimeMs }),
    {
      topic: 'orders',
    },
  );
});

afterEach(async () => {
  await ptk.close();
  await emulator.close();
});

test('a stream is handled in order, and retries keep their sequence numbers', async () => {
  emulator.faults.add({ kind: 'answer-lost', rpc: 'Firestore.Commit', times: 2 });
  expect(await python('streams.py')).toEqual(['1', '2', '3']);
  await expect.poll(texts).toEqual(['created', 'paid', 'shipped']);
  expect(await python('streams.py')).toEqual(['1', '2', '3']);
  await ptk.publish('orders', { stream, key: 'order-17-paid', text: 'paid' });
  await ptk.publish('orders', { stream, key: 'order-17-returned', text: 'returned' });
  expect(await publishInOrder('orders', 'order-17-returned', 'returned')).toEqual(['4']);
  await expect.poll(texts).toEqual(['created', 'paid', 'shipped', 'returned']);
});

const transientFailures = {
  // Google's emulator sends this response under load.
  'UNKNOWN without a message': { status: 500, body: '{"error":{"code":500,"status":"UNKNOWN"}}' },
  RESOURCE_EXHAUSTED: {
    status: 429,
    body: '{"error":{"status":"RESOURCE_EXHAUSTED","message":"quota"}}',
  },
  'an error in a streamed response': {
    status: 409,
    body: '[{"error":{"status":"ABORTED","message":"lock timeout"}}]',
  },
  "a proxy's error page": { status: 502, body: '<h1>Bad Gateway</h1>' },
  "a proxy's JSON error": { status: 502, body: '{"error":"Bad Gateway"}' },
  'a truncated response': { status: 200, body: '[{"found":', length: 100 },
};

for (const method of ['commit', 'batchGet']) {
  test.each(Object.entries(transientFailures))(`${method} recovers from %s`, async (_, failure) => {
    expect(await publishThroughFailure(method, failure)).toEqual(['1', '2', '3']);
    await expect.poll(texts).toEqual(['created', 'paid', 'shipped']);
  });

  test.each([
    [403, '{"error":{"status":"PERMISSION_DENIED","message":"no role"}}', 'DENIED: no role'],
    [413, 'Too Large', `${method} returned HTTP 413`],
  ])(`${method} reports the permanent error %i`, async (status, body, message) => {
    await expect(publishThroughFailure(method, { status, body })).rejects.toThrow(message);
  });
}

test('a publish with a key is retried after a lost response, and handled once', async () => {
  emulator.faults.add({ kind: 'answer-lost', rpc: 'Publisher.Publish', times: 1 });
  await python('keys.py');
  await ptk.settled();
  expect(texts()).toEqual(['paid']);
});

test('concurrent publishers continue a stream that Node began, without a gap', async () => {
  await ptk.publish('orders', { stream, key: 'first', text: 'first' });
  const expected = ['first'];
  await Promise.all(
    ['a', 'b', 'c', 'd'].map(async (key) => {
      const [sequence] = await publishInOrder('orders', key, key);
      expected[Number(sequence) - 1] = key;
    }),
  );
  expect(expected).toHaveLength(5);
  await expect.poll(texts).toEqual(expected);
});

test('a stream rejects different data under a used key, and another topic', async () => {
  await python('streams.py');
  await expect(publishInOrder('orders', 'order-17-paid', 'unpaid')).rejects.toThrow(
    'ValueError: the key was used with different data',
  );
  await expect(publishInOrder('refunds', 'new', 'new')).rejects.toThrow('has another topic');
});

test('a process that only subscribes releases a ledger entry when it is due', async () => {
  const dueAtMs = emulator.time.nowMs() + 5_000;
  expect(await python('delays.py')).toEqual(['orders/call-17']);
  await python('delays.py');
  await expect.poll(texts).toEqual(['call back']);
  expect(handled[0]?.publishTimeMs).toBeGreaterThanOrEqual(dueAtMs);
  await expect
    .poll(() => ptk.delays.get('orders/call-17'))
    .toMatchObject({ state: 'fired', generation: 1 });
});

test('Node replaces and cancels a message that Python delayed', async () => {
  await python(
    '-c',
    'from delays import *; publish_later("orders", "call-19", b"x", timedelta(days=1), emulator_queue())',
  );
  await ptk.publish('orders', { key: 'call-19', text: 'y', delayMs: 3_600_000 });
  expect(await ptk.delays.get('orders/call-19')).toMatchObject({ state: 'pending', generation: 2 });
  expect(await ptk.delays.cancel('orders/call-19')).toBe('cancelled');
});

test('ids.py reproduces the test vectors', async () => {
  const program = `
import json, sys
from ids import *
functions = {
    "enc": enc, "sha": sha, "shard": shard, "ledger id": sha,
    "keyHash": lambda key: sha(key)[:16],
    "fingerprint": lambda text, times=1: fingerprint(text.encode() * int(times)),
    "outbox id": lambda stream, key: f"{sha(stream)}~{sha(key)}",
}
for vector in json.loads(sys.argv[1]):
    print(functions[vector["name"]](*vector["inputs"]))`;
  expect(await python('-c', program, JSON.stringify(idVectors))).toEqual(
    idVectors.map(({ result }) => result),
  );
});
