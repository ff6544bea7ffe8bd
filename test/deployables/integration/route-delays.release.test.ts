import express from 'express';
import { expect, onTestFinished, test } from 'vitest';
import { httpFunction } from '../../../functions/http.ts';
import { assembleRoute } from '../../../functions/route.ts';
import { loadSink } from '../../../functions/sink.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { configOf } from '../../../src/runtime/config/config.ts';
import { openRuntime } from '../../../src/runtime/open.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { type Answer, numbered, sinkFunctions } from '../support/sink-functions.ts';

const time = manualTime();
const { prepared, backlog, emulator } = sinkFunctions({ time });
const hourMs = 3_600_000;
/** Extra time to allow for a wake-up task, whose schedule time is rounded up. */
const wakeUpMs = 10_000;
const inAnHour = { 'ptk-delay-ms': String(hourMs) };
const untilStored = () => expect.poll(() => backlog('billing')).toBe(0);

/**
 * Runs the `route` function in this process, on a clock that advances only while no task is
 * running.
 */
async function route(answer: Answer, variables = {}) {
  const setup = await prepared(answer, variables, { isOrdered: true });
  const runtime = openRuntime(configOf('route', setup.settings), {
    log: silentLog,
    emulator: emulator(),
  });
  const service = await assembleRoute(runtime, await loadSink(runtime, ''));
  const server = express().use(httpFunction(service)).listen(setup.port, '127.0.0.1');
  const query = { project: setup.ptk.projectId, subscriptions: [] };
  const stopWaiting = time.waitFor(
    () => () => expect.poll(() => emulator().unfinished(query)).toEqual([]),
  );
  onTestFinished(async () => {
    stopWaiting();
    await runtime.close();
    server.close().closeAllConnections();
    await emulator().reset();
  });
  return setup;
}

test('a delayed message keeps its place in its stream or ordering key, and uses no attempt', async () => {
  const { publish, keys, deliveryAttempts, sweep } = await route(() => 204);
  const later = { 'ptk-deliver-at': new Date(time.nowMs() + hourMs).toISOString() };
  await publish('key 1', later, 'order');
  await publish('key 2', {}, 'order');
  await publish('stream 2', numbered('s', 2));
  await untilStored();
  await publish('stream 1', { ...numbered('s', 1), ...later });
  await publish('plain', inAnHour);
  await untilStored();
  await time.advance(hourMs - 1);
  await sweep();
  expect(keys()).toEqual([]);
  await time.advance(wakeUpMs);
  await expect.poll(keys).toHaveLength(5);
  for (const kind of ['key', 'stream'])
    expect(keys().filter((key) => key?.startsWith(kind))).toEqual([`${kind} 1`, `${kind} 2`]);
  expect(deliveryAttempts).toEqual([1, 1, 1, 1, 1]);
});

test('stored messages and parked streams obey SINK_CONCURRENCY', async () => {
  let [open, mostOpen] = [0, 0];
  const slowly: Answer = async () => {
    mostOpen = Math.max(mostOpen, ++open);
    // Keeps this call busy for a while, so that other calls can overlap with it.
    for (let reads = 0; reads < 5; reads++) await ptk.deadLetters.count();
    open -= 1;
    return 204;
  };
  const { ptk, publish, keys, sweep } = await route(slowly, { SINK_CONCURRENCY: '2' });
  for (let index = 0; index < 12; index++)
    await publish(`${index}`, { ...inAnHour, ...(index % 2 && numbered(`s${index}`, 1)) });
  await untilStored();
  await time.advance(hourMs + wakeUpMs);
  await expect.poll(async () => (await sweep()) && keys()).toHaveLength(12);
  expect(mostOpen).toBeLessThanOrEqual(2);
});

test('resuming a blocked stream does not restart the delay of its message', async () => {
  const { ptk, publish, keys } = await route((_, earlier) => (earlier === 0 ? 500 : 204), {
    FIFO_ON_POISON: 'block',
    FIFO_MAX_ATTEMPTS: '1',
  });
  const [{ name }] = await ptk.pubsub.createSubscription('orders', 'audit');
  await publish('a', { ...numbered('s', 1), ...inAnHour });
  await untilStored();
  await time.advance(hourMs + wakeUpMs);
  await expect.poll(keys).toEqual(['a']);
  await expect
    .poll(() => ptk.streams.status('billing', 's'))
    .toMatchObject({ blocked: { reason: 'attempts' } });
  await ptk.streams.resume('billing', 's');
  await expect.poll(keys).toEqual(['a', 'a']);
  const [first, again] = emulator().pubsub.messages(name);
  expect(first?.message.attributes).toHaveProperty('ptk-delay-ms');
  expect(again?.message.attributes).not.toHaveProperty('ptk-delay-ms');
  expect(again?.message.attributes).toHaveProperty('ptk-deliver-at');
});

test('after a discard, a new publish with an ordering key reaches the sink', async () => {
  const { ptk, publish, keys } = await route((_, earlier) => (earlier === 0 ? 422 : 204));
  await publish('a', {}, 'order');
  await expect.poll(() => ptk.deadLetters.count()).toBe(1);
  await untilStored();
  await time.advance(wakeUpMs);
  await ptk.deadLetters.discard({ key: 'a' });
  await publish('a', {}, 'order');
  await untilStored();
  expect([keys(), await ptk.deadLetters.count()]).toEqual([['a', 'a'], 0]);
});

test('an instruction that a route cannot follow makes a dead letter, which a retry delivers', async () => {
  const { ptk, publish, keys, sweep } = await route(() => 204);
  const refused = {
    underscores: { ptk_delay_ms: String(hourMs) },
    case: { 'PTK-Deliver-At': '2100-01-01T00:00:00Z' },
    cancel: { 'ptk-cancel': 'call-17' },
    id: { ...inAnHour, 'ptk-delay-id': 'call-17' },
    target: { 'ptk-target': 'audit' },
  };
  for (const [key, attributes] of Object.entries(refused)) await publish(key, attributes);
  await publish('similar', { 'ptk-keys': 'a' });
  await untilStored();
  await publish('released', { ptk_delay_ms: '5', 'ptk-delay-count': '1' });
  await untilStored();
  const letters = await Array.fromAsync(ptk.deadLetters.list());
  expect(letters.map(({ key, reason }) => `${key} ${reason}`).toSorted()).toEqual(
    Object.keys(refused)
      .map((key) => `${key} malformed`)
      .toSorted(),
  );
  expect(keys()).toEqual(['similar', 'released']);

  // The publisher corrects one message, and an operator retries another.
  await publish('case');
  await ptk.deadLetters.retry(letters.find(({ key }) => key === 'target')?.id ?? '');
  await untilStored();
  await sweep();
  await expect.poll(() => keys().toSorted()).toEqual(['case', 'released', 'similar', 'target']);
});

test('in a stream, such a message keeps its place until it is skipped', async () => {
  const { ptk, publish, keys, sweep } = await route(() => 204);
  await publish('first', { ...numbered('s', 1), 'ptk-target': 'audit' });
  await untilStored();
  await publish('second', numbered('s', 2));
  await untilStored();
  expect(keys()).toEqual([]);
  await ptk.streams.skip('billing', 's', 1, { force: true });
  await expect.poll(() => sweep().then(keys)).toEqual(['second']);
  expect(await Array.fromAsync(ptk.deadLetters.list())).toMatchObject([{ key: 'first' }]);
});
