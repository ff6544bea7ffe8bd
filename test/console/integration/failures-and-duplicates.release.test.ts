import { createClient } from 'redis';
import { describe, expect, inject, onTestFinished, test } from 'vitest';
import { readProblems } from '../../../src/operator/diagnosis/read-problems.ts';
import { readDuplicates } from '../../../src/operator/reports/duplicates.ts';
import { readRetrying } from '../../../src/operator/reports/runs.ts';
import { readConsumers } from '../../../src/operator/reports/streams.ts';
import type { Store } from '../../../src/shared/backends/store/store.ts';
import { malformed } from '../../../src/shared/core/errors.ts';
import { hash, type Message } from '../../../src/shared/core/message.ts';
import type { Log, Meter, System } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { type KeepDuplicates, storedDuplicates } from '../../../src/shared/dedup/duplicates.ts';
import { memoryRecordStore, silentLog } from '../../../src/testing/doubles.ts';
import { dedupRecord } from '../../support/data/dedup-records.ts';
import { newKeyPrefix, newProjectId } from '../../support/data/unique-names.ts';
import { onFirestore } from '../../support/databases/database-under-test.ts';
import { storeOf } from '../../support/databases/store-under-test.ts';
import { connections, recorder } from '../../support/setups/connected.ts';
import { consoleWorlds, minute, redisSources } from '../../support/setups/emulator-console.ts';
import { draft, upTo } from '../../support/setups/emulator-sequencing.ts';
import { keptMeter } from '../../support/setups/memory-dedup-workers.ts';
import { startConsole } from '../../support/setups/running-console.ts';
import { countingTimers } from '../../support/time/clocks.ts';
import { gate } from '../../support/time/manual-system.ts';
import { patientSystem as machine } from '../../support/time/patient-system.ts';

const { open, time } = await consoleWorlds();
const { connectedAnew, connected, emulator } = connections();
const hour = 60 * minute;

describe('a failing message', () => {
  test('is listed with its error until handled successfully', async () => {
    const { sequencer, consumer, read } = open();
    const { publish, flush } = sequencer();
    const keys = upTo(6).map((n) => `k${n}`);
    for (const key of keys) await publish(draft(key, { stream: key }));
    await flush();
    const errors = [
      new TypeError('s3cret'),
      Object.assign(new Error('s3cret'), { code: 'ECONNREFUSED' }),
    ];
    let runs = 0;
    await consumer('billing', () => Promise.reject(errors[runs++ % 2])).deliver(...keys);
    const answer = await read(readRetrying);
    expect(answer.rows.map(({ failure }) => `${failure?.name} ${failure?.code}`).sort()).toEqual([
      ...Array(3).fill('Error ECONNREFUSED'),
      ...Array(3).fill('TypeError '),
    ]);
    expect(answer.rows[0]).toMatchObject({
      consumer: 'billing',
      attempts: 1,
      stream: expect.stringMatching(/^k/),
    });
    expect(JSON.stringify(answer)).not.toContain('s3cret');
    await consumer('billing').deliver(...keys.slice(1));
    expect((await read(readRetrying)).rows.map(({ key }) => key)).toEqual(['k1']);
  });

  test('is filtered by consumer before the page limit applies', async () => {
    const { addToOutbox, relay, consumer, read } = open();
    const keys = upTo(42).map((n) => `k${n}`);
    await Promise.all(keys.map((key) => addToOutbox('mails', key)));
    await relay()();
    const failing = () => Promise.reject(new TypeError('no'));
    await consumer('crowd', failing).deliver(...keys);
    await time.advance(minute);
    await consumer('billing', failing).deliver('k7');
    const all = await read(readRetrying);
    expect([
      all.rows.length,
      all.isMore,
      all.rows.some((row) => row.consumer === 'billing'),
    ]).toEqual([40, true, false]);
    expect(await read(readRetrying, 'billing')).toMatchObject({
      rows: [{ consumer: 'billing', key: 'k7' }],
      isMore: false,
    });
  });

  test('is reported as a problem while being retried, but not as a dead letter', async () => {
    const { addToOutbox, relay, sequencer, consumer, read } = open();
    const numbered = sequencer();
    await numbered.publish(draft('in a stream'));
    await numbered.flush();
    const keys = ['comes again', 'malformed'];
    for (const key of keys) await addToOutbox('mails', key);
    await relay()();
    const failing = async ({ attributes }: Message) => {
      throw attributes['ptk-key'] === 'malformed' ? malformed('no order') : new TypeError('no');
    };
    await consumer('billing', failing).deliver('in a stream', ...keys);
    const { groups } = await read(readProblems);
    expect(groups.map(({ cause }) => cause)).toEqual(['handler-failed']);
    expect(groups[0]?.problems.map(({ key, stream }) => `${key} ${stream}`).sort()).toEqual([
      'comes again undefined',
      'in a stream s',
    ]);
  });
});

