import { metrics as openTelemetry } from '@opentelemetry/api';
import { describe, expect, test } from 'vitest';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { otelMeter } from '../../../src/shared/backends/otel.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { metrics } from '../../../src/shared/core/metrics.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { DedupParts } from '../../../src/shared/dedup/key-layer-parts.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { sdk } from '../../support/clients/otel-sdk.ts';
import { silentStore } from '../../support/fakes/faulty-store.ts';
import { gate, manualSystem, settled } from '../../support/time/manual-system.ts';

const context = () => ({ signal: new AbortController().signal });
const secret = 'secret-4711';
const keyed = (messageId: string, data = 'x', more: Record<string, string> = {}) =>
  testMessage({ messageId, data: `${data} ${secret}`, attributes: { 'ptk-key': secret, ...more } });

/** Workers of one consumer that share a store. Each tracks its own running messages. */
function setUp() {
  const { counts, meter, reader } = sdk();
  const system = manualSystem();
  const records = memoryRecordStore<DedupRecord>(system.clock);
  const given = otelMeter(meter);
  const worker = (more: Partial<DedupParts> = {}) =>
    createDedup({
      consumer: 'c',
      store: records,
      system,
      log: silentLog,
      meter: given,
      ...more,
      options: { leaseMs: 3_000, ttlSeconds: 60, storeTimeoutMs: 1_000, ...more.options },
    });
  const done = async () => 'done';
  return { counts, reader, system, records, worker, done };
}

const withoutStore = (counts: Record<string, number>) =>
  Object.fromEntries(Object.entries(counts).filter(([name]) => !name.startsWith('ptk.store')));

