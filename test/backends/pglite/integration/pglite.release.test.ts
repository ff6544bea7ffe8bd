import { PGlite, type Transaction, types } from '@electric-sql/pglite';
import {
  afterAll,
  afterEach,
  beforeAll,
  describe,
  expect,
  expectTypeOf,
  onTestFinished,
  test,
  vi,
} from 'vitest';
import type { Toolkit } from '../../../../src/connect/api.ts';
import { manualTime } from '../../../../src/entry/emulator.ts';
import { type Database, postgres } from '../../../../src/entry/postgres.ts';
import type { ContractHooks } from '../../../../src/testing/contracts/contract.ts';
import { silentLog, underFaults, useEmulator } from '../../../../src/testing/index.ts';
import { marksInPostgres } from '../../../support/databases/old-marks.ts';
import { searchSize } from '../../../support/runner/seed.ts';
import { patientSystem, stretchSystemTimeouts } from '../../../support/time/patient-system.ts';
import { clientConnections, handledOrders } from '../../support/postgres-clients.ts';
import { reusedSchemas } from '../../support/postgres-reused-schemas.ts';
import {
  expectOnlyKept,
  kinds,
  reserveAll,
  withSavepoints,
} from '../../support/postgres-savepoints.ts';
import { expectDelivery, parse } from '../../support/postgres-transforms.ts';
import { versionOneScript } from '../../support/postgres-version-one.ts';
import { storeContract } from '../../support/store-suite.ts';

/** Starting PGlite costs more than most tests, so all tests share this instance. */
const db = await PGlite.create();
afterAll(() => db.close());
const connected = clientConnections();
let schemas = 0;
const nextSchema = reusedSchemas({
  run: (script) => db.exec(script),
  newName: () => `shop_${++schemas}`,
});
const newDatabase = async () => postgres(db, { schema: await nextSchema() });
const column = async (text: string) =>
  (await db.query<unknown[]>(text, [], { rowMode: 'array' })).rows.flat();

const hourMs = 3_600_000;
const declined = new Error('declined');
const rolledBack = (transaction: Promise<unknown>) => expect(transaction).rejects.toBe(declined);

type Begin = (
  ptk: Toolkit<Transaction>,
  work: (transaction: Transaction) => Promise<void>,
) => Promise<unknown>;

const ends = ['commits', 'rolls back', 'rolls back to a savepoint', 'is aborted'];

describe.each<[string, Begin, string[]]>([
  ['db.transaction', (_, work) => db.transaction(work), ends.slice(0, -1)],
  ['ptk.transaction', (ptk, work) => ptk.transaction(work), ends.slice(-1)],
])('while %s is open', (_, begin, usualEnds) => {
  test('publish reads the clock for an ordering key, and stores a large delayed body', async () => {
    const ptk = await connected(await newDatabase());
    const handled = await handledOrders(ptk);
    const data = Buffer.alloc(2_000_000, 7);
    await begin(ptk, async (transaction) => {
      await ptk.publish('orders', { key: 'ordered', orderingKey: 'k', text: 'x' }, { transaction });
      await ptk.publish('orders', { key: 'large', data, delayMs: 1 }, { transaction });
    });
    await expect.poll(async () => (await handled.keys()).sort()).toEqual(['large', 'ordered']);
    expect((await handled.messages()).find(({ key }) => key === 'large')?.data.equals(data)).toBe(
      true,
    );
  });

  test('the relay and other readers see no uncommitted writes', async () => {
    const ptk = await connected(await newDatabase());
    const handled = await handledOrders(ptk);
    await ptk.publish('orders', { key: 'old', id: 'replaced', delayMs: hourMs, text: 'x' });
    const before = await ptk.delays.get('replaced');
    await rolledBack(
      begin(ptk, async (transaction) => {
        const messages = [
          { key: 'a', text: 'x' },
          { key: 'b', stream: 's', text: 'x' },
          { key: 'new', id: 'replaced', delayMs: 0, text: 'x' },
        ];
        await ptk.publish('orders', messages, { transaction });
        expect(await ptk.tick()).toMatchObject({ published: 0 });
        expect(await ptk.delays.get('replaced')).toEqual(before);
        throw declined;
      }),
    );
    expect(await handled.keys()).toEqual([]);
  });

  test.each(searchSize({ usual: usualEnds, search: ends }))(
    'calls made outside the transaction persist when the transaction %s',
    async (end) => {
      const ptk = await connected(await newDatabase());
      const handled = await handledOrders(ptk);
      await ptk.publish('orders', { key: 'call', id: 'call', delayMs: hourMs, text: 'x' });
      const first = begin(ptk, async (transaction) => {
        await ptk.publish('orders', { key: 'inside', stream: 'other', text: 'x' }, { transaction });
        await transaction.exec('savepoint mine');
        if (end === 'is aborted') await transaction.exec('select 1 / 0').catch(() => {});
        expect(await ptk.delays.cancel('call', { transaction: false })).toBe('cancelled');
        if (end !== 'is aborted')
          await ptk.publish(
            'orders',
            { key: 'later', id: 'later', delayMs: hourMs, text: 'x' },
            { transaction: false },
          );
        await ptk.publish(
          'orders',
          { key: 'outside', stream: 's', text: 'x' },
          { transaction: false },
        );
        if (end === 'rolls back to a savepoint') await transaction.exec('rollback to mine');
        if (end === 'rolls back') throw declined;
      }).then(
        () => 'committed',
        (error) =>
          error === declined || error.code === '25P02' || /aborted/.test(error.message)
            ? 'failed'
            : error,
      );
      // This transaction is queued directly behind the first, so nothing else can clean up after
      // the first transaction's rollback before it begins.
      const second = begin(ptk, async (transaction) => {
        expect(
          await ptk.publish('orders', { key: 'next', stream: 's', text: 'x' }, { transaction }),
        ).toMatchObject({ sequence: 2 });
      });
      const isCommitted = end === 'commits' || end === 'rolls back to a savepoint';
      expect(await Promise.all([first, second])).toEqual([
        isCommitted ? 'committed' : 'failed',
        undefined,
      ]);
      expect((await handled.keys()).sort()).toEqual([
        ...(isCommitted ? ['inside'] : []),
        'next',
        'outside',
      ]);
      expect((await ptk.delays.get('call'))?.state).toBe('cancelled');
      if (end !== 'is aborted') expect((await ptk.delays.get('later'))?.state).toBe('pending');
    },
  );

  test('a publish to a stream that it holds waits for its commit', async () => {
    const ptk = await connected(await newDatabase());
    let waiting: Promise<unknown> | undefined;
    await begin(ptk, async (transaction) => {
      await ptk.publish('orders', { key: 'a', stream: 's', text: 'x' }, { transaction });
      waiting = ptk.publish('orders', { key: 'b', stream: 's', text: 'x' }, { transaction: false });
      await ptk.publish('orders', { key: 'other', stream: 't', text: 'x' }, { transaction: false });
      await ptk.publish('orders', { key: 'c', stream: 's', text: 'x' }, { transaction });
    });
    expect(await waiting).toMatchObject({ sequence: 3 });
  });
});

