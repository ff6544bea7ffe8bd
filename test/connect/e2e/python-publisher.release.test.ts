import { afterEach, beforeEach, expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { connect } from '../../../src/connect/connect.ts';
import { type Emulator, startEmulator } from '../../../src/entry/emulator.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { idVectors } from '../../support/data/id-vectors.ts';
import { runPython } from '../../support/processes/python.ts';

// Up to 0.4.0, the manual showed Python programs that write outbox entries and delayed messages to
// the database. Those programs are in ../support/python/, and their records must stay readable.

const projectId = 'ptk-python';
const stream = 'order_17/é.x';
let emulator: Emulator;
let ptk: Toolkit;
let handled: { readonly text: string; readonly publishTimeMs: number | undefined }[];

const texts = () => handled.map(({ text }) => text);
const environment = () => ({ ...emulator.env, GOOGLE_CLOUD_PROJECT: projectId });

const programs = new URL('../support/python/', import.meta.url);
const python = (...args: string[]) => runPython(programs, environment(), ...args);

const publishInOrder = (topic: string, key: string, text: string) =>
  python(
    '-c',
    `from streams import *; print(publish_in_order("${topic}", "${stream}", "${key}", b"${text}"))`,
  );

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
