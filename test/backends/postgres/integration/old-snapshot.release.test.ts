/**
 * While a snapshot is open, vacuum keeps the index entries of finished work. These tests have their
 * own server, for `pg_stat_statements` and because their snapshots would slow other tests.
 */

import pg from 'pg';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { decidePostgres } from '../../../../src/cli/doctor/decide-postgres.ts';
import { openToolkit } from '../../../../src/connect/open.ts';
import { type Emulator, startEmulator } from '../../../../src/entry/emulator.ts';
import { retry } from '../../../../src/entry/index.ts';
import { postgres } from '../../../../src/entry/postgres.ts';
import { expiryBatch } from '../../../../src/shared/backends/postgres/expiry.ts';
import type { System } from '../../../../src/shared/core/ports.ts';
import { ownerIdOf } from '../../../../src/shared/failures/dead-letters/store.ts';
import type { RetryRecord } from '../../../../src/shared/failures/retries/store.ts';
import { type Entry, orderingStreamOf } from '../../../../src/shared/outbox/decide.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { newProjectId } from '../../../support/data/unique-names.ts';
import { begun } from '../../../support/databases/postgres-connections.ts';
import { unmigratedStore } from '../../../support/databases/postgres-stores.ts';
import {
  type PostgresServer,
  startPostgresServer,
} from '../../../support/servers/postgres-server.ts';
import {
  patient,
  patientSystem,
  stretchSystemTimeouts,
} from '../../../support/time/patient-system.ts';
import { hangMs } from '../../../support/time/until.ts';

let server: PostgresServer;
let pool: pg.Pool;
let emulator: Emulator;
beforeAll(async () => {
  const settings = {
    shared_preload_libraries: 'pg_stat_statements',
    autovacuum: false,
    max_prepared_transactions: 1,
  };
  [server, emulator] = await Promise.all([startPostgresServer({ settings }), startEmulator()]);
  pool = new pg.Pool({ connectionString: server.url });
  await pool.query('create extension pg_stat_statements');
});
afterAll(async () => {
  await Promise.all([pool.end(), emulator.close()]);
  await server.stop();
});

let schemas = 0;
const nextSchema = () => `test_${++schemas}`;
const pollMs = 3_600_000;
/**
 * A system whose monotonic clock stands still. The store therefore never scans a table because time
 * has passed, only because a timer has fired.
 */
const scansOnTimers: System = {
  ...patientSystem,
  clock: { ...patientSystem.clock, monotonicMs: () => 0 },
};
const neverScans = patient(scansOnTimers, 1_000);

async function openSnapshot(application_name = 'report') {
  const client = new pg.Client({ connectionString: server.url, application_name });
  await client.on('error', () => {}).connect();
  onTestFinished(() => client.end());
  await client.query('begin isolation level repeatable read');
  return (await client.query(`select pg_backend_pid() as pid, 'secret'`)).rows[0].pid as number;
}

async function emptyStore(schema = nextSchema()) {
  const store = unmigratedStore({ schema, pollMs }, pool, scansOnTimers);
  await store.migrate?.();
  return { store, schema };
}

/** @param listens whether the relay watches the outbox, as `pubsub-toolkit relay` always does */
async function shop(storeSystem: System, listens: boolean) {
  const schema = nextSchema();
  const database = postgres(pool, { schema, pollMs });
  const ptk = await openToolkit<pg.PoolClient>(
    {
      projectId: newProjectId(),
      ...(listens && { emulator }),
      log: silentLog,
      database: {
        ...database,
        openStore: (parts) => database.openStore({ ...parts, system: storeSystem }),
      },
    },
    emulator.env,
  );
  onTestFinished(() => ptk.close());
  const [handled, retried] = [new Set<string>(), new Set<string>()];
  await ptk.subscribe(
    'orders',
    ({ key, attributes }) => {
      if (attributes.retry && retried.size < retried.add(key).size) return retry({ delayMs: 20 });
      return void handled.add(key);
    },
    { retry: { minMs: 20 } },
  );
  return { ptk, schema, isHandled: (key: string) => expect.poll(() => handled).toContain(key) };
}

const insertRows = (table: string, count: number, columns: Readonly<Record<string, string>>) =>
  pool.query(`insert into ${table} (id, version, created_at, written_at, record, ${Object.keys(columns)})
    select 'filler' || gen_random_uuid(), gen_random_uuid(), now(), now(), repeat('x', 400), ${Object.values(columns)}
    from generate_series(1, ${count}) n`);

/**
 * Simulates a large amount of finished work in the queue tables. Half of the rows have a due time
 * two hours ago. The others have one two hours ahead, like rows that a worker had claimed. One hour
 * would not do: a flush of the outbox looks an hour ahead, and would reach those rows while the
 * test runs.
 */