describe('duplicate counts', () => {
  let processes = 0;
  /** Simulates a process that counts duplicates and stores the counts. */
  const counting = (store: () => Store<unknown>, log: Log = silentLog) => {
    const clock = countingTimers(time);
    const system: System = { clock, randomId: () => `process-${++processes}`, random: () => 0 };
    const keep: KeepDuplicates = async (hour) => store().duplicates(hour);
    const meter = keptMeter();
    /** Resolves once the write has completed and the 10 s pause before the next write has begun. */
    const resting = () => expect.poll(clock.pendingTimers).toBe(1);
    return Object.assign(storedDuplicates({ keep, system, log, meter }), { meter, resting });
  };
  const duplicate = ['ptk.dedup.duplicates', { consumer: 'my.app', kind: 'hop' }] as const;

  test('are summed over all processes by hour, consumer and kind', async () => {
    const { store, addToOutbox, relay, consumer, read } = open();
    await addToOutbox('mails', 'k');
    await relay()();
    const [one, other] = [counting(() => store), counting(() => store)];
    const deliver = (meter: Meter, ...keys: string[]) =>
      consumer('my.app', undefined, { dedup: { meter } }).deliver(...keys);
    await deliver(one, 'k', 'k', 'k');
    await deliver(other, 'k');
    await Promise.all([one.resting(), other.resting()]);
    // Advances in two steps. In a single step, the write that begins after 10 s might not complete
    // before the hour ends.
    await time.advance(10_000);
    await one.resting();
    await time.advance(hour - 10_000);
    one.record(...duplicate);
    await one.resting();
    await Promise.all([one.close(), other.close()]);
    const thisHourMs = Math.floor(time.nowMs() / hour) * hour;
    expect(await read(readDuplicates)).toMatchObject({
      rows: [
        { hourAtMs: thisHourMs, consumer: 'my.app', counts: { hop: 1 } },
        { hourAtMs: thisHourMs - hour, consumer: 'my.app', counts: { redelivery: 3 } },
      ],
      isMore: false,
    });
    expect(one.meter.counts.get('ptk.dedup.duplicates redelivery')).toBe(2);
  });

  test('are written at once for the first duplicate, and then batched for 10 s', async () => {
    const { store, records } = open();
    const counter = counting(() => store);
    const counted = async () => (await records('ptk-duplicates')).map(({ counts }) => counts);
    expect(await counted()).toEqual([]);
    counter.record(...duplicate);
    await counter.resting();
    expect(await counted()).toEqual([{ 'my%2Eapp~hop': 1 }]);
    for (const _ of upTo(5)) counter.record(...duplicate);
    counter.record('ptk.dedup.handled', { consumer: 'my.app', outcome: 'processed' });
    await time.advance(9_000);
    expect(await counted()).toEqual([{ 'my%2Eapp~hop': 1 }]);
    await time.advance(1_000);
    await expect.poll(counted).toEqual([{ 'my%2Eapp~hop': 6 }]);
  });

  test('are kept during a store outage, and written with the next duplicate', async () => {
    const { store, records, firestore } = open();
    let isAway = true;
    const warnings: object[] = [];
    const away = () => {
      if (isAway) throw new Error('away');
      return store;
    };
    const counter = counting(away, { ...silentLog, warn: (fields) => void warnings.push(fields) });
    counter.record(...duplicate);
    await expect.poll(() => warnings).toEqual([{ reason: 'away' }]);
    isAway = false;
    counter.record(...duplicate);
    await counter.close();
    expect(await records('ptk-duplicates')).toEqual([
      { v: 1, hourAtMs: expect.any(Number), counts: { 'my%2Eapp~hop': 2 } },
    ]);
    // The rest applies only to Firestore. Postgres keeps the expiry in a column, counted from the
    // time of the write.
    if (!onFirestore) return;
    const { hourAt, expireAt } =
      (await firestore().collection('ptk-duplicates').get()).docs[0]?.data() ?? {};
    expect(expireAt.toMillis() - hourAt.toMillis()).toBe(8 * 24 * hour);
  });

  test('omit invalid records, and earlier hours that exceed the read limit', async () => {
    const { plant, read } = open();
    const hourAt = (ago: number) => new Date(Math.floor(time.nowMs() / hour - ago) * hour);
    await plant([
      ...upTo(150).map(
        (n) =>
          [`ptk-duplicates/a${n}`, { v: 1, hourAt: hourAt(1), counts: { 'a~hop': 1 } }] as const,
      ),
      ...upTo(150).map(
        (n) =>
          [`ptk-duplicates/b${n}`, { v: 1, hourAt: hourAt(2), counts: { 'a~hop': 1 } }] as const,
      ),
      [
        'ptk-duplicates/c1',
        { hourAt: hourAt(0), counts: { 'a~hop': 'many', b: 2, '%~hop': 1, 'c~hop': 5 } },
      ],
      ['ptk-duplicates/c2', { v: 2, hourAt: hourAt(0), counts: { 'a~hop': 1 } }],
    ]);
    const { rows, isMore, reads } = await read(readDuplicates);
    expect({ rows, isMore }).toEqual({
      rows: [
        { hourAtMs: hourAt(0).getTime(), consumer: 'c', counts: { hop: 5 } },
        { hourAtMs: hourAt(1).getTime(), consumer: 'a', counts: { hop: 150 } },
      ],
      isMore: true,
    });
    expect(reads).toBeLessThanOrEqual(300);
  });
});

