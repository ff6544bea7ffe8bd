import type pg from 'pg';
import { describe, expect, test, vi } from 'vitest';
import { begun, postgresConnections } from '../../../support/databases/postgres-connections.ts';
import { newPool, testPool } from '../../../support/databases/postgres-schemas.ts';
import { unmigratedStore } from '../../../support/databases/postgres-stores.ts';
import { searchSize } from '../../../support/runner/seed.ts';
import { recorder } from '../../../support/setups/connected.ts';
import { reusedSchemas } from '../../support/postgres-reused-schemas.ts';

const { begin, backlog } = postgresConnections(reusedSchemas());

const serializable = { options: '-c default_transaction_isolation=serializable' };
const range = (length: number) => Array.from({ length }, (_, index) => index + 1);
const adding = (table: string) =>
  `insert into ${table} as e values ($1) on conflict (id) do update set n = e.n + 1`;
const twice = { attempts: 2, minMs: 1 };
const quiet = { debug() {}, info() {}, warn() {}, error() {} };

describe('the user’s own BEGIN … COMMIT', () => {
  test('publishes at the commit and not after a rollback, and the next transaction takes the same sequence numbers', async () => {
    const { ptk } = await begin();
    const { got, handle, until } = recorder();
    await ptk.subscribe('orders', handle);
    const sequences = [];
    for (const end of ['rollback', 'commit'] as const) {
      const { client: transaction, [end]: finish } = await begun();
      for (const key of ['a', 'b'])
        sequences.push(
          (
            await ptk.publish(
              'orders',
              { key, stream: 's', text: `${end} ${key}` },
              { transaction },
            )
          ).sequence,
        );
      await finish();
    }
    await until(2);
    await ptk.settled();
    expect([sequences, got]).toEqual([
      [1, 2, 1, 2],
      ['commit a', 'commit b'],
    ]);
  });

  test.each([
    ['NOTIFY', { listen: true, pollMs: 3_600_000 }],
    ['polling', { listen: false }],
  ])('a transaction that commits an hour after its publish is found by %s', async (_, options) => {
    const { ptk, schema, rows } = await begin({ options });
    const { got, handle, until } = recorder();
    await ptk.subscribe('orders', handle);
    const late = await begun();
    await ptk.publish('orders', { key: 'late', text: 'late' }, { transaction: late.client });
    await late.client.query(`update ${schema}.outbox set due_at = due_at - interval '1 hour'`);
    await ptk.transaction((transaction) =>
      ptk.publish('orders', { key: 'early', text: 'early' }, { transaction }),
    );
    await until(1);
    await ptk.settled();
    await late.commit();
    await until(2);
    expect(got).toEqual(['early', 'late']);
    await expect
      .poll(() => rows(`select id from ${schema}.outbox where state = 'pending'`))
      .toEqual([]);
  });

  test.each([1, 150])(
    'an open transaction that republished %i pending keys blocks no other message',
    async (count) => {
      const { ptk, another } = await begin({ connect: { relay: false } });
      const { got, handle } = recorder();
      await ptk.subscribe('orders', handle);
      const again = range(count).map((n) => ({ key: `k${n}`, text: 'again' }));
      for (const messages of [again, [{ key: 'other', text: 'other' }]]) {
        const { client: transaction, commit } = await begun();
        await ptk.publish('orders', messages, { transaction }).finally(commit);
      }
      const { client: transaction, rollback } = await begun();
      try {
        await ptk.publish('orders', again, { transaction });
        await another({});
        await expect.poll(() => got).toEqual(['other']);
      } finally {
        await rollback();
      }
      await expect.poll(() => got.length).toBe(count + 1);
    },
  );

  test('a transaction that replaces an entry does not block marking other entries as published', async () => {
    const { ptk, schema, rows } = await begin({ connect: { relay: false } });
    const { streams } = unmigratedStore({ schema });
    const messages = ['a', 'b'].map((key) => ({ key, text: '' }));
    const first = await begun();
    await ptk.publish('orders', messages, { transaction: first.client }).finally(first.commit);
    const marks = (await streams.dueUnordered(Number.POSITIVE_INFINITY, 10)).map((pending) => ({
      ...pending,
      messageId: 'm',
    }));
    const { client: transaction, rollback } = await begun();
    await ptk.publish('orders', messages.slice(0, 1), { transaction });
    await streams.markPublished(marks, 60_000).finally(rollback);
    expect(
      await rows(
        `select record::json ->> 'key' as key from ${schema}.outbox where state = 'pending'`,
      ),
    ).toEqual([{ key: 'a' }]);
  });

  test('locking streams in opposite order aborts one side with 40P01, and its retry leaves no gap', async () => {
    const { ptk } = await begin();
    const { got, handle, until } = recorder();
    await ptk.subscribe('orders', handle);
    const publish = (transaction: pg.PoolClient, name: string, stream: string) =>
      ptk.publish(
        'orders',
        { key: `${name}${stream}`, stream, text: `${name} ${stream}` },
        { transaction },
      );
    const sides = await Promise.all(
      [['one', 'a', 'b'] as const, ['two', 'b', 'a'] as const].map(
        async ([name, first, second]) => {
          const open = await begun();
          await open.client.query("set local deadlock_timeout = '10ms'");
          await publish(open.client, name, first);
          return { ...open, name, second };
        },
      ),
    );
    const ends = sides.map(({ client, name, second, commit, rollback }) =>
      publish(client, name, second).then(
        () => commit().then(() => ({ name, code: undefined })),
        ({ code }) => rollback().then(() => ({ name, code })),
      ),
    );
    const [loser, ...others] = (await Promise.all(ends)).filter(({ code }) => code !== undefined);
    expect([loser?.code, others]).toEqual(['40P01', []]);
    await ptk.transaction(async (transaction) => {
      for (const stream of ['a', 'b']) await publish(transaction, String(loser?.name), stream);
    });
    await until(4);
    expect(got.toSorted()).toEqual(['one a', 'one b', 'two a', 'two b']);
  });

  test('ptk.transaction runs the loser of such a deadlock again', async () => {
    const { ptk } = await begin({ pool: { options: '-c deadlock_timeout=10ms' } });
    const locked = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const sequences = await Promise.all(
      ['ab', 'ba'].map((order, side) =>
        ptk.transaction(async (transaction) => {
          const publish = (stream = '') =>
            ptk.publish('orders', { key: `${order}${stream}`, stream, text: '' }, { transaction });
          const first = await publish(order[0]);
          locked[side]?.resolve();
          await Promise.all(locked.map(({ promise }) => promise));
          return `${first.sequence} ${(await publish(order[1])).sequence}`;
        }),
      ),
    );
    expect(sequences.toSorted()).toEqual(['1 1', '2 2']);
  });

  test('one call locks its streams in one order, whatever the order of its messages', async () => {
    const { ptk } = await begin();
    const streams = range(20).map(String);
    const publishAll = async (round: number) => {
      const { client: transaction, commit } = await begun();
      const messages = (round % 2 ? streams : streams.toReversed()).map((stream) => ({
        key: `${round} ${stream}`,
        stream,
        text: '',
      }));
      const published = await ptk.publish('orders', messages, { transaction }).finally(commit);
      return [...new Set(published.map(({ sequence }) => sequence))];
    };
    expect((await Promise.all(range(8).map(publishAll))).flat().toSorted()).toEqual(range(8));
  });

  test('a pool, a client without BEGIN, and the object of an ORM are refused, and nothing is stored', async () => {
    const { ptk, pool, schema, rows } = await begin();
    const client = await pool.connect();
    for (const message of [{}, { stream: 's' }, { delayMs: 1 }])
      for (const transaction of [pool, client])
        await expect(
          ptk.publish('orders', { key: 'a', text: '', ...message }, { transaction }),
        ).rejects.toThrow('is not open');
    client.release();
    await expect(
      ptk.publish('orders', { key: 'a', text: '' }, { transaction: { execute() {} } as never }),
    ).rejects.toThrow('fromDrizzle');
    const stored = ['outbox', 'streams', 'delays'].map(
      (table) => `select id from ${schema}.${table} where record is not null`,
    );
    expect(await rows(stored.join(' union '))).toEqual([]);
  });

  test('a publish that was not awaited writes nothing after the rollback, nor into the next transaction', async () => {
    const { ptk, schema, rows } = await begin();
    const { client, commit } = await begun();
    let count = 0;
    const transaction = {
      async query(text: string, values: unknown[]) {
        if (++count === 2) await client.query('rollback; begin');
        return client.query(text, values);
      },
    };
    await expect(ptk.publish('orders', { key: 'a', text: '' }, { transaction })).rejects.toThrow(
      'await publish before COMMIT',
    );
    await commit();
    expect(await rows(`select id from ${schema}.outbox`)).toEqual([]);
  });

  test.each([
    ['rollback', 'begin'],
    ['rollback; begin'],
    ['commit and chain'],
    ['rollback to before_publish'],
  ])('a publish that is followed at once by %s writes nothing', async (...statements) => {
    const { ptk, schema, rows } = await begin();
    const { client: transaction, commit } = await begun();
    await ptk.publish('orders', { key: 'warm-up', text: '' });
    await transaction.query('savepoint before_publish');
    const publishing = ptk.publish('orders', { key: 'a', text: '' }, { transaction });
    const ending = statements.map((statement) => transaction.query(statement));
    const [outcome] = await Promise.allSettled([publishing, ...ending]).finally(commit);
    expect(Object(outcome).reason?.message).toContain('await publish before COMMIT');
    expect(await rows(`select from ${schema}.outbox where record like '%"key":"a"%'`)).toEqual([]);
  });

  test('a publish that is followed at once by a commit that fails writes nothing', async () => {
    const { ptk, schema, rows } = await begin();
    await rows(`create table ${schema}.ledger (n int unique deferrable initially deferred)`);
    const { client: transaction, commit } = await begun();
    await transaction.query(`insert into ${schema}.ledger values (1), (1)`);
    const outcomes = await Promise.allSettled([
      ptk.publish('orders', { key: 'a', text: '' }, { transaction }),
      transaction.query('commit'),
      transaction.query('begin'),
    ]).finally(commit);
    expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'rejected', 'fulfilled']);
    expect(await rows(`select from ${schema}.outbox`)).toEqual([]);
  });

  test('a publish that runs beside other statements of its transaction commits with them', async () => {
    const { ptk, schema, rows } = await begin();
    const { client: transaction, commit } = await begun();
    await Promise.all([
      ptk.publish('orders', { key: 'a', stream: 's', text: '' }, { transaction }),
      transaction.query('select 1'),
    ]).finally(commit);
    expect(await rows(`select from ${schema}.streams`)).toHaveLength(1);
  });

  test('calls that wait behind a failed one write nothing into the client’s next transaction', async () => {
    const { ptk, schema, rows } = await begin();
    const { client: transaction, commit } = await begun();
    const messages = [{ text: 'no key' }, ...range(5).map((n) => ({ key: `k${n}`, text: '' }))];
    const publishing = messages.map((message) => ptk.publish('orders', message, { transaction }));
    await expect(Promise.all(publishing)).rejects.toThrow('needs an explicit key');
    await transaction.query('rollback');
    await transaction.query('begin');
    const own = ptk.publish('orders', { key: 'next', text: '' }, { transaction });
    await Promise.allSettled(publishing);
    await own.finally(commit);
    expect(await rows(`select record::json ->> 'key' as key from ${schema}.outbox`)).toEqual([
      { key: 'next' },
    ]);
  });

  test('a publish that is queued behind another when the transaction ends writes nothing', async () => {
    const { ptk, schema, rows } = await begin();
    const { client: transaction, commit } = await begun();
    const calls = Promise.allSettled(
      ['a', 'b'].map((key) => ptk.publish('orders', { key, text: '' }, { transaction })),
    );
    await transaction.query('rollback; begin');
    const statuses = (await calls).map(({ status }) => status);
    await commit();
    expect([statuses, await rows(`select id from ${schema}.outbox`)]).toEqual([
      ['rejected', 'rejected'],
      [],
    ]);
  });

  test('a savepoint that is rolled back takes its messages and their numbers with it', async () => {
    const { ptk } = await begin();
    const { got, handle, until } = recorder();
    await ptk.subscribe('orders', handle);
    const { client: transaction, commit } = await begun();
    const publish = (key: string) =>
      ptk.publish('orders', { key, stream: 's', text: key }, { transaction });
    await publish('a');
    await transaction.query('savepoint mine');
    await publish('b');
    await transaction.query('rollback to mine');
    expect((await publish('c')).sequence).toBe(2);
    await commit();
    await until(2);
    expect(got).toEqual(['a', 'c']);
  });
});

