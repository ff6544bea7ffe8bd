import { once } from 'node:events';
import pg from 'pg';
import { describe, expect, test, vi } from 'vitest';
import type { Toolkit } from '../../../../src/connect/api.ts';
import type { Delivered } from '../../../../src/runtime/context/message.ts';
import { planLifetimeMs } from '../../../../src/shared/backends/postgres/connection/prepared.ts';
import { statementIn } from '../../../support/databases/pg-calls.ts';
import { begun, postgresConnections } from '../../../support/databases/postgres-connections.ts';
import { newPool, testPool } from '../../../support/databases/postgres-schemas.ts';
import { reusedSchemas } from '../../support/postgres-reused-schemas.ts';

const { begin } = postgresConnections(reusedSchemas());

type Context = { transaction: pg.PoolClient; attempt: number; signal: AbortSignal };
const range = (length: number) => Array.from({ length }, (_, index) => index + 1);
const adding = (table: string) =>
  `insert into ${table} as e values ($1) on conflict (id) do update set n = e.n + 1`;
const hour = 3_600_000;

/**
 * Records the statements that are sent on this pool's connections. The toolkit's internal pool,
 * which copies this pool's options, is not recorded.
 */
function roundTripsOf(pool: pg.Pool): string[] {
  const sent: string[] = [];
  const connect = pool.connect.bind(pool);
  const watch = (client: pg.PoolClient) => {
    if (Object.hasOwn(client, 'query')) return client;
    const query = client.query;
    client.query = ((...call: never[]) => {
      sent.push(statementIn(call).text);
      return Reflect.apply(query, client, call);
    }) as never;
    return client;
  };
  pool.connect = ((callback?: (error: unknown, client?: pg.PoolClient, done?: unknown) => void) =>
    callback
      ? connect((error, client, done) => callback(error, client && watch(client), done))
      : connect().then(watch)) as never;
  return sent;
}

/**
 * A `pg` client class that simulates the death of a process: after `kill`, the sockets of all its
 * instances are closed, and no further statement reaches the server.
 */
function mortalClients() {
  let isKilled = false;
  const sockets = new Set<{ destroy(): void }>();
  class Mortal extends pg.Client {
    override query(...call: never[]): never {
      sockets.add(this.connection.stream);
      if (isKilled) this.connection.stream.destroy();
      return Reflect.apply(super.query, this, call) as never;
    }
  }
  return {
    Mortal,
    kill() {
      isKilled = true;
      for (const socket of sockets) socket.destroy();
    },
    revive() {
      isKilled = false;
    },
  };
}

const deliverAgain = (ptk: Toolkit<pg.PoolClient>, { data, attributes }: Delivered) =>
  ptk.pubsub.topic('orders').publishMessage({ data: Buffer.from(data), attributes });