async function finishWork(schema: string) {
  const dueAt = `now() + (n % 2 * 2 - 1) * interval '2 hours' + n * interval '1 ms'`;
  const entry = { state: `'pending'`, epoch: '0', seq: 'n' };
  const queues = [
    ['outbox', { ...entry, stream: `''` }],
    ['outbox', { ...entry, stream: `'same'` }],
    ['delays', { state: `'pending'` }],
    ['delays', { state: `'releasing'` }],
    ['retries', { owner: `'${ownerIdOf({ consumer: 'orders', subscription: 'orders' })}'` }],
  ] as const;
  for (const [table, columns] of queues) {
    await insertRows(`${schema}.${table}`, 10_000, { ...columns, due_at: dueAt });
    await pool.query(`delete from ${schema}.${table} where id like 'filler%'`);
  }
}

/**
 * Counts the Postgres buffers that statements on this schema touch, from the start of `work` until
 * the count stops changing.
 */
async function buffersOf(schema: string, work: () => Promise<unknown>): Promise<number> {
  await pool.query('select pg_stat_statements_reset()');
  await work();
  let buffers = -1;
  const isUnchanged = async () => {
    const { rows } = await pool.query(
      'select coalesce(sum(shared_blks_hit + shared_blks_read), 0)::int as sum from pg_stat_statements where strpos(query, $1) > 0',
      [`"${schema}".`],
    );
    const before = buffers;
    buffers = rows[0].sum;
    return buffers === before;
  };
  await vi.waitUntil(isUnchanged, { interval: 40, timeout: hangMs });
  return buffers;
}

test.each([
  {
    what: 'in a transaction',
    isInTransaction: true,
    messages: (key: string) => ({
      plain: {},
      newStream: { stream: key },
      sameStream: { stream: 'same' },
    }),
  },
  {
    what: 'that a transaction delays',
    isInTransaction: true,
    listens: false,
    messages: () => ({ delayed: { delayMs: 20 } }),
  },
  {
    what: 'outside a transaction',
    isInTransaction: false,
    messages: () => ({
      sameStream: { stream: 'same' },
      delayed: { delayMs: 20 },
      retried: { attributes: { retry: 'once' } },
    }),
  },
])(
  'finished work adds little to the cost of a message $what',
  async ({ isInTransaction, listens = isInTransaction, messages }) => {
    const { ptk, schema, isHandled } = await shop(neverScans, listens);
    let count = 0;
    const send = async (kind: string) => {
      const key = `k${++count}`;
      const message = { key, text: 'x', ...Object(messages(key))[kind] };
      await (isInTransaction
        ? ptk.transaction((transaction) => ptk.publish('orders', message, { transaction }))
        : ptk.publish('orders', message));
      await isHandled(key);
    };
    const cost = (kind: string) => buffersOf(schema, () => send(kind));
    // A timer, or a row that is read a second late, causes an occasional full scan by design. So
    // the test compares the cheapest messages: the bug under test would make every message cause a
    // scan.
    const before = new Map<string, number>();
    for (const kind of Object.keys(messages('')))
      before.set(kind, Math.min(await cost(kind), await cost(kind), await cost(kind)));
    await openSnapshot();
    await finishWork(schema);
    for (const [message, buffers] of before)
      await expect.poll(() => cost(message), { message }).toBeLessThan(buffers + 200);
  },
);

test('a batch of the expiry does not read the rows that earlier batches have deleted', async () => {
  const { store, schema } = await emptyStore();
  const expiresAt = `now() - interval '1 day' + n / 7 * interval '1 ms'`;
  await insertRows(`${schema}.dedup`, 20 * expiryBatch, { expires_at: expiresAt });
  await openSnapshot();
  const expire = async () => store.expire?.();
  const first = await buffersOf(schema, expire);
  for (let batch = 2; batch < 20; batch++) await expire();
  expect(await buffersOf(schema, expire)).toBeLessThan(first + 200);
  expect(await expire()).toBe(false);
  await insertRows(`${schema}.dedup`, 1, { expires_at: `now() - interval '2 days'` });
  await expire();
  expect((await pool.query(`select from ${schema}.dedup`)).rowCount).toBe(0);
});