const places = [
  ['without a stream', {}, {}],
  ['in a stream', { stream: 's' }, {}],
  ['in a group of a stream', { stream: 's' }, { commitEvery: 10 }],
] as const;

describe.each(places)('the transaction of a handler, %s', (name, place, fifo) => {
  /**
   * Spreads test cases over the entries of `places`, so that each case runs under only one entry.
   * `npm run test:search` runs every case under all of them.
   */
  const shareOf = <Row>(rows: Row[]) =>
    searchSize({
      usual: rows.filter((_, index) => places[index % places.length]?.[0] === name),
      search: rows,
    });
  const options = { transaction: true, fifo: { onPoison: 'deadLetter', ...fifo } } as const;

  test.each([
    ['READ COMMITTED with one connection', { max: 1 }],
    ['SERIALIZABLE', serializable],
  ])('has its effect once at %s, while other transactions change the same row', async (_, pool) => {
    const count = searchSize({ usual: 4, search: 12 });
    const { ptk, another, effects, rows } = await begin({ pool });
    for (const worker of [ptk, await another()])
      await worker.subscribe(
        'orders',
        async ({ key }, { transaction, send }) => {
          for (const id of ['total', key]) await transaction.query(adding(effects), [id]);
          // The next two calls need one of the toolkit's internal connections, while the handler
          // holds a connection of the application's pool.
          await send({ topic: 'mails', text: 'x', orderingKey: 'k' });
          await worker.delays.cancel('nothing', { transaction: false });
        },
        options,
      );
    for (const round of [1, 2]) {
      const copies = range(count).map((n) => ({ key: `k${n}`, text: '', ...place }));
      if (round === 1)
        await Promise.all([
          ptk.publish('orders', copies),
          testPool().query(adding(effects), ['total']),
        ]);
      else await ptk.publish('orders', copies);
    }
    await expect
      .poll(() => rows(`select n from ${effects} where id = 'total'`))
      .toEqual([{ n: count + 1 }]);
    await ptk.settled();
    expect(await rows(`select n, count(*)::int from ${effects} group by n order by n`)).toEqual([
      { n: 1, count },
      { n: count + 1, count: 1 },
    ]);
  });

  test.each(
    shareOf<[string, (client: pg.PoolClient) => Promise<unknown>]>([
      [
        'swallows the error of a statement',
        (client: pg.PoolClient) => client.query('select 1 / 0').catch(() => {}),
      ],
      [
        'passes too few parameters',
        (client: pg.PoolClient) => client.query('select $1::int, $2::int', [1]),
      ],
      [
        'gets an internal error, as of PostGIS',
        (client: pg.PoolClient) => client.query("do $$ begin raise sqlstate 'XX000'; end $$"),
      ],
      [
        'takes a role without privileges',
        (client: pg.PoolClient) => client.query('set local role pg_signal_backend'),
      ],
      ['leaves a nested transaction open', (client: pg.PoolClient) => client.query('begin')],
      [
        'begins two nested transactions at once',
        async (client: pg.PoolClient) => {
          await Promise.allSettled([client.query('begin'), client.query('begin')]);
          await client.query('commit');
        },
      ],
      [
        'asks for another isolation level in a nested transaction',
        (client: pg.PoolClient) =>
          client.query('begin isolation level serializable').then(() => client.query('commit')),
      ],
      [
        'gets the connection error of another server, as from dblink',
        (client: pg.PoolClient) => client.query("do $$ begin raise sqlstate '08001'; end $$"),
      ],
      ['commits by itself', (client: pg.PoolClient) => client.query(' Commit')],
      [
        'runs into its statement timeout',
        (client: pg.PoolClient) =>
          client.query('set local statement_timeout = 1; select pg_sleep(60)'),
      ],
      [
        'breaks a deferred constraint',
        (client: pg.PoolClient) =>
          client.query(
            'create temp table d (id int unique deferrable initially deferred); insert into d values (1), (1)',
          ),
      ],
    ]),
  )('fails, and has no effect, if the handler %s', async (_, fail) => {
    const { ptk, effects, rows } = await begin({ connect: { log: quiet } });
    await ptk.subscribe(
      'orders',
      async ({ key }, { transaction }) => {
        await transaction.query(adding(effects), [key]);
        if (key === 'bad') await fail(transaction);
      },
      { ...options, retry: twice },
    );
    await ptk.publish(
      'orders',
      ['before', 'bad', 'after'].map((key) => ({ key, text: '', ...place })),
    );
    await expect.poll(() => ptk.deadLetters.count({ key: 'bad' })).toBe(1);
    await expect
      .poll(() => rows(`select * from ${effects} order by id`))
      .toEqual([
        { id: 'after', n: 1 },
        { id: 'before', n: 1 },
      ]);
  });

  test('commits the nested transactions that commit, and no others', async () => {
    const { ptk, effects, rows } = await begin();
    const handle = async (_: unknown, { transaction }: { transaction: pg.PoolClient }) => {
      const run = (text: string) => transaction.query(text);
      const add = (id: string) => transaction.query(adding(effects), [id]);
      await Promise.all([run('BEGIN;'), add('committed'), transaction.query({ text: 'COMMIT;' })]);
      await Promise.all([run('start transaction'), add('rolled back'), run('rollback')]);
      await Promise.allSettled([run('begin'), add('aborted'), run('select 1 / 0')]);
      await run('commit').catch(() => run('rollback'));
      await add('outside');
    };
    await ptk.subscribe('orders', handle, { ...options, retry: { attempts: 1 } });
    await ptk.publish('orders', { key: 'a', text: '', ...place });
    await ptk.settled();
    expect(await rows(`select id from ${effects} order by id`)).toEqual([
      { id: 'committed' },
      { id: 'outside' },
    ]);
  });

  test('commits after it has rolled back to a savepoint from an error that looks like an outage', async () => {
    const { ptk, effects, rows } = await begin();
    const handle = async (_: unknown, { transaction }: { transaction: pg.PoolClient }) => {
      await transaction
        .query("savepoint optional; do $$ begin raise sqlstate '57P03'; end $$")
        .catch(() => transaction.query('rollback to optional'));
      await transaction.query(adding(effects), ['a']);
    };
    await ptk.subscribe('orders', handle, options);
    await ptk.publish('orders', { key: 'a', text: '', ...place });
    await expect.poll(() => rows(`select n from ${effects}`)).toEqual([{ n: 1 }]);
  });

  test('runs again in the same attempt after a conflict that is reported to a callback', async () => {
    const { ptk } = await begin();
    const attempts: number[] = [];
    const conflict = "do $$ begin raise sqlstate '40001'; end $$";
    const handle = (_: unknown, context: { transaction: pg.PoolClient; attempt: number }) =>
      new Promise<void>((resolve, reject) => {
        const text = attempts.push(context.attempt) === 1 ? conflict : 'select 1';
        void context.transaction.query({ text }, (error) =>
          error ? reject(new Error('wrapped by an ORM')) : resolve(),
        );
      });
    await ptk.subscribe('orders', handle, { ...options, retry: twice });
    await ptk.publish('orders', { key: 'a', text: '', ...place });
    await expect.poll(() => attempts.length).toBe(2);
    expect(attempts).toEqual([1, 1]);
  });

  test('counts no attempt when its connection is lost', async () => {
    const { ptk, effects, rows } = await begin();
    let runs = 0;
    await ptk.subscribe(
      'orders',
      async ({ key }, { transaction }) => {
        await transaction.query(adding(effects), [key]);
        if (++runs === 1) await transaction.query('select pg_terminate_backend(pg_backend_pid())');
      },
      { ...options, retry: { attempts: 1 }, fifo: { ...options.fifo, leaseMs: 1_000 } },
    );
    await ptk.publish('orders', { key: 'a', text: '', ...place });
    await expect.poll(() => rows(`select * from ${effects}`)).toEqual([{ id: 'a', n: 1 }]);
    expect(await ptk.deadLetters.count()).toBe(0);
  });

  test('gives up a connection whose server has become read-only', async () => {
    const { ptk, pool, effects, rows } = await begin({
      pool: { max: 1, idleTimeoutMillis: 0 },
      connect: { log: quiet },
    });
    await pool.query('set default_transaction_read_only = on');
    await ptk.subscribe(
      'orders',
      ({ key }, { transaction }) => transaction.query(adding(effects), [key]),
      {
        ...options,
        fifo: { ...options.fifo, leaseMs: 1_000 },
      },
    );
    await ptk.publish('orders', { key: 'a', text: '', ...place });
    await expect.poll(() => rows(`select * from ${effects}`)).toEqual([{ id: 'a', n: 1 }]);
  });

  test('refuses a statement once the handler has returned', async () => {
    const { ptk } = await begin();
    const kept = Promise.withResolvers<{ transaction: pg.PoolClient }>();
    await ptk.subscribe('orders', (_, { transaction }) => kept.resolve({ transaction }), options);
    await ptk.publish('orders', { key: 'a', text: '', ...place });
    const { transaction } = await kept.promise;
    await expect.poll(() => backlog('orders')).toBe(0);
    await expect(transaction.query('select 1')).rejects.toThrow('the transaction has ended');
  });

  test('refuses a statement of the turn in which the handler has returned', async () => {
    const { ptk } = await begin();
    const late = Promise.withResolvers<unknown>();
    await ptk.subscribe(
      'orders',
      async (_, { transaction }) => {
        await transaction.query('select 1');
        setImmediate(() => late.resolve(transaction.query('select 1').catch(String)));
      },
      options,
    );
    await ptk.publish('orders', { key: 'a', text: '', ...place });
    expect(await late.promise).toContain('the transaction has ended');
  });

  test('is ended by the server when the handler sends nothing for too long, which counts as a failure', async () => {
    const { ptk } = await begin({ connect: { log: quiet } });
    await ptk.subscribe(
      'orders',
      async (_, { transaction }) => {
        const ended = new Promise((resolve) => transaction.once('error', resolve));
        await transaction.query('set local idle_in_transaction_session_timeout = 10');
        await ended;
      },
      { ...options, retry: twice },
    );
    await ptk.publish('orders', { key: 'a', text: '', ...place });
    await expect.poll(() => ptk.deadLetters.count()).toBe(1);
  });
});