describe('round trips', () => {
  test.each([
    ['plain', {}, undefined],
    ['with retry', { retry: {} }, undefined],
    ['ordered', {}, 's'],
  ])('a message takes two round trips: %s', async (_, options, stream) => {
    const { ptk, pool } = await begin();
    const sent = roundTripsOf(pool);
    let handled = 0;
    await ptk.subscribe('orders', () => void handled++, { transaction: true, ...options });
    for (const n of range(5)) {
      await ptk.publish('orders', { key: `k${n}`, stream, text: '' });
      await ptk.settled();
    }
    expect([handled, sent.length]).toEqual([5, 10]);
  });

  test('a waiting handler begins in the round trip of a commit, even of one that fails', async () => {
    const { ptk, pool, schema, rows } = await begin({ pool: { max: 2 } });
    await rows(`create table ${schema}.ledger (key text unique deferrable initially deferred)`);
    const sent = roundTripsOf(pool);
    const attempts: string[] = [];
    const { promise: isQueued, resolve } = Promise.withResolvers<void>();
    await ptk.subscribe(
      'orders',
      async ({ key }, { transaction, attempt }) => {
        attempts.push(`${key} ${attempt}`);
        await isQueued;
        const copies = key?.endsWith('5') && attempt === 1 ? 2 : 1;
        await transaction.query(
          `insert into ${schema}.ledger select $1 from generate_series(1, $2)`,
          [key, copies],
        );
      },
      { transaction: true },
    );
    const keys = range(20).map((n) => `k${n}`);
    await ptk.publish(
      'orders',
      keys.map((key) => ({ key, text: '' })),
    );
    await expect.poll(() => attempts.length).toBeGreaterThan(0);
    resolve();
    await expect.poll(async () => (await rows(`select from ${schema}.ledger`)).length).toBe(20);
    expect(attempts.sort()).toEqual([...keys.map((key) => `${key} 1`), 'k5 2', 'k15 2'].sort());
    expect(sent.filter((text) => /COMMIT; BEGIN/.test(text)).length).toBeGreaterThan(15);
  });

  /** @returns how many round trips `publish` has added to a transaction, and the sequence numbers */
  async function cost(ptk: Toolkit<pg.PoolClient>, drafts: object[]) {
    const pool = newPool({ max: 1 });
    const sent = roundTripsOf(pool);
    const { client: transaction, commit } = await begun(pool);
    const published = await ptk
      .publish('orders', drafts as never[], { transaction })
      .finally(commit);
    return [sent.length - 2, published.at(-1)?.sequence];
  }
  const draft = (key: string, stream?: string) => ({ key, stream, text: '' });

  test('publish adds one round trip, or two if its assumed counter or key state is wrong', async () => {
    const { ptk, another } = await begin();
    const other = await another();
    for (const one of [ptk, other]) await cost(one, [draft('first', 'warm-up'), draft('plain')]);
    expect([
      await cost(ptk, [draft('a')]),
      await cost(ptk, [draft('b', 's')]),
      await cost(ptk, [draft('c', 's'), draft('d', 's')]),
      await cost(other, [draft('e', 's')]),
      await cost(ptk, [draft('f', 's')]),
      await cost(ptk, [draft('c', 's')]),
      await cost(ptk, [draft('c', 's'), draft('g', 's')]),
    ]).toEqual([
      [1, undefined],
      [1, 1],
      [1, 3],
      [2, 4],
      [2, 5],
      [1, 2],
      [2, 6],
    ]);
  });

  test('an array of delayed messages takes as many as one delayed message', async () => {
    const { ptk } = await begin();
    const delayed = (prefix: string, count: number) =>
      cost(
        ptk,
        range(count).map((n) => ({ ...draft(`${prefix}${n}`, prefix), delayMs: hour })),
      );
    await delayed('warm-up', 1);
    const [trips] = await delayed('one', 1);
    expect(await delayed('many', 200)).toEqual([trips, 200]);
  });
});