describe('with dedup keys only in Redis', () => {
  const opened = async () => {
    const client = await createClient({ url: inject('redisUrl') }).connect();
    onTestFinished(() => void client.close());
    return client;
  };

  test('duplicate counts are stored in Redis and summed over processes', async () => {
    const redis = await opened();
    // `connect` takes no key prefix, so the consumer's name keeps this test's counts apart.
    const consumer = `${newKeyPrefix()}billing`;
    for (const _ of upTo(2)) {
      const meter = keptMeter();
      const ptk = await connectedAnew({ redis, store: 'redis', meter });
      const { handle, until } = recorder();
      await ptk.subscribe(consumer, handle, { topic: 'orders' });
      const key = machine.randomId();
      await ptk.publish('orders', { key, text: 'first' });
      await until(1);
      await ptk.publish('orders', { key, text: 'first' });
      await expect.poll(() => meter.counts.get('ptk.dedup.duplicates publisher_retry')).toBe(1);
      await ptk.close();
    }
    const store = storeOf(await connectedAnew()).store;
    const rows = async () => {
      const duplicates = await readDuplicates({
        store,
        clock: machine.clock,
        redis: redisSources(redis),
      });
      return duplicates.rows.filter((row) => row.consumer === consumer);
    };
    await expect
      .poll(async () =>
        (await rows()).reduce((sum, { counts }) => sum + (counts.publisher_retry ?? 0), 0),
      )
      .toBe(2);
    const [row] = await rows();
    const key = `ptk:duplicates:${new Date(row?.hourAtMs ?? 0).toISOString().slice(0, 13)}`;
    expect(await redis.pTTL(key)).toBeGreaterThan(7 * 24 * hour);
  });

  test('the page says that records in Redis cannot be listed', async () => {
    const project = newProjectId();
    const environment = {
      GOOGLE_CLOUD_PROJECT: project,
      COLLECTION_PREFIX: newKeyPrefix(),
      STORE: 'redis',
      REDIS_URL: inject('redisUrl'),
    };
    const { url } = await startConsole({ project, emulator: emulator(), environment });
    expect(await (await fetch(`${url}once`)).text()).toContain('in Redis cannot be listed');
  });
});

describe('a connection', () => {
  test('records long-running handlers', async () => {
    const ptk = await connectedAnew();
    const end = gate();
    const record = dedupRecord({
      state: 'failed',
      firstSeenAtMs: machine.clock.nowMs() - hour,
      ttlMs: 24 * hour,
    });
    await storeOf(ptk).store.records.put(`billing~${hash('k')}`, record, 'absent', 'forever');
    await ptk.subscribe('billing', () => end.opened, { topic: 'orders' });
    await ptk.publish('orders', { key: 'k', text: 'slow' });
    const { inspect } = storeOf(ptk).store;
    await expect
      .poll(async () => (await inspect.begin().longRuns(5)).rows.map(({ record }) => record.key))
      .toEqual(['k']);
    end.open();
  });

  test.each([
    [
      'stores duplicate counts if the dedup records are in the database',
      {},
      [{ 'billing~publisher_retry': 1 }],
    ],
    [
      'stores no duplicate counts if the dedup records are elsewhere',
      { store: memoryRecordStore<DedupRecord>(machine.clock) },
      [],
    ],
  ])('%s', async (_, options, expected) => {
    const meter = keptMeter();
    const ptk = await connectedAnew({ ...options, meter });
    const { handle, until } = recorder();
    await ptk.subscribe('billing', handle, { topic: 'orders' });
    await ptk.publish('orders', { key: 'k', text: 'first' });
    await until(1);
    await ptk.publish('orders', { key: 'k', text: 'first' });
    await expect.poll(() => meter.counts.get('ptk.dedup.duplicates publisher_retry')).toBe(1);
    await ptk.close();
    const { records } = storeOf(await connected());
    const counted = async () => (await records('ptk-duplicates')).map(({ counts }) => counts);
    await expect.poll(counted).toEqual(expected);
  });
});

test('consumers are discovered from cursors, parked messages and dedup records', async () => {
  const { plant, read, sources } = open();
  expect((await read(readConsumers)).consumers).toEqual([]);
  for (const path of [
    'ptk-cursors/b%2Ec~s',
    'ptk-cursors/b%2Ec~t',
    'ptk-cursors/b-c~s',
    'ptk-dedup/once~1',
    'ptk-dedup/once~2~1',
    'ptk-dedup/ptk-check~1',
  ])
    await plant([[path, { v: 1 }]]);
  for (const n of upTo(3))
    await plant([[`ptk-parked/${n}`, { consumer: 'new', dueAt: new Date(n) }]]);
  const { consumers, reads } = await read(readConsumers);
  expect(consumers).toEqual(['b-c', 'b.c', 'new', 'once']);
  // Firestore also bills the three queries that find nothing more.
  expect(reads).toBe(onFirestore ? 8 : 5);
  expect((await readConsumers({ ...sources, consumers: ['known'] })).consumers).toContain('known');
});