test('a group of a stream commits its earlier messages instead of waiting for a lock with theirs held', async () => {
  const { ptk, effects, rows } = await begin();
  const subscription = await ptk.subscribe(
    'orders',
    ({ key }, { transaction }) => transaction.query(adding(effects), [key]),
    {
      transaction: true,
      fifo: { commitEvery: 10 },
    },
  );
  subscription.pause();
  const holder = await begun();
  await holder.client.query(adding(effects), ['c']);
  await ptk.publish(
    'orders',
    ['a', 'b', 'c'].map((key) => ({ key, stream: 's', text: '' })),
  );
  subscription.resume();
  await expect
    .poll(() => rows(`select id from ${effects} order by id`))
    .toEqual([{ id: 'a' }, { id: 'b' }]);
  await holder.commit();
  await expect.poll(() => rows(`select n from ${effects} where id = 'c'`)).toEqual([{ n: 2 }]);
});

test('a handler that runs into the idle timeout costs the earlier messages of its group no attempt', async () => {
  const { ptk, effects, rows } = await begin({ connect: { log: quiet } });
  const subscription = await ptk.subscribe(
    'orders',
    async ({ key }, { transaction }) => {
      await transaction.query(adding(effects), [key]);
      if (key !== 'bad') return;
      const ended = new Promise((resolve) => transaction.once('error', resolve));
      await transaction.query('set local idle_in_transaction_session_timeout = 10');
      await ended;
    },
    {
      transaction: true,
      retry: { attempts: 1 },
      fifo: { onPoison: 'deadLetter', commitEvery: 10 },
    },
  );
  subscription.pause();
  await ptk.publish(
    'orders',
    ['before', 'bad', 'after'].map((key) => ({ key, stream: 's', text: '' })),
  );
  subscription.resume();
  await expect.poll(() => rows(`select from ${effects} where id = 'after'`)).toHaveLength(1);
  expect(await rows(`select id from ${effects} order by id`)).toEqual([
    { id: 'after' },
    { id: 'before' },
  ]);
});

