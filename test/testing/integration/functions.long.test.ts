import type { IncomingMessage, ServerResponse } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { PubSub } from '@google-cloud/pubsub';
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { useEmulator } from '../../../src/testing/use-emulator.ts';

const [minuteMs, dayMs] = [60_000, 86_400_000];
const [time, warn] = [manualTime(), vi.fn()];
const log = { ...silentLog, warn, error: warn };
const emulator = useEmulator({ beforeAll, afterEach, afterAll }, { time, connect: { log } });

/** A service that records the key of each call, and then runs `work`. */
function serviceWith(work?: (key: string) => unknown) {
  const keys: string[] = [];
  warn.mockClear();
  async function service(request: IncomingMessage, response: ServerResponse) {
    const key = Object(await json(request)).message.attributes['ptk-key'];
    keys.push(key);
    await work?.(key);
    response.writeHead(204).end();
  }
  return { keys, service };
}

/** Publishes with Google's client. */
async function publish(topic: string, all: readonly Record<string, string>[], orderingKey = '') {
  const pubsub = new PubSub();
  for (const attributes of all)
    await pubsub.topic(topic).publishMessage({ attributes, orderingKey });
  await pubsub.close();
}

const numbered = (key: string, sequence: number) => ({
  'ptk-key': key,
  'ptk-stream': 'sales',
  'ptk-seq': String(sequence),
  'ptk-epoch': String(time.nowMs()),
});
const later = { 'ptk-delay-ms': String(10 * minuteMs) };

test('the chain delivers numbered steps once, in order and on time', async () => {
  const { keys, service } = serviceWith();
  await emulator().startFunctions({ chain: service });
  const [extract, load] = [numbered('extract', 1), { ...numbered('load', 2), ...later }];
  await publish('ptk-delayed', [numbered('announce', 3), load, extract, extract, load]);

  await time.advance(10 * minuteMs - 1);
  expect(keys).toEqual(['extract']);
  await time.advance(1);
  expect(keys).toEqual(['extract', 'load', 'announce']);
  // The next test starts without this message, and its task does not count as left behind.
  await publish('ptk-delayed', [{ 'ptk-key': 'left', ...later }]);
  await time.advance(0);
});

test('the chain and a route keep the order of an ordering key, also for a slow service', async () => {
  const [chain, route] = [serviceWith((key) => key === 'extract' && sleep(1_000)), serviceWith()];
  await emulator().startFunctions({ chain: chain.service, routes: { 'ptk-final': route.service } });
  await publish('ptk-final', [{ 'ptk-key': 'extract' }], 'sales');
  await expect.poll(() => chain.keys).toEqual(['extract']);
  const steps = [
    { 'ptk-key': 'check' },
    { 'ptk-key': 'load', ...later },
    { 'ptk-key': 'announce' },
  ];
  await publish('ptk-final', steps, 'sales');

  await time.advance(0);
  expect(chain.keys).toEqual(['extract', 'check']);
  await time.advance(10 * minuteMs - 1);
  for (const { keys } of [chain, route]) expect(keys).toEqual(['extract', 'check']);
  await time.advance(1_000);
  for (const { keys } of [chain, route]) expect(keys.slice(2)).toEqual(['load', 'announce']);
  expect(warn.mock.calls).toEqual([]);
});

test('a failed step is retried as time advances, and the next step waits for it', async () => {
  let isDown = true;
  const { keys, service } = serviceWith(() => isDown && Promise.reject(new Error('down')));
  await emulator().startFunctions({ chain: service });
  await publish('ptk-delayed', [numbered('load', 1), numbered('announce', 2)]);

  await time.advance(0);
  expect(keys).toEqual(['load']);
  await time.advance(5_000);
  expect(keys.length).toBeGreaterThan(1);
  expect(new Set(keys.splice(0))).toEqual(new Set(['load']));
  isDown = false;
  await time.advance(30 * dayMs);
  expect(keys).toEqual(['load', 'announce']);
});

test('settled and advance cover the chain for a publisher that calls connect', async () => {
  const { keys, service } = serviceWith();
  const { ptk, startFunctions } = emulator();
  await startFunctions({ chain: service });
  const step = (key: string) => ({ key, stream: 'sales', json: {} });
  await ptk.publish('ptk-delayed', [step('a'), { ...step('b'), delayMs: minuteMs }, step('c')]);

  await ptk.settled();
  expect(keys).toEqual(['a']);
  await time.advance(minuteMs);
  expect(keys).toEqual(['a', 'b', 'c']);
  await expect(startFunctions({ chain: service })).rejects.toThrow('called twice in a test');
});

test.each([
  [{}, 'needs chain, routes or both'],
  [{ route: {} }, 'routes'],
  [{ chain: 'me:secret@localhost' }, 'chain is invalid; it must be an http:// or https:// URL'],
  [{ routes: { orders: 'topic:other' } }, 'routes.orders is invalid'],
  [{ routes: { a: 'http://127.0.0.1' } }, 'topics/a'],
  [{ chain: 'http://me:secret@localhost' }, 'without user name and password'],
])('startFunctions(%j) is rejected with "%s"', async (options, message) => {
  await expect(emulator().startFunctions(options as never)).rejects.toThrow(message);
});