test('the lease of one handler is renewed while the transaction of another is open, and stays so after its rollback', async () => {
  const ptk = await connected(await newDatabase());
  const [running, done] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const handle = () => {
    running.resolve();
    return done.promise;
  };
  await ptk.subscribe('mail', handle, { topic: 'orders', dedup: { leaseMs: 10_000 } });
  await ptk.publish('orders', { key: 'a', text: 'x' });
  onTestFinished(() => done.resolve());
  await running.promise;
  const revision = `select (record::json ->> 'rev')::float8 as rev from shop_${schemas}.dedup`;
  let seen = 0;
  await rolledBack(
    db.transaction(async (transaction) => {
      const read = async () =>
        (seen = Number((await transaction.query<{ rev: number }>(revision)).rows[0]?.rev));
      const first = await read();
      await expect.poll(read).toBeGreaterThan(first);
      throw declined;
    }),
  );
  await ptk.tick();
  expect((await column(revision))[0]).toBeGreaterThanOrEqual(seen);
});

test('a message whose statement fails becomes a dead letter, and its stream goes on', async () => {
  const ptk = await connected(await newDatabase());
  await db.exec('create table amounts (amount int)');
  await ptk.subscribe(
    'ledger',
    (message, { transaction }) =>
      transaction.query('insert into amounts values ($1::text::int)', [message.text()]),
    {
      topic: 'orders',
      transaction: true,
      retry: { attempts: 1 },
      fifo: { onPoison: 'deadLetter' },
    },
  );
  await ptk.publish(
    'orders',
    ['1', 'two', '3'].map((data) => ({ key: data, stream: 's', data })),
  );
  await expect.poll(() => column('select amount from amounts')).toEqual([1, 3]);
  expect(await ptk.deadLetters.count()).toBe(1);
});

test('a commit is published without a poll', async () => {
  const ptk = await connected(postgres(db, { schema: 'notified', pollMs: hourMs }));
  const handle = vi.fn();
  await ptk.subscribe('billing', handle, { topic: 'orders' });
  await ptk.settled();
  await db.transaction((transaction) =>
    ptk.publish('orders', { key: 'a', text: 'x' }, { transaction }),
  );
  await expect.poll(() => handle.mock.calls.length).toBe(1);
});

test('the PGlite itself is refused as the transaction', async () => {
  const ptk = await connected(await newDatabase());
  const publishing = db.transaction(() =>
    ptk.publish('orders', { key: 'a', text: 'x' }, { transaction: db }),
  );
  await expect(publishing).rejects.toThrow('pass the tx of db.transaction');
});

test('options that need a server are refused, and handlers have the type of its transaction', () => {
  expectTypeOf(postgres(db)).toEqualTypeOf<Database<Transaction>>();
  expect(() => postgres(db, { connections: 3 })).toThrow('no effect on PGlite; remove connections');
});

const schemasOfTests = () => column("select nspname from pg_namespace where nspname like 'users%'");