describe('without waiting for a poll', () => {
  test.each([undefined, 's'])(
    'a relay publishes an entry that commits long after it was due, with stream %s',
    async (stream) => {
      // Stretches the timers, so that the outbox relay cannot find the entry by a later recheck.
      stretchSystemTimeouts(6_000);
      const { ptk, schema, isHandled } = await shop(scansOnTimers, true);
      // A relay's first search covers the whole outbox, so this message gets that search out of the
      // way.
      const first = { key: 'first', text: 'x' };
      await ptk.transaction((transaction) => ptk.publish('orders', first, { transaction }));
      await isHandled('first');
      const { client, commit } = await begun(pool);
      await ptk.publish('orders', { key: 'late', stream, text: 'x' }, { transaction: client });
      const aged = await client.query(
        `update ${schema}.outbox set due_at = now() - interval '1 hour' where created_at >= now()`,
      );
      await commit();
      expect(aged.rowCount).toBe(1);
      await isHandled('late');
    },
  );

  test("a watch reports another process's retries that are due far from now", async () => {
    const { store, schema } = await emptyStore();
    const other = (await emptyStore(schema)).store;
    const owner = { consumer: 'orders', subscription: 'orders' };
    const onNext = vi.fn();
    store.retries.watch(owner, onNext, expect.unreachable as never);
    await expect.poll(() => onNext.mock.lastCall).toEqual([undefined]);
    for (const dueAtMs of [Date.now() + pollMs, Date.now() - pollMs]) {
      const record = { ...owner, rev: 1, runId: '', dueAtMs } as RetryRecord;
      await other.retries.put(String(dueAtMs), record, 'absent', 'forever');
      await expect.poll(() => onNext.mock.lastCall?.[0]).toBeCloseTo(dueAtMs, -1);
    }
  });
});

describe("a stream's pending entries", () => {
  async function outbox(stream: string, message: object) {
    const { store } = await emptyStore();
    const entry = { v: 1, state: 'pending', topic: 'orders', epoch: 1, nextAttemptAtMs: 0 };
    const add = (seq: number) =>
      store.transaction(async (transaction) =>
        store.streams.setWithin(transaction, `id-${seq}`, {
          ...entry,
          key: 'k',
          stream,
          seq,
          message,
        } as Entry),
      );
    const pending = async () =>
      (await store.streams.pending(stream, 10)).map(({ entry }) => entry.seq);
    await add(2);
    expect(await pending()).toEqual([2]);
    await add(1);
    return { streams: store.streams, pending };
  }

  test('include an earlier entry of an ordering key that commits late', async () => {
    const message = { data: Buffer.from('x'), attributes: {}, orderingKey: 'a' };
    const { pending } = await outbox(orderingStreamOf({ topic: 'orders', message }) ?? '', message);
    expect(await pending()).toEqual([1, 2]);
  });

  test('include a restored entry once dueStreams has listed the stream', async () => {
    const { streams, pending } = await outbox('s', { data: Buffer.from('x'), attributes: {} });
    for await (const stream of streams.dueStreams(1)) expect(stream).toBe('s');
    expect(await pending()).toEqual([1, 2]);
  });
});

describe('doctor', () => {
  /**
   * @returns a function that gives the warnings of `doctor` about open transactions, as if
   * `minutesLater` minutes had passed
   */
  async function doctor() {
    const { store, schema } = await emptyStore();
    return async (minutesLater: number) => {
      const health = (await store.inspect.health?.()) ?? expect.unreachable();
      const oldest = health.oldestTransaction;
      const oldestTransaction = oldest && {
        ...oldest,
        ageMs: oldest.ageMs + minutesLater * 60_000,
      };
      const place = { schema, hint: '', target: 'URL' };
      const { findings = [] } = decidePostgres(
        { health: { ...health, oldestTransaction } },
        place,
        true,
      );
      return findings.filter(({ what }) => what === 'oldest transaction');
    };
  }

  test('names the oldest snapshot without its query, and its statement ends the session', async () => {
    const warningsAfter = await doctor();
    const pid = await openSnapshot();
    await openSnapshot('younger');
    expect(await warningsAfter(0)).toEqual([]);
    const warnings = await warningsAfter(60);
    const why = new RegExp(
      `process ${pid} \\(application "report"\\) has been open for 6\\d minutes`,
    );
    expect(warnings).toMatchObject([{ level: 'warning', why: expect.stringMatching(why) }]);
    expect(JSON.stringify(warnings)).not.toContain('secret');
    await pool.query(/-c '(.*)'$/.exec(warnings[0]?.command ?? '')?.[1] ?? '');
    await expect.poll(async () => (await warningsAfter(60))[0]?.why).toContain('younger');
  });

  test('names a prepared transaction', async () => {
    const warningsAfter = await doctor();
    await pool.query(`begin; select pg_current_xact_id(); prepare transaction 'transfer-7'`);
    onTestFinished(async () => void (await pool.query(`rollback prepared 'transfer-7'`)));
    expect(await warningsAfter(60)).toMatchObject([
      { command: expect.stringMatching(/ROLLBACK PREPARED .*transfer-7/) },
    ]);
  });
});
