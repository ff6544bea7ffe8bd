import { metrics as openTelemetry } from '@opentelemetry/api';
import { expect, onTestFinished, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/entry/emulator.ts';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import { otelMeter } from '../../../src/entry/otel.ts';
import type { Meter } from '../../../src/shared/core/ports.ts';
import { sdk } from '../../support/clients/otel-sdk.ts';
import { onFirestore } from '../../support/databases/database-under-test.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections } from '../../support/setups/connected.ts';

const time = manualTime(Date.now());
const { connected, connectedAnew, emulator } = connections({ time });
const minute = 60_000;
const range = (count: number) => Array.from({ length: count }, (_, n) => n);
const down = () => Promise.reject(new Error('down'));
const idle = { paused: false, blocked: 0, parked: 0, retrying: 0, deadLetters: 0, oldestWaitMs: 0 };

async function blockStream(ptk: Toolkit, name = 'crm') {
  await ptk.subscribe(name, down, { topic: name, retry: { attempts: 1 } });
  await ptk.publish(name, { key: name, stream: name, text: '' });
  await ptk.settled();
}

/**
 * Creates an OpenTelemetry meter, and a `collect` function that returns the current values of one
 * gauge.
 */
function collector() {
  const { meter, reader } = sdk();
  const collect = async (name = 'ptk.subscription.blocked') =>
    (await reader.collect()).resourceMetrics.scopeMetrics
      .flatMap(({ metrics }) => metrics)
      .filter(({ descriptor }) => descriptor.name === name)
      .flatMap(({ dataPoints }) => dataPoints.map(({ value }) => value));
  return { meter: otelMeter(meter), collect };
}

function recording() {
  const values: (number | undefined)[] = [];
  const meter: Meter = {
    record: (name, _, value) => void (name === 'ptk.subscription.blocked' && values.push(value)),
  };
  return { meter, values };
}

test('stats counts what waits for each subscription of the database, from any process', async () => {
  const worker = await connectedAnew();
  await worker.subscribe('audit', () => {}, { topic: 'other' });
  await worker.subscribe(
    'crm',
    ({ stream, key }) => {
      if (key === 'dead') return deadLetter('refused', 'no');
      return stream ? down() : retry({ delayMs: 60 * minute });
    },
    { topic: 'orders', retry: { attempts: 1 } },
  );
  await worker.publish('orders', [
    ...range(6).map((n) => ({ key: `s${n}`, stream: `s${n % 2}`, text: '' })),
    ...['dead', 'r1', 'r2', 'r3'].map((key) => ({ key, text: '' })),
  ]);
  await worker.publish('orders', { key: 'later', text: '', delayMs: 90 * minute });
  await worker.settled();
  await time.advance(minute);
  const counts = { blocked: 2, parked: 6, retrying: 3, deadLetters: 1, oldestWaitMs: minute };
  expect(await (await connected()).stats()).toEqual({
    subscriptions: [
      { name: 'audit', ...idle, lastHandledAt: null },
      { name: 'crm', ...idle, ...counts, lastHandledAt: null },
    ],
    outbox: 0,
    delayed: 1,
  });
});

test('the process that handles a subscription knows at once when it last did, and every process sees a pause', async () => {
  const worker = await connectedAnew();
  await worker.subscribe('crm', () => {}, { topic: 'orders' });
  // Two messages, because the time of the first may be saved to the database at once. The time of
  // the second is saved only minutes later, so until then only this process knows it.
  for (const key of ['a', 'b']) {
    await time.advance(10_000);
    await worker.publish('orders', { key, text: '' });
    await worker.settled();
  }
  expect((await worker.stats()).subscriptions).toEqual([
    { name: 'crm', ...idle, lastHandledAt: new Date(time.nowMs()) },
  ]);
  const { meter, collect } = collector();
  const other = await connected({ meter });
  await other.subscriptions.pause('crm');
  await time.advance(2 * minute);
  expect((await worker.stats()).subscriptions).toMatchObject([{ paused: true }]);
  expect(await collect('ptk.subscription.paused_seconds')).toEqual([120]);
  await other.subscriptions.resume('crm');
  expect((await worker.stats()).subscriptions).toMatchObject([{ paused: false }]);
});

test('stored retries count once, also when they are long overdue, and timers of streams do not', async () => {
  const worker = await connectedAnew();
  const wait = () => retry({ delayMs: 5 * minute });
  await worker.subscribe('plain', wait, { topic: 'plain' });
  await worker.subscribe('ordered', wait, { topic: 'ordered' });
  await worker.publish(
    'plain',
    range(30).map((n) => ({ key: `k${n}`, text: '' })),
  );
  await worker.publish('ordered', { key: 's', stream: 's', text: '' });
  await worker.settled();
  await worker.close();
  const reader = await connected();
  const counts = async () =>
    (await reader.stats()).subscriptions.map(
      ({ name, retrying, parked, oldestWaitMs }) =>
        `${name} ${retrying} ${parked} ${oldestWaitMs / minute}`,
    );
  expect(await counts()).toEqual(['ordered 1 1 0', 'plain 30 0 0']);
  await time.advance(60 * minute);
  expect(await counts()).toEqual(['ordered 0 1 55', 'plain 30 0 55']);
});

test('a message behind a delayed message has no wait, and does not hide a blocked stream', async () => {
  const worker = await connectedAnew();
  await worker.subscribe('crm', down, { topic: 'orders', retry: { attempts: 1 } });
  await worker.publish('orders', [
    { key: 'a1', stream: 'a', text: '', delayMs: 60 * minute },
    { key: 'a2', stream: 'a', text: '' },
  ]);
  await worker.settled();
  await time.advance(minute);
  expect((await worker.stats()).subscriptions).toMatchObject([{ parked: 1, oldestWaitMs: 0 }]);
  await worker.publish('orders', { key: 'b1', stream: 'b', text: '' });
  await worker.settled();
  await time.advance(minute);
  expect((await worker.stats()).subscriptions).toMatchObject([{ oldestWaitMs: minute }]);
});

test('the latency of a stored retry counts from its publish time', async () => {
  const latencies: (number | undefined)[] = [];
  const worker = await connectedAnew({
    meter: { record: (name, _, ms) => void (name === 'ptk.message.latency' && latencies.push(ms)) },
  });
  const dueAtMs = time.nowMs() + 5 * minute;
  const handle = () => (time.nowMs() < dueAtMs ? retry({ delayMs: 5 * minute }) : undefined);
  await worker.subscribe('crm', handle, { topic: 'orders' });
  await worker.publish('orders', { key: 'a', text: '' });
  await worker.settled();
  await time.advance(5 * minute);
  await worker.settled();
  expect(latencies).toEqual([5 * minute]);
});

test("a worker's own pause ends when its service is down", async () => {
  const worker = await connectedAnew();
  const observer = await connected();
  (await worker.subscribe('crm', () => {})).pause();
  await time.advance(6 * minute);
  expect((await observer.stats()).subscriptions).toMatchObject([{ paused: true }]);
  await worker.close();
  await time.advance(30 * minute);
  expect((await observer.stats()).subscriptions).toMatchObject([{ paused: false }]);
});

test('unpublished outbox entries are counted, and the age of the oldest is reported', async () => {
  const { meter, collect } = collector();
  const ptk = await connectedAnew({ meter, relay: false });
  for (const stream of ['s', undefined]) {
    const messages = range(2).map((n) => ({ key: `${stream}${n}`, stream, text: '' }));
    await userData(ptk).transaction((transaction) =>
      ptk.publish('orders', messages, { transaction }),
    );
    await time.advance(minute);
  }
  expect((await ptk.stats()).outbox).toBe(4);
  expect(await collect('ptk.outbox.oldest_age_seconds')).toEqual([120]);
});

// Postgres only: on Firestore, Cloud Tasks publishes the delayed message without the outbox relay.
if (!onFirestore)
  test('a delayed message that nothing releases is overdue from its due time', async () => {
    const { meter, collect } = collector();
    const ptk = await connectedAnew({ meter, relay: false });
    await ptk.publish('orders', { key: 'a', text: '', delayMs: minute });
    expect(await collect('ptk.delay.overdue_seconds')).toEqual([0]);
    await time.advance(3 * minute);
    expect(await collect('ptk.delay.overdue_seconds')).toEqual([120]);
  });

test('one worker reports the gauges, withdraws them when it closes, and another takes over', async () => {
  const [first, second] = [collector(), collector()];
  const ptk = await connectedAnew({ meter: first.meter });
  await connected({ meter: second.meter });
  await blockStream(ptk);
  expect([await first.collect(), await second.collect()]).toEqual([[1], []]);
  await ptk.close();
  await time.advance(5 * minute);
  expect([await first.collect(), await second.collect()]).toEqual([[Number.NaN], [1]]);
});

test('a worker that has stopped reporting loses the lease, and then has no values', async () => {
  const [first, second] = [collector(), collector()];
  await blockStream(await connectedAnew({ meter: first.meter }));
  await connected({ meter: second.meter });
  expect(await first.collect()).toEqual([1]);
  await time.advance(5 * minute);
  expect([await second.collect(), await first.collect()]).toEqual([[1], [Number.NaN]]);
});

test('without CPU between requests, the instance that gets the tick reports', async () => {
  const worker = await connectedAnew();
  await blockStream(worker);
  const [first, second] = [recording(), recording()];
  const one = await connected({ meter: first.meter, cpu: 'requests', relay: false });
  const other = await connected({ meter: second.meter, cpu: 'requests', relay: false });
  await one.tick();
  await other.tick();
  expect([first.values, second.values]).toEqual([[1], []]);
  await time.advance(minute);
  await other.tick();
  await one.tick();
  expect([first.values, second.values]).toEqual([[1], [1]]);
});

test('an SDK that starts after connect gets the gauges', async () => {
  const ptk = await connectedAnew({ meter: otelMeter() });
  const { provider, counts } = sdk();
  openTelemetry.setGlobalMeterProvider(provider);
  onTestFinished(() => openTelemetry.disable());
  await ptk.tick();
  expect(Object.keys(await counts())).toContainEqual(expect.stringMatching(/^ptk.outbox.pending/));
});

// Only Firestore's emulator counts reads.
if (onFirestore)
  test('nothing is read until metrics are collected, and a standby reads once in five minutes', async () => {
    const [first, second] = [collector(), collector()];
    const ptk = await connectedAnew({ meter: first.meter, relay: false });
    await connected({ meter: second.meter, relay: false });
    const readsOf = async (work: () => Promise<unknown>) => {
      const reads = () =>
        Object.entries(emulator().firestore.usage())
          .filter(([name]) => name.endsWith('ptk-relays'))
          .reduce((sum, [, usage]) => sum + usage.reads, 0);
      const before = reads();
      await work();
      return reads() - before;
    };
    expect(await readsOf(() => ptk.tick())).toBe(0);
    let standbyReads = 0;
    for (const _ of range(10)) {
      await first.collect();
      standbyReads += await readsOf(second.collect);
      await time.advance(minute);
    }
    expect(standbyReads).toBe(2);
  });