describe('useEmulator', () => {
  const connect = { database: postgres(db, { schema: 'users' }), log: silentLog };
  const emulator = useEmulator({ beforeAll, afterEach, afterAll }, { time: manualTime(), connect });

  test.each([1, 2])(
    'test %i has an empty store, also after a rollback as its first step, and manual time',
    async () => {
      expect(await schemasOfTests()).toEqual([]);
      const { ptk, time } = emulator();
      await rolledBack(
        db.transaction((transaction) =>
          ptk
            .publish('orders', { key: 'a', text: 'x' }, { transaction })
            .then(() => Promise.reject(declined)),
        ),
      );
      const handled = await handledOrders(ptk);
      await ptk.publish('orders', [
        { key: 'now', text: 'x' },
        { key: 'later', delayMs: hourMs, text: 'x' },
      ]);
      await time.advance(hourMs - 1);
      expect(await handled.keys()).toEqual(['now']);
      await time.advance(1);
      expect(await handled.keys()).toEqual(['now', 'later']);
    },
  );
});

test('underFaults: each seed has an empty store, and a stream has its effects once and in order', async () => {
  await underFaults(
    async (ptk) => {
      await db.exec('drop table if exists steps; create table steps (line serial, step text)');
      await ptk.subscribe(
        'ledger',
        ({ key }, { transaction }) =>
          transaction.query('insert into steps (step) values ($1)', [key]),
        {
          topic: 'orders',
          transaction: true,
        },
      );
      await ptk.publish(
        'orders',
        ['a', 'b', 'c'].map((key) => ({ key, stream: 's', text: 'x' })),
      );
      await ptk.settled();
      expect(await column('select step from steps order by line')).toEqual(['a', 'b', 'c']);
    },
    { database: postgres(db, { schema: 'users' }), seeds: searchSize({ usual: 2, search: 3 }) },
  );
  expect(await schemasOfTests()).toEqual([]);
});

test('a rollback takes the messages of its savepoint, and no earlier ones', async () => {
  const ptk = await connected(await newDatabase());
  // PGlite blocks the thread. With the usual timeouts, the outbox relay would conclude that the
  // topic does not respond.
  stretchSystemTimeouts();
  await expectOnlyKept(ptk, (publish) =>
    ptk.transaction(async (tx) => {
      const tagged = withSavepoints(tx, (text) => tx.sql(Object.assign([text], { raw: [text] })));
      // The toolkit's first publish after `connect` also runs statements outside the transaction.
      for (const more of Object.values(kinds))
        await expect(
          tagged.nested(() =>
            Promise.all([
              tx.exec('SELECT 1 / 0'),
              publish({ key: 'first', text: 'x', ...more }, tx),
            ]),
          ),
        ).rejects.toThrow('division by zero');
      await reserveAll(tagged, publish);
    }),
  );
});

test('PGlite is upgraded from version 1', async () => {
  const store = postgres(db, { schema: 'shop' }).openStore({
    system: patientSystem,
    log: silentLog,
  });
  onTestFinished(() => store.close());
  await db.exec(versionOneScript('shop', 2));
  await Promise.all([store.migrate?.(), store.migrate?.()]);
  await store.checkSchema?.();
  expect((await db.query('select topic from shop.delays_view')).rows).toEqual([
    { topic: 'orders' },
    { topic: 'orders' },
  ]);
});

test('PGlite with a parser for text serves as the database', async () => {
  const { parsers } = db;
  db.parsers = { ...parsers, [types.TEXT]: parse };
  onTestFinished(() => {
    db.parsers = parsers;
  });
  expect(await column("select '007'")).toEqual([7n]);
  const ptk = await connected(postgres(db));
  await expectDelivery(ptk, ptk.transaction);
});

/**
 * The parts of the store whose contract tests run on PGlite only in `npm run test:search`. They
 * send the same SQL as on a Postgres server, where they are tested too. The remaining parts cover
 * the statements, transactions and notifications of the PGlite driver.
 */
const omittedPorts = searchSize<string[]>({
  usual: ['cursors', 'consumers', 'relayLeases', 'delays', 'deadLetters', 'payloads', 'lateness'],
  search: [],
});
const selectedTests: ContractHooks = {
  test(title, run) {
    if (!omittedPorts.some((port) => title.startsWith(`${port}: `))) test(title, run);
  },
};

describe('Store on PGlite', () =>
  storeContract(selectedTests, async () => {
    const schema = await nextSchema();
    const store = postgres(db, { schema, pollMs: 20 }).openStore({
      system: patientSystem,
      log: silentLog,
    });
    onTestFinished(() => store.close());
    await db.exec(`create table ${schema}.effects (id text primary key)`);
    return {
      store,
      write: (transaction, id) =>
        transaction.query(`insert into ${schema}.effects values ($1)`, [id]),
      plantMark: marksInPostgres(db, schema),
      isWritten: async (id) =>
        (await db.query(`select from ${schema}.effects where id = $1`, [id])).rows.length === 1,
    };
  }));