describe('ptk.transaction', () => {
  test('rejects when its function has swallowed an error that aborted the transaction', async () => {
    const { ptk } = await begin();
    const swallowing = ptk.transaction((client) =>
      client.query('select 1 / 0').catch(() => 'fine'),
    );
    await expect(swallowing).rejects.toMatchObject({
      message: expect.stringContaining('aborted the transaction'),
      cause: { code: '22012' },
    });
  });

  test('refuses COMMIT behind a comment or another statement, and not inside a string, a name or a comment', async () => {
    const { ptk } = await begin();
    const running = (text: string) => ptk.transaction((client) => client.query(text));
    const hidden = [
      'select 1; commit',
      '/* tag */ COMMIT',
      "-- it's a tag\nrollback",
      "select '\\', $a$ $$ $a$ as a$b$;end; select $b$ $b$",
    ];
    for (const text of hidden)
      await expect(running(text)).rejects.toThrow('the toolkit begins and ends this transaction');
    await running(`select '; commit' as "; end", e'''\\'; commit' /* ; commit */ -- ; commit`);
    await running('do $$ begin perform 1; end $$; savepoint a; rollback /* only */ to a');
    await running(
      'create function pg_temp.one() returns int as $body$ begin return 1; end $body$ language plpgsql',
    );
  });

  test('has the isolation level and idle timeout of the options, and leaves neither on the connection', async () => {
    const { ptk, pool } = await begin({
      pool: { max: 1 },
      options: { isolation: 'serializable', idleTransactionTimeoutMs: 123_000 },
    });
    const show =
      "select current_setting('transaction_isolation') || ' ' || current_setting('idle_in_transaction_session_timeout') as s";
    const shown = [await ptk.transaction((client) => client.query(show)), await pool.query(show)];
    expect(shown.map(({ rows }) => rows[0].s)).toEqual(['serializable 123s', 'read committed 0']);
  });
});