describe.each([
  ['a message', {}, undefined],
  ['a message of a stream', {}, 's'],
  ['a batch of a stream', { batch: { size: 2, waitMs: 0 } }, 's'],
])('the row lock of %s', (_, mode, stream) => {
  const subscribe = (
    ptk: Toolkit<pg.PoolClient>,
    handle: (message: Delivered, context: Context) => unknown,
  ) =>
    ptk.subscribe(
      'orders',
      async (given: unknown, context: Context) =>
        void (await handle([given].flat()[0] as Delivered, context)),
      { transaction: true, dedup: { leaseMs: hour }, fifo: { leaseMs: hour }, ...mode } as never,
    );

  test('ends with its connection, so no lease is waited for', async () => {
    const { Mortal, kill, revive } = mortalClients();
    const { ptk, another, effects, rows } = await begin({ pool: { Client: Mortal } });
    const running = Promise.withResolvers<Delivered>();
    const doomed = await subscribe(ptk, (message) => {
      running.resolve(message);
      return new Promise(() => {});
    });
    const other = await another({});
    await other.publish('orders', { key: 'a', stream, text: '' });
    const message = await running.promise;
    doomed.pause();
    kill();

    await subscribe(other, ({ key }, { transaction }) => transaction.query(adding(effects), [key]));
    await vi.waitUntil(
      async () =>
        (await deliverAgain(other, message)) && (await rows(`select from ${effects}`)).length > 0,
      { timeout: 60_000, interval: 500 },
    );
    expect(await rows(`select n from ${effects}`)).toEqual([{ n: 1 }]);
    revive();
  });

  test('is lost by a stalled handler, whose signal then aborts', async () => {
    const { ptk, effects, rows } = await begin();
    const signals: AbortSignal[] = [];
    const stall = Promise.withResolvers<void>();
    await subscribe(ptk, async ({ key }, { transaction, signal }) => {
      await transaction.query(adding(effects), [key]);
      if (signals.push(signal) > 1) return;
      await transaction.query('set local idle_in_transaction_session_timeout = 1');
      await stall.promise;
    });
    await ptk.publish('orders', { key: 'a', stream, text: '' });
    await expect
      .poll(() => signals[0]?.aborted)
      .toBe(true)
      .finally(stall.resolve);
    await expect.poll(() => rows(`select n from ${effects}`)).toEqual([{ n: 1 }]);
  });

  test('keeps other workers out without renewals, after a failed statement, and at SERIALIZABLE', async () => {
    const options = { isolation: 'serializable' } as const;
    const { ptk, another, effects, schema, rows } = await begin({ options });
    const table = stream ? 'cursors' : 'dedup';
    const ofOther: string[] = [];
    class Recording extends pg.Client {
      override query(...call: never[]): never {
        const { text } = statementIn(call);
        if (text.includes(`".${table} t`)) ofOther.push(text);
        return Reflect.apply(super.query, this, call) as never;
      }
    }
    const other = await another({ options, pool: { Client: Recording } });
    const [running, ending] = [Promise.withResolvers<Delivered>(), Promise.withResolvers<void>()];
    const attempts: number[] = [];
    const handle = async (message: Delivered, { transaction, attempt }: Context) => {
      attempts.push(attempt);
      await transaction.query(adding(effects), [message.key]);
      if (attempt > 1) return;
      const failing = transaction.query('select 1 / 0');
      await failing.catch(() => running.resolve(message));
      await ending.promise;
      await failing;
    };
    const first = await subscribe(ptk, handle);
    await ptk.publish('orders', { key: 'a', stream, text: '' });
    const message = await running.promise;
    first.pause();
    const second = await subscribe(other, handle);
    const expired = `select from ${schema}.${table} where written_at + (record::json ->> 'leaseMs')::int * interval '1 ms' < now()`;
    await expect.poll(async () => (await rows(expired)).length).toBe(1);

    const reads = () => ofOther.filter((text) => text.includes('AS kind')).length;
    const before = reads();
    await vi.waitUntil(async () => (await deliverAgain(other, message)) && reads() >= before + 3, {
      timeout: 60_000,
      interval: 200,
    });
    const takeovers = ofOther.filter((text) => text.includes(`UPDATE "${schema}".${table}`));
    expect([attempts, takeovers]).toEqual([[1], []]);

    // Between the rollback and the write that records the failure, a duplicate may take over the
    // key. A batch then repeats its first attempt, so the test does not compare `attempts` again.
    await second.close();
    first.resume();
    ending.resolve();
    await expect.poll(() => rows(`select n from ${effects}`)).toEqual([{ n: 1 }]);
  });

  test('is taken only once there is a connection, and the claim is renewed until then', async () => {
    const { ptk, pool, schema, rows } = await begin({ pool: { max: 1 } });
    const seen: unknown[] = [];
    await subscribe(ptk, (_, { attempt, signal }) => seen.push([attempt, signal.aborted]));
    const application = await pool.connect();
    await ptk.publish('orders', { key: 'a', stream, text: '' });
    const versions = new Set<string>();
    const read = async () => {
      const found = await rows(`select version from ${schema}.${stream ? 'cursors' : 'dedup'}`);
      for (const { version } of found) versions.add(version);
      return versions.size;
    };
    await expect
      .poll(read)
      .toBeGreaterThan(1)
      .finally(() => application.release());
    await expect.poll(() => seen).toEqual([[1, false]]);
  });
});

test.each([
  ['the last attempt of a key', undefined, 2, [false, true]],
  ['the only attempt in a stream', 's', 1, [true]],
  ['no attempt in a stream that allows two', 's', 2, [false, false]],
])('the full lease is taken by %s', async (_, stream, attempts, expected) => {
  const { ptk, schema } = await begin();
  const isFull: boolean[] = [];
  await ptk.subscribe(
    'orders',
    async (_, { transaction, attempt }) => {
      const { rows } = await transaction.query(
        `select (record::json ->> 'leaseMs')::int as ms from ${schema}.${stream ? 'cursors' : 'dedup'}`,
      );
      isFull.push(rows[0].ms === hour);
      if (attempt < attempts) throw new Error('not yet');
    },
    {
      transaction: true,
      retry: { attempts, minMs: 1 },
      dedup: { leaseMs: hour },
      fifo: { leaseMs: hour },
    },
  );
  await ptk.publish('orders', { key: 'a', stream, text: '' });
  await expect.poll(() => isFull.length).toBe(attempts);
  expect(isFull).toEqual(expected);
});

