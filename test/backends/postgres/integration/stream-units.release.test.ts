import type pg from 'pg';
import { beforeEach, describe, expect, test } from 'vitest';
import { retry } from '../../../../src/shared/failures/retries/verdict.ts';
import { cursorKeyOf } from '../../../../src/shared/fifo/cursor.ts';
import { parkedFor } from '../../../../src/shared/fifo/store.ts';
import { testMessage } from '../../../../src/testing/doubles.ts';
import { postgresConnections } from '../../../support/databases/postgres-connections.ts';
import { newPool } from '../../../support/databases/postgres-schemas.ts';
import { unmigratedStore } from '../../../support/databases/postgres-stores.ts';
import { reusedSchemas } from '../../support/postgres-reused-schemas.ts';
import { stopRenewals } from '../support/busy-worker.ts';

const { begin } = postgresConnections(reusedSchemas());
beforeEach(stopRenewals);

type Context = { transaction: pg.PoolClient; attempt: number; fence?: number };
type Delivered = { key: string; stream?: string; sequence?: number };

/**
 * Starts a worker, and loads it until it uses units. Its handler writes a row for each message, and
 * then calls `handle`. A key such as `a2` is the second message of stream `a`.
 */
async function busyWorker(
  options: object,
  handle: (keys: string[], context: Context) => unknown = () => {},
  pool: pg.PoolConfig = {},
) {
  const world = await begin({ pool });
  const { ptk, schema, effects, rows } = world;
  const { cursors } = unmigratedStore({ schema }, newPool());
  /** The keys and the attempt of each call. A star marks a message in a unit. */
  const calls: string[] = [];
  const handler = async (input: Delivered, context: Context) => {
    const { transaction, attempt } = context;
    const messages = [input].flat();
    if (messages[0]?.key.startsWith('warm')) return undefined;
    const names = [];
    for (const { key, stream = '-', sequence } of messages) {
      const { rowCount } = await transaction.query(
        `select from ${schema}.cursors where id = $1 and (record::json ->> 'last')::int >= $2`,
        [cursorKeyOf('orders', stream), sequence],
      );
      names.push(rowCount ? `${key}*` : key);
      await transaction.query(
        `insert into ${effects} as e values ($1) on conflict (id) do update set n = e.n + 1`,
        [key],
      );
    }
    calls.push(`${names.join(' ')} #${attempt}`);
    const keys = messages.map(({ key }) => key);
    return handle(keys, context);
  };
  const subscription = await ptk.subscribe('orders', handler as never, {
    transaction: true,
    retry: { minMs: 10, maxMs: 10 },
    ...options,
  });
  for (const round of [1, 2]) {
    const keys = Array.from({ length: 32 }, (_, n) => ({ key: `warm-${round}-${n}`, text: '' }));
    await ptk.publish('orders', keys).then(() => ptk.settled());
  }
  const publish = (keys: string, more = {}) =>
    ptk.publish(
      'orders',
      keys.split(' ').map((key) => ({ key, stream: key.slice(0, 1), text: '', ...more })),
    );
  const counts = async () =>
    Object.fromEntries((await rows(`select * from ${effects}`)).map(({ id, n }) => [id, n]));
  const cursorOf = (stream: string) => cursors.get(cursorKeyOf('orders', stream));
  return { ...world, subscription, cursors, cursorOf, publish, calls, counts };
}

const inBatches = (size: number, waitMs = 60_000) => ({ batch: { size, waitMs } });