test.each([
  { options: {}, limit: '305s' },
  { options: { idleTransactionTimeoutMs: 123_000 }, limit: '123s' },
])(
  'with $options, a timeoutMs of 300 s gives an idle limit of $limit',
  async ({ options, limit }) => {
    const { ptk } = await begin({ options });
    const limits: string[] = [];
    await ptk.subscribe(
      'orders',
      async (_, { transaction }) => {
        const { rows } = await transaction.query('show idle_in_transaction_session_timeout');
        limits.push(rows[0].idle_in_transaction_session_timeout);
      },
      { transaction: true, timeoutMs: 300_000 },
    );
    await ptk.publish('orders', [
      { key: 'a', text: '' },
      { key: 'b', stream: 's', text: '' },
    ]);
    await expect.poll(() => limits).toEqual([limit, limit]);
  },
);

test('publishing, streams and delays go on while the user holds the only connection of the pool', async () => {
  const { ptk, pool } = await begin({ pool: { max: 1 } });
  const { got, handle, until } = recorder();
  const { client: transaction, commit } = await begun(pool);
  await ptk.subscribe('orders', handle);
  await ptk.publish(
    'orders',
    { key: 'large', data: Buffer.alloc(2_000_000), delayMs: 3_600_000 },
    { transaction },
  );
  await ptk.publish('orders', [
    { key: 'a', stream: 's', text: 'a' },
    { key: 'b', text: 'b', delayMs: 1 },
  ]);
  await until(2).finally(commit);
  expect(got.toSorted()).toEqual(['a', 'b']);
});