// The toolkit turns on `client_connection_check_interval` in one way for a connection's first
// transaction and in another way for later ones, so both are tested.
test.for([
  ['first', []],
  ['second', ['before']],
] as const)(
  'a worker that dies during a statement of its %s transaction frees the stream before that statement ends',
  async ([, earlier], { skip }) => {
    const { Mortal, kill, revive } = mortalClients();
    const { ptk, another, effects, schema, rows } = await begin({
      pool: { Client: Mortal, max: 1 },
    });
    const [{ checks }] = await rows(
      "select version() like '%linux%' and current_setting('server_version_num')::int >= 140000 as checks",
    );
    skip(!checks, 'only Postgres 14 or later on Linux checks the connection');
    const other = await another({});
    const running = Promise.withResolvers<number>();
    await ptk.subscribe(
      'orders',
      async ({ key }, { transaction }) => {
        if (key !== 'blocked') return;
        running.resolve((await transaction.query('select pg_backend_pid() as pid')).rows[0].pid);
        await transaction.query(adding(effects), [key]);
      },
      { transaction: true },
    );
    for (const key of earlier) {
      await other.publish('orders', { key, stream: 's', text: '' });
      await expect
        .poll(() => rows(`select from ${schema}.dedup where record like '%"done"%'`))
        .toHaveLength(1);
    }
    const blocker = await begun();
    try {
      await blocker.client.query(`lock table ${effects}`);
      await other.publish('orders', { key: 'blocked', stream: 's', text: '' });
      const waiting = `select from pg_locks where pid = ${await running.promise} and not granted`;
      await expect.poll(() => rows(waiting)).toHaveLength(1);
      const unlocked = () => rows(`select from ${schema}.cursors for update skip locked`);
      expect(await unlocked()).toHaveLength(0);
      kill();
      await expect.poll(unlocked).toHaveLength(1);
    } finally {
      revive();
      await blocker.rollback();
    }
  },
);

test('a handler whose connection has gone silent is aborted once the server has freed its lock', async () => {
  const { ptk, effects, rows } = await begin({ options: { idleTransactionTimeoutMs: 1_000 } });
  const signals: AbortSignal[] = [];
  await ptk.subscribe(
    'orders',
    async ({ key }, { transaction, signal }) => {
      await transaction.query(adding(effects), [key]);
      if (signals.push(signal) > 1) return;
      // Neither the server's report nor the end of the connection reaches the client.
      const socket = Object(transaction).connection.stream;
      socket.removeAllListeners('data').removeAllListeners('end').pause();
      await once(signal, 'abort');
    },
    { transaction: true },
  );
  await ptk.publish('orders', { key: 'a', text: '' });
  await expect.poll(() => rows(`select n from ${effects}`)).toEqual([{ n: 1 }]);
  expect(signals[0]?.aborted).toBe(true);
});

test('a handler that has raised the idle timeout may stay silent for longer', async () => {
  const { ptk, effects, rows } = await begin({ options: { idleTransactionTimeoutMs: 1_000 } });
  let runs = 0;
  await ptk.subscribe(
    'orders',
    async ({ key }, { transaction }) => {
      await transaction.query(`set local idle_in_transaction_session_timeout = ${hour}`);
      runs += 1;
      const socket = Object(transaction).connection.stream;
      // Stays idle for two socket timeouts. The second comes only after the server has responded to
      // the toolkit's check of the connection.
      for (const _ of [1, 2]) await once(socket, 'timeout');
      await transaction.query(adding(effects), [key]);
    },
    { transaction: true },
  );
  await ptk.publish('orders', { key: 'a', text: '' });
  await expect.poll(() => rows(`select n from ${effects}`)).toEqual([{ n: 1 }]);
  expect(runs).toBe(1);
});

test('a command with force ends the transaction that holds its stream', async () => {
  const { ptk, effects, rows } = await begin();
  const running = Promise.withResolvers<void>();
  await ptk.subscribe(
    'orders',
    async ({ key }, { transaction }) => {
      await transaction.query(adding(effects), [key]);
      if (key !== 'hangs') return;
      running.resolve();
      await new Promise(() => {});
    },
    { transaction: true },
  );
  await ptk.publish(
    'orders',
    ['hangs', 'next'].map((key) => ({ key, stream: 's', text: '' })),
  );
  await running.promise;
  expect(await ptk.streams.skip('orders', 's', 1)).toMatchObject({ kind: 'refused' });
  expect(await ptk.streams.skip('orders', 's', 1, { force: true })).toMatchObject({ kind: 'done' });
  await expect.poll(() => rows(`select id from ${effects}`)).toEqual([{ id: 'next' }]);
});