describe.each([
  ['single messages', {}],
  ['batches', inBatches(4, 20)],
])('%s', (_, options) => {
  test('each message of a stream runs in a unit, also with an ordering key, and its duplicate does not run', async () => {
    const { ptk, publish, calls, cursorOf } = await busyWorker(options);
    await publish('a1').then(() => ptk.settled());
    await publish('a2', { orderingKey: 'a' }).then(() => ptk.settled());
    const { epoch } = await ptk.streams.status('orders', 'a');
    const position = { 'ptk-stream': 'a', 'ptk-epoch': String(epoch), 'ptk-seq': '2' };
    const attributes = { ...position, 'ptk-key': 'a2' };
    await ptk.pubsub.topic('orders').publishMessage({ data: Buffer.from(''), attributes });
    await ptk.settled();
    expect(calls).toEqual(['a1* #1', 'a2* #1']);
    expect((await cursorOf('a'))?.record).toMatchObject({ last: 2, runId: '', attempts: 0 });
  });

  test('a failure uses one attempt, and no other claim can come before it is recorded', async () => {
    const failure = Promise.withResolvers();
    const { publish, calls, counts, cursorOf, rows, schema } = await busyWorker(
      options,
      (_, { attempt }) => attempt === 1 && failure.promise,
    );
    await publish('a1');
    await expect.poll(() => calls).toEqual(['a1* #1']);
    const claiming = `update ${schema}.cursors set version = gen_random_uuid() where version = '${(await cursorOf('a'))?.version}' returning id`;
    const claimed = rows(claiming);
    const waiting = `select from pg_stat_activity where wait_event_type = 'Lock' and query = $$${claiming}$$`;
    await expect.poll(() => rows(waiting)).toHaveLength(1);
    failure.reject(new Error('planned'));
    expect(await claimed).toEqual([]);
    await expect.poll(counts).toEqual({ a1: 1 });
    expect(calls).toEqual(['a1* #1', 'a1 #2']);
  });

  test('a commit that fails uses one attempt', async () => {
    const { publish, calls, counts } = await busyWorker(
      options,
      (_, { attempt, transaction }) =>
        attempt === 1 &&
        transaction.query(
          'create temp table d (id int unique deferrable initially deferred); insert into d values (1), (1)',
        ),
    );
    await publish('a1');
    await expect.poll(counts).toEqual({ a1: 1 });
    expect(calls).toEqual(['a1* #1', 'a1 #2']);
  });

  test('a stream in a unit is held for a status, a claim and a command, unless that is forced', async () => {
    const { promise: end, resolve } = Promise.withResolvers<void>();
    const { ptk, publish, calls, counts, cursors, cursorOf } = await busyWorker(
      options,
      ([key]) => key === 'a2' && end,
    );
    await publish('a1').then(() => ptk.settled());
    const { record, version } = (await cursorOf('a')) ?? expect.unreachable();
    await publish('a2');
    await expect.poll(() => calls).toContain('a2* #1');
    expect(await ptk.streams.status('orders', 'a')).toMatchObject({ state: 'held', last: 1 });
    const claim = { ...record, rev: record.rev + 1, runId: 'other' };
    expect(await cursors.put(cursorKeyOf('orders', 'a'), claim, version, 'forever')).toMatchObject({
      conflict: { record: { by: 2 }, version: 'locked' },
    });
    const unforced = await ptk.streams.skip('orders', 'a', 2);
    await ptk.streams.skip('orders', 'a', 2, { force: true }).finally(resolve);
    expect(unforced).toMatchObject({ reason: expect.stringContaining('is held') });
    await publish('a3');
    await expect.poll(counts).toEqual({ a1: 1, a3: 1 });
  });

  test('a handler that hangs in a unit is reported', async () => {
    const { promise: end, resolve } = Promise.withResolvers<void>();
    const limits = { dedup: { leaseMs: 10_000 }, fifo: { gapTimeoutMs: 1_000 } };
    const { ptk, publish, calls } = await busyWorker({ ...options, ...limits }, () => end);
    await publish('a1');
    await expect
      .poll(() => ptk.streams.status('orders', 'a'))
      .toMatchObject({
        triedMs: expect.toSatisfy((ms: number) => ms >= 1_000),
        diagnosis: { cause: 'handler-hung', level: 'problem' },
      })
      .finally(resolve);
    expect(calls).toEqual(['a1* #1']);
  });

  test('a successor that another worker parks during a unit runs next', async () => {
    const { promise: end, resolve } = Promise.withResolvers<void>();
    const { publish, calls, counts, cursors, cursorOf } = await busyWorker(options, () => end);
    await publish('a1');
    await expect.poll(() => calls).toEqual(['a1* #1']);
    const { epoch = 0 } = (await cursorOf('a'))?.record ?? {};
    const position = { 'ptk-stream': 'a', 'ptk-epoch': String(epoch), 'ptk-seq': '2' };
    const message = testMessage({ attributes: { ...position, 'ptk-key': 'a2' } });
    const place = { consumer: 'orders', stream: 'a', epoch, seq: 2 };
    await cursors.park(parkedFor(place, message, 'early', Date.now(), 3_600_000));
    resolve();
    await expect.poll(counts).toEqual({ a1: 1, a2: 1 });
  });

  test('a stream returns to units after a replay', async () => {
    const { ptk, publish, calls, rows, schema } = await busyWorker(options);
    await publish('a1').then(() => ptk.settled());
    const replayed = `{"round": 1, "replay": {"atMs": 1, "last": 0, "isFinal": true}}`;
    await rows(
      `update ${schema}.cursors set record = (record::jsonb || '${replayed}')::text, version = gen_random_uuid()`,
    );
    // The first unit still has the cached cursor.
    for (const key of ['a2', 'a3']) await publish(key).then(() => ptk.settled());
    expect(calls).toEqual(['a1* #1', 'a2 #1', 'a3* #1']);
  });
});