test('handlers that also query the pool leave it a connection', async () => {
  const { ptk, pool, effects, rows } = await begin({
    pool: { max: 3 },
    options: { idleTransactionTimeoutMs: 0 },
  });
  await ptk.subscribe('orders', ({ key }) => pool.query(adding(effects), [key]), {
    transaction: true,
  });
  await ptk.publish(
    'orders',
    range(20).map((n) => ({ key: `k${n}`, text: '' })),
  );
  await expect.poll(() => rows(`select count(*)::int from ${effects}`)).toEqual([{ count: 20 }]);
});

test('a handler that waits for the pool whose only connection it holds fails at the idle timeout', async () => {
  const { ptk, pool } = await begin({ pool: { max: 1 }, connect: { log: quiet } });
  await ptk.subscribe(
    'orders',
    (_, { transaction }) =>
      transaction
        .query('set local idle_in_transaction_session_timeout = 10')
        .then(() => pool.query('select 1')),
    { transaction: true, retry: twice },
  );
  await ptk.publish('orders', { key: 'a', text: '' });
  await expect.poll(() => ptk.deadLetters.count()).toBe(1);
});

test('a message that gets no connection of the pool in time uses up no attempt', async () => {
  const warn = vi.fn();
  const { ptk, pool, schema, rows } = await begin({
    pool: { max: 1 },
    connect: { log: { ...quiet, warn } },
  });
  const handle = vi.fn();
  await ptk.subscribe('orders', handle, {
    transaction: true,
    retry: twice,
    dedup: { storeTimeoutMs: 3_000 },
  });
  const client = await pool.connect();
  await ptk.publish('orders', { key: 'a', text: '' });
  try {
    await expect
      .poll(() => warn.mock.calls.map(([, text]) => text))
      .toContain('delivery not handled');
    await expect
      .poll(() => rows(`select id from ${schema}.dedup where record::json ->> 'attempts' <> '0'`))
      .toEqual([]);
    expect(handle).not.toHaveBeenCalled();
  } finally {
    client.release();
  }
});