test('a key is only data in the script of a commit', async () => {
  const { ptk, effects, schema, rows } = await begin({
    pool: { max: 1, options: '-c standard_conforming_strings=off' },
  });
  await ptk.subscribe(
    'orders',
    ({ key }, { transaction }) => transaction.query(adding(effects), [key]),
    { transaction: true },
  );
  const keys = ["o'clock", 'back\\', "\\'; select 1 / 0; --", '$1 $& $$', 'größe 😀'];
  for (const key of keys)
    await ptk.publish('orders', [
      { key, text: '' },
      { key: `${key} `, stream: key, text: '' },
    ]);
  await ptk.settled();
  const stored = await rows(
    `select record::json ->> 'key' as key from ${schema}.dedup where record like '%"done"%'`,
  );
  expect(stored.map(({ key }) => key).sort()).toEqual(
    keys.flatMap((key) => [key, `${key} `]).sort(),
  );
});

describe('isolation', () => {
  test('is set for each subscription, with and without a stream', async () => {
    const { ptk } = await begin({ options: { isolation: 'repeatable read' } });
    const seen: string[] = [];
    for (const isolation of [undefined, 'read committed', 'serializable'] as const)
      await ptk.subscribe(
        `at-${isolation?.replace(' ', '-')}`,
        async (_, { transaction }) => {
          const { rows } = await transaction.query('show transaction_isolation');
          seen.push(`${isolation}: ${rows[0].transaction_isolation}`);
        },
        { topic: 'orders', transaction: true, isolation },
      );
    await ptk.publish('orders', [
      { key: 'a', text: '' },
      { key: 'b', stream: 's', text: '' },
    ]);
    await expect.poll(() => seen.length).toBeGreaterThanOrEqual(6);
    expect([...new Set(seen)].sort()).toEqual([
      'read committed: read committed',
      'serializable: serializable',
      'undefined: repeatable read',
    ]);
  });

  test.each([
    ['repeatable read', {}],
    ['serializable', { batch: { size: 2, waitMs: 1 } }],
  ] as const)(
    'at %s, a parked message commits although a sweep postpones it during each run',
    async (isolation, more) => {
      const { ptk, effects, schema, rows } = await begin({ options: { isolation } });
      const attempts: number[] = [];
      const handle = async (_: unknown, { transaction, attempt }: Context) => {
        if (attempts.push(attempt) === 1) throw new Error('planned');
        await transaction.query(adding(effects), ['a']);
        await rows(`update ${schema}.parked set due_at = now(), version = gen_random_uuid()`);
      };
      const options = { transaction: true, retry: { minMs: 1 }, ...more } as const;
      await ptk.subscribe('orders', handle as never, options as never);
      await ptk.publish('orders', { key: 'a', stream: 's', text: '' });
      await expect
        .poll(() => attempts.length > 2 || rows(`select n from ${effects}`))
        .not.toEqual([]);
      expect(attempts).toEqual([1, 2]);
      const parkedAfterTick = () => ptk.tick().then(() => rows(`select from ${schema}.parked`));
      await expect.poll(parkedAfterTick).toEqual([]);
    },
  );

  test('still works when a connection discards its plans', async () => {
    const options = { isolation: 'repeatable read' } as const;
    const { ptk, pool } = await begin({ options, pool: { max: 1, idleTimeoutMillis: 0 } });
    const sent = roundTripsOf(pool);
    await ptk.subscribe('orders', () => {}, { transaction: true });
    for (const key of ['a', 'b']) {
      await ptk.publish('orders', { key, text: '' });
      await ptk.settled();
    }
    await testPool().query('select pg_sleep($1)', [planLifetimeMs / 1_000]);
    await ptk.transaction(() => {});
    expect(sent.filter((text) => /BEGIN/.test(text) && /DISCARD PLANS/.test(text))).not.toEqual([]);
  });

  test('is rejected without a transaction, and on Firestore', async () => {
    const { ptk, onFirestore } = await begin();
    const isolation = 'serializable';
    await expect(ptk.subscribe('orders', () => {}, { isolation })).rejects.toThrow(
      'set transaction: true',
    );
    await expect(
      (await onFirestore()).subscribe('orders', () => {}, { isolation, transaction: true }),
    ).rejects.toThrow('only Postgres has isolation levels');
  });
});