describe('dedup metrics in OpenTelemetry', () => {
  test('count runs, and duplicates by cause', async () => {
    const { counts, worker, done } = setUp();
    const deliver = worker()(done);
    const messages = [
      keyed('m1'),
      keyed('m1'),
      keyed('m1'),
      keyed('m2'),
      keyed('m3', 'x', { 'ptk-origin-id': 'm1' }),
      keyed('m4', 'y'),
    ];
    for (const message of messages) await deliver(message, context());
    await worker()(() => Promise.reject(new Error(secret)))(
      testMessage({ messageId: 'm5' }),
      context(),
    );
    const {
      'ptk.store.duration{put ok}': ok,
      'ptk.store.duration{put conflict}': refused,
      'ptk.store.duration{get ok}': read,
      ...counted
    } = await counts();
    expect(counted).toEqual({
      'ptk.dedup.handled{processed}': 1,
      'ptk.dedup.handled{failed}': 1,
      'ptk.dedup.duplicates{redelivery}': 2,
      'ptk.dedup.duplicates{publisher_retry}': 1,
      'ptk.dedup.duplicates{hop}': 1,
      'ptk.dedup.conflicts{}': 1,
    });
    // A conflict looks for its approval.
    expect([ok, refused, read]).toEqual([4, 5, 1]);
  });

  test('count in-progress deliveries and lost leases', async () => {
    const { counts, system, records, worker, done } = setUp();
    const hold = gate();
    let isHeard = true;
    const silent = silentStore<DedupRecord>();
    /** A store that stops responding to the worker after the worker has claimed the key. */
    const mute: RecordStore<DedupRecord> = {
      get: (key) => (isHeard ? records : silent).get(key),
      put: (...args) => (isHeard ? records : silent).put(...args),
    };
    const outlived = worker({ store: mute })(() => hold.opened)(keyed('m1'), context());
    await system.time.advance(1);
    isHeard = false;
    await worker()(done)(keyed('m1'), context());
    await system.time.advance(3_000);
    await worker()(done)(keyed('m1'), context());
    isHeard = true;
    hold.open();
    await settled(system, outlived);
    expect(withoutStore(await counts())).toEqual({
      'ptk.dedup.in_progress{}': 1,
      'ptk.dedup.handled{processed}': 2,
      'ptk.dedup.lease_lost{}': 1,
      'ptk.dedup.duplicates{zombie}': 1,
    });
  });

  test('count lost records and dropped results', async () => {
    const { counts, system, records, worker } = setUp();
    let store = records;
    const lossy: RecordStore<DedupRecord> = {
      get: (key) => store.get(key),
      put: (...args) => store.put(...args),
    };
    await worker({ store: lossy })(async () => {
      store = memoryRecordStore<DedupRecord>(system.clock);
    })(keyed('m1'), context());
    const keeping = worker({ replay: async () => {}, options: { maxResultBytes: 10 } });
    await keeping(async () => secret)(testMessage({ messageId: 'm2' }), context());
    await keeping(async () => new Map())(testMessage({ messageId: 'm3' }), context());
    expect(withoutStore(await counts())).toEqual({
      'ptk.dedup.handled{processed}': 3,
      'ptk.dedup.record_lost{}': 1,
      'ptk.dedup.results_dropped{size}': 1,
      'ptk.dedup.results_dropped{form}': 1,
    });
  });

  test('count runs without dedup, and duplicates and conflicts in shadow mode', async () => {
    const { counts, system, worker, done } = setUp();
    const down = () => Promise.reject(new ToolkitError('STORE_UNAVAILABLE', 'down'));
    await settled(
      system,
      worker({ store: { get: down, put: down }, onOutage: 'open' })(done)(keyed('m1'), context()),
    );
    const keyOf = () => {
      throw new ToolkitError('KEY_MISSING', 'no key');
    };
    await worker({ keyOf, onMissingKey: 'run' })(done)(keyed('m2'), context());
    const shadow = worker({ shadow: true })(done);
    for (const message of [keyed('m3'), keyed('m3'), keyed('m4', 'y')])
      await shadow(message, context());
    expect(withoutStore(await counts())).toEqual({
      'ptk.dedup.unguarded{outage}': 1,
      'ptk.dedup.unguarded{key missing}': 1,
      'ptk.dedup.handled{processed}': 5,
      'ptk.dedup.shadowed{duplicate}': 1,
      'ptk.dedup.shadowed{conflict}': 1,
    });
  });

  test.each([
    ['done', 'done', 'ptk.dedup.duplicates{redelivery}'],
    ['runAgain', 'run_again', 'ptk.dedup.handled{processed}'],
    ['escalate', 'escalated', undefined],
  ] as const)(
    'count a crashed run with external effects that reconcile resolves as %s',
    async (answer, decision, then) => {
      const { counts, system, records, worker, done } = setUp();
      const silent = silentStore<DedupRecord>();
      const dying = {
        get: silent.get,
        put: (...args: Parameters<typeof records.put>) =>
          (args[2] === 'absent' ? records : silent).put(...args),
      };
      const parts = { effects: 'external', reconcile: async () => answer } as const;
      void worker({ ...parts, store: dying })(() => new Promise(() => {}))(keyed('m1'), context());
      await system.time.advance(3_001);
      await worker(parts)(done)(keyed('m1'), context());
      expect(withoutStore(await counts())).toEqual({
        [`ptk.dedup.abandoned{${decision}}`]: 1,
        ...(then && { [then]: 1 }),
      });
    },
  );

  test('have the consumer’s name, and hold neither key nor payload', async () => {
    const { reader, worker, done } = setUp();
    for (const message of [keyed('m1'), keyed('m1'), keyed('m2', 'y')])
      await worker()(done)(message, context());
    const { resourceMetrics } = await reader.collect();
    expect(JSON.stringify(resourceMetrics)).not.toContain(secret);
    const dedup = resourceMetrics.scopeMetrics
      .flatMap(({ metrics }) => metrics)
      .filter(({ descriptor }) => /dedup/.test(descriptor.name));
    for (const { dataPoints } of dedup)
      for (const { attributes } of dataPoints) expect(attributes).toMatchObject({ consumer: 'c' });
  });
});

describe('otelMeter', () => {
  test('creates each instrument once, with its declared kind and description', async () => {
    const { meter, reader, counts } = sdk();
    const { record } = otelMeter(meter);
    const names = Object.keys(metrics) as (keyof typeof metrics)[];
    for (const name of [...names, ...names])
      record(name, { kind: 'a' }, metrics[name].kind === 'counter' ? undefined : 2);
    record('ptk.dedup.handled', { kind: 'a' }, 5);
    expect(await counts()).toEqual({
      ...Object.fromEntries(names.map((name) => [`${name}{a}`, 2])),
      'ptk.dedup.handled{a}': 7,
    });
    const { resourceMetrics } = await reader.collect();
    const described = resourceMetrics.scopeMetrics.flatMap(({ metrics }) =>
      metrics.map(({ descriptor }) => descriptor),
    );
    expect(described.map(({ name, description }) => [name, description])).toEqual(
      names.map((name) => [name, metrics[name].about]),
    );
    expect(described.find(({ name }) => name === 'ptk.store.duration')?.unit).toBe('ms');
  });

  test('does not throw without an SDK, and uses an SDK registered before the first metric', async () => {
    const early = otelMeter();
    const later = otelMeter();
    expect(() => early.record('ptk.dedup.handled', {})).not.toThrow();
    const { provider, counts } = sdk();
    openTelemetry.setGlobalMeterProvider(provider);
    try {
      later.record('ptk.dedup.handled', {});
      expect(await counts()).toEqual({ 'ptk.dedup.handled{}': 1 });
    } finally {
      openTelemetry.disable();
    }
  });
});