test('the loss of every idle connection ends no process, and the next message is handled', async () => {
  const name = `lost-${process.pid}`;
  const { ptk, effects, rows } = await begin({
    pool: { application_name: name, idleTimeoutMillis: 0 },
  });
  await ptk.subscribe(
    'orders',
    ({ key }, { transaction }) => transaction.query(adding(effects), [key]),
    { transaction: true },
  );
  for (const [index, key] of ['a', 'b'].entries()) {
    const ended = await rows(
      `select pid, pg_terminate_backend(pid) from pg_stat_activity where application_name = '${name}'`,
    );
    expect(ended).not.toEqual([]);
    // `pg_terminate_backend` only sends a signal. A backend reports the error to its client before
    // it exits.
    await expect
      .poll(() =>
        rows(`select pid from pg_stat_activity where pid in (${ended.map(({ pid }) => pid)})`),
      )
      .toEqual([]);
    // One more round trip gives the pools time to read the errors of the terminated connections.
    await rows('select 1');
    await ptk.publish('orders', { key, stream: 's', text: '' });
    await expect
      .poll(() => rows(`select n from ${effects}`))
      .toEqual(range(index + 1).map(() => ({ n: 1 })));
  }
});

test('keys, streams, consumers, attributes and bodies arrive unchanged, and are never part of SQL text', async () => {
  const pool = newPool();
  const texts: string[] = [];
  const odd = [
    'nul\0byte',
    "quote'); drop table x; --",
    'back\\slash "{a,b}" NULL $1',
    '\x01\x01\x02',
    'ünï😀\u2028',
    'NULL',
  ];
  const { ptk, another } = await begin({ connect: { log: quiet } });
  await another();
  const got: unknown[] = [];
  await ptk.subscribe(
    'orders',
    ({ key, stream, data, attributes }) => {
      if (key.startsWith('dead')) throw new Error('no');
      got.push([key, stream, Buffer.from(data).toString(), attributes.odd]);
    },
    { transaction: true, consumer: odd.join(), retry: { attempts: 1 } },
  );
  const { client, commit } = await begun(pool);
  const transaction = {
    query: (text: string, values: unknown[]) =>
      client.query(texts[texts.push(text) - 1] ?? '', values),
  };
  for (const one of odd) {
    const message = { text: one, attributes: { odd: one } };
    // The first message is delayed, so the second waits in the database until the first is
    // published.
    await ptk.publish(
      'orders',
      { ...message, key: `1${one}`, stream: one, delayMs: 200, id: `1${one}` },
      { transaction },
    );
    await ptk.publish('orders', { ...message, key: `2${one}`, stream: one }, { transaction });
    await ptk.publish('orders', { ...message, key: `dead${one}` }, { transaction });
  }
  await commit();
  await expect.poll(() => got.length).toBe(2 * odd.length);
  for (const one of odd) {
    expect(got.filter((seen) => Object(seen)[1] === one)).toEqual(
      [1, 2].map((n) => [`${n}${one}`, one, one, one]),
    );
    await expect.poll(() => ptk.deadLetters.count({ key: `dead${one}` })).toBe(1);
  }
  expect(texts.filter((text) => /byte'|drop table|slash|😀/.test(text))).toEqual([]);
});
