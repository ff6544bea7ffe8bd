import { Readable } from 'node:stream';
import type pg from 'pg';
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { hash } from '../../../../src/shared/core/message.ts';
import { firstRev } from '../../../../src/shared/core/records.ts';
import { dedupIdOf } from '../../../../src/shared/dedup/run.ts';
import { begun, postgresConnections } from '../../../support/databases/postgres-connections.ts';
import { newPool } from '../../../support/databases/postgres-schemas.ts';
import { unmigratedStore } from '../../../support/databases/postgres-stores.ts';
import { reusedSchemas } from '../../support/postgres-reused-schemas.ts';
import { stopRenewals } from '../support/busy-worker.ts';

const { begin } = postgresConnections(reusedSchemas());
beforeEach(stopRenewals);

type Context = { transaction: pg.PoolClient; attempt: number; fence?: number };
type Handle = (context: Context, key: string) => unknown;

/**
 * Starts a worker and loads it until it records keys inside the handler's transaction instead of
 * before it. The handler writes a row for each message, and then calls `handle`.
 */
async function busyWorker(options: object, handle: Handle, expiredLeaseMs?: number) {
  const world = await begin({ pool: { options: '-c lock_timeout=70s' } });
  const { ptk, schema, effects, rows } = world;
  const store = unmigratedStore({ schema }, newPool());
  if (expiredLeaseMs) {
    const record = { v: 1, rev: 1, runId: '', workers: [{ id: 'dead', untilMs: expiredLeaseMs }] };
    await store.relayLeases.put(
      `ptk-workers~${hash('orders')}`,
      record as never,
      'absent',
      'forever',
    );
  }
  const recordOf = async (key: string) =>
    (await store.records.get(dedupIdOf({ consumer: 'orders', key })))?.record;
  /** By key, for each handler call: whether the key's dedup record was already committed. */
  const claimed: Record<string, boolean[]> = {};
  const handler = async (input: { key: string }, context: Context) => {
    for (const { key } of [input].flat()) {
      const isClaimed = (await recordOf(key)) !== undefined;
      claimed[key] = [...(claimed[key] ?? []), isClaimed];
      await context.transaction.query(
        `insert into ${effects} as e values ($1) on conflict (id) do update set n = e.n + 1`,
        [key],
      );
      if (!key.startsWith('warm')) await handle(context, key);
    }
  };
  const subscription = await ptk.subscribe('orders', handler as never, {
    transaction: true,
    ...options,
  });
  const publish = (...keys: string[]) =>
    ptk.publish(
      'orders',
      keys.map((key) => ({ key, text: '' })),
    );
  const workers = async () =>
    (await rows(`select record from ${schema}.relays where id like 'ptk-workers%'`)).flatMap(
      ({ record }) => JSON.parse(record).workers,
    );
  for (const round of [1, 2]) {
    await publish(...Array.from({ length: 32 }, (_, n) => `warm-${round}-${n}`));
    await ptk.settled();
  }
  const counts = async () =>
    Object.fromEntries(
      (await rows(`select * from ${effects} where id not like 'warm%'`)).map(({ id, n }) => [
        id,
        n,
      ]),
    );
  return { ...world, store, subscription, publish, claimed, recordOf, workers, counts };
}