test('a batch has the consecutive messages of its streams', async () => {
  const { publish, calls, counts } = await busyWorker(inBatches(4));
  await publish('a1 a2 a3 a4');
  await expect.poll(counts).toEqual({ a1: 1, a2: 1, a3: 1, a4: 1 });
  expect(calls).toEqual(['a1* a2* a3* a4* #1']);
});

test('a batch that fails continues in halves, and only its bad message uses an attempt', async () => {
  const { publish, calls, counts } = await busyWorker(inBatches(4), (keys, { attempt }) => {
    if (keys.includes('a4') && attempt === 1) throw new Error('planned');
  });
  await publish('a1 a2 a3 a4');
  await expect.poll(counts).toEqual({ a1: 1, a2: 1, a3: 1, a4: 1 });
  expect(calls).toEqual(['a1* a2* a3* a4* #1', 'a1 a2 #1', 'a3 a4 #1', 'a3 #1', 'a4 #1', 'a4 #2']);
});

test('a delay that a batch requests for one message needs no further call for it', async () => {
  const { ptk, publish, calls, counts } = await busyWorker(inBatches(4), (keys) =>
    keys.map((key) => (key === 'a3' ? retry({ delayMs: 3_600_000 }) : undefined)),
  );
  await publish('a1 a2 a3 a4');
  await expect.poll(() => ptk.streams.status('orders', 'a')).toMatchObject({ state: 'waiting' });
  expect(await counts()).toEqual({ a1: 1, a2: 1 });
  expect(calls).toEqual(['a1* a2* a3* a4* #1', 'a1 a2 #1']);
});

test('close runs a unit that is not full', async () => {
  const { subscription, publish, calls, counts, cursorOf } = await busyWorker(inBatches(4));
  await publish('a1');
  await expect.poll(() => cursorOf('a')).toBeDefined();
  await publish('b1');
  await expect.poll(() => cursorOf('b')).toBeDefined();
  await subscription.close();
  expect(calls[0]).toMatch(/^a1\*/);
  expect(await counts()).toMatchObject({ a1: 1 });
});

test('the fence grows along a stream, from a unit that fails to its retry, and beyond', async () => {
  const fences: number[] = [];
  const { ptk, publish, calls, cursorOf } = await busyWorker({}, ([key], context) => {
    if (key !== 'a1' && fences.push(context.fence ?? 0) === 1) throw new Error('planned');
  });
  await publish('a1').then(() => ptk.settled());
  const { rev = 0 } = (await cursorOf('a'))?.record ?? {};
  await publish('a2');
  await expect.poll(() => calls).toContain('a2 #2');
  await publish('a3');
  await expect.poll(() => calls).toEqual(['a1* #1', 'a2* #1', 'a2 #2', 'a3 #1']);
  expect(fences[0]).toBeGreaterThanOrEqual(rev);
  expect(fences).toEqual([...new Set(fences)].toSorted((a, b) => a - b));
});

test('a message whose unit was cut off runs under a claim, and so gets a higher fence', async () => {
  const { ptk, publish, calls, rows, schema } = await busyWorker({});
  await publish('a1').then(() => ptk.settled());
  await rows(`begin; update ${schema}.cursors set version = gen_random_uuid(); rollback`);
  for (const key of ['a2', 'a3']) await publish(key).then(() => ptk.settled());
  expect(calls).toEqual(['a1* #1', 'a2 #1', 'a3* #1']);
});

test.each([
  [10, 4],
  [4, 3],
])('a pool of %i connections runs %i batches at once by default', async (max, expected) => {
  const { ptk } = await begin({ pool: { max } });
  const { promise: end, resolve } = Promise.withResolvers<void>();
  let running = 0;
  const options = { transaction: true, ...inBatches(100) } as const;
  await ptk.subscribe('orders', () => ++running && end, options);
  const messages = Array.from({ length: 500 }, (_, n) => ({ key: `k${n}`, text: '' }));
  await ptk.publish('orders', messages);
  await expect
    .poll(() => running)
    .toBe(expected)
    .finally(resolve);
});