describe.each([
  ['single messages', {}],
  ['batches', { batch: { size: 2, waitMs: 300 } }],
])('%s', (_, options) => {
  test('a new key runs without a claim, and its duplicate and conflict do not run', async () => {
    const timeouts = new Set();
    const { ptk, publish, claimed, counts } = await busyWorker(options, async ({ transaction }) =>
      timeouts.add((await transaction.query('show lock_timeout')).rows[0].lock_timeout),
    );
    await publish('a', 'b').then(() => ptk.settled());
    await publish('a', 'c').then(() => ptk.settled());
    // The first duplicate sends its batch to the claims. After that, keys are read first.
    await publish('a', 'd');
    await ptk.publish('orders', { key: 'b', text: 'other' }).then(() => ptk.settled());
    expect(claimed).toMatchObject({ a: [false], b: [false], d: [false] });
    expect([await counts(), [...timeouts]]).toEqual([{ a: 1, b: 1, c: 1, d: 1 }, ['70s']]);
    expect(await Readable.from(ptk.deadLetters.list()).toArray()).toMatchObject([
      { key: 'b', reason: 'conflict' },
    ]);
  });

  test.each<[string, Handle]>([
    ['throws', () => Promise.reject(new Error('failed'))],
    ['has a failing statement', ({ transaction }) => transaction.query('select 1 / 0')],
    [
      'hides a failed statement',
      ({ transaction }) => transaction.query('select 1 / 0').catch(() => {}),
    ],
    ['times out in a statement', ({ transaction }) => transaction.query('select pg_sleep(60)')],
  ])('a handler that %s is rolled back, and uses an attempt', async (name, fail) => {
    const limits = {
      retry: { minMs: 1_100, maxMs: 1_100 },
      ...(name.startsWith('times') && { timeoutMs: 3_000 }),
    };
    const { publish, claimed, counts, recordOf } = await busyWorker(
      { ...options, ...limits },
      (context, key) => key === 'a' && context.attempt === 1 && fail(context, key),
    );
    await publish('a', 'b');
    await expect.poll(counts).toEqual({ a: 1, b: 1 });
    expect([claimed.a?.[0], await recordOf('a')]).toMatchObject([
      false,
      { state: 'done', attempts: 2 },
    ]);
  });

  test('another claim finds a running key busy, and cannot take the key when its handler fails', async () => {
    const { promise: failure, reject } = Promise.withResolvers();
    const { publish, claimed, store, recordOf, rows, schema } = await busyWorker(
      { ...options, retry: {} },
      () => failure,
    );
    await publish('a', 'b');
    await expect.poll(() => claimed.a).toEqual([false]);
    const id = dedupIdOf({ consumer: 'orders', key: 'a' });
    const claim = { ...(await recordOf('warm-1-0')), state: 'running', runId: 'other' };
    expect(
      await store.batchTransactions.rowLocks?.claims?.put(id, claim as never, 'absent', 1_000),
    ).toMatchObject({
      conflict: { record: { state: 'running', runId: 'locked' } },
    });
    const inserting = `insert into ${schema}.dedup values ('${id}', gen_random_uuid(), now(), now()) on conflict do nothing returning id`;
    const taken = rows(inserting);
    await expect
      .poll(() =>
        rows(
          `select from pg_stat_activity where wait_event_type = 'Lock' and query = $$${inserting}$$`,
        ),
      )
      .toHaveLength(1);
    reject(new Error('failed'));
    expect(await taken).toEqual([]);
  });

  test('a key that another transaction has inserted holds up no other message', async () => {
    const { publish, counts, schema } = await busyWorker(options, () => {});
    const { client, rollback } = await begun();
    await client.query(`insert into ${schema}.dedup values ($1, gen_random_uuid(), now(), now())`, [
      dedupIdOf({ consumer: 'orders', key: 'a' }),
    ]);
    await publish('a', 'b');
    await expect.poll(counts).toEqual({ b: 1 }).finally(rollback);
    await expect.poll(counts).toEqual({ a: 1, b: 1 });
  });

  test('of two messages that arrive together under one key, only one runs', async () => {
    const { ptk, counts } = await busyWorker(options, () => {});
    const topic = ptk.pubsub.topic('orders');
    await Promise.all(
      ['x', 'y'].map((text) =>
        topic.publishMessage({ data: Buffer.from(text), attributes: { 'ptk-key': 'a' } }),
      ),
    );
    await expect
      .poll(() => Readable.from(ptk.deadLetters.list()).toArray())
      .toMatchObject([{ reason: 'conflict' }]);
    expect(await counts()).toEqual({ a: 1 });
  });

  test('a limit of one attempt keeps its claims', async () => {
    const { ptk, publish, claimed } = await busyWorker(
      { ...options, retry: { attempts: 1 } },
      () => {},
    );
    await publish('a', 'b').then(() => ptk.settled());
    expect(claimed).toMatchObject({ a: [true], b: [true] });
  });

  test('a worker that closes gives up its lease, and keeps the evidence of a crash', async () => {
    const { subscription, workers } = await busyWorker(options, () => {}, 1);
    expect(await workers()).toHaveLength(2);
    await subscription.close();
    expect(await workers()).toEqual([{ id: 'dead', untilMs: 1 }]);
  });
});

test('a handler that has read its fence gets claims again', async () => {
  const { ptk, publish, claimed } = await busyWorker({}, ({ fence }) =>
    expect(fence).toBeGreaterThan(0),
  );
  for (const key of ['a', 'b']) await publish(key).then(() => ptk.settled());
  expect(claimed).toMatchObject({ a: [false], b: [true] });
});

test('the fence of a unit follows the clock of the database, not that of its worker', async () => {
  const { now } = Date;
  vi.useFakeTimers({ toFake: ['Date'], now: now() + 600_000, shouldAdvanceTime: true });
  onTestFinished(() => void vi.useRealTimers());
  const fences: unknown[] = [];
  const { ptk, publish, claimed } = await busyWorker({}, ({ fence }) => fences.push(fence));
  await publish('a').then(() => ptk.settled());
  expect(claimed.a).toEqual([false]);
  expect(fences[0]).toBeLessThan((now() + 60_000) * 1_000);
});

test('the fence of a unit is below that of a claim whose worker read the clock earlier', async () => {
  const fences: number[] = [];
  const { ptk, publish, claimed } = await busyWorker({}, ({ fence = 0 }) => fences.push(fence));
  const earlierClaim = firstRev(Date.now() - 600_000);
  await publish('a').then(() => ptk.settled());
  expect(claimed.a).toEqual([false]);
  expect(fences[0]).toBeLessThan(earlierClaim);
});

test('the fence grows from a unit that fails to its retry', async () => {
  const fences: number[] = [];
  const { publish, claimed } = await busyWorker({ retry: { minMs: 10 } }, ({ fence = 0 }) => {
    if (fences.push(fence) === 1) throw new Error('planned');
  });
  await publish('a');
  await expect.poll(() => claimed.a).toEqual([false, true]);
  await expect.poll(() => fences[1]).toBeGreaterThan(fences[0] ?? 0);
});
