import type { Firestore } from '@google-cloud/firestore';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { firestoreFifoTransactions } from '../../../src/shared/backends/firestore/transactions.ts';
import { ack, deadLetter, nack } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { Message } from '../../../src/shared/core/message.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { losing } from '../../support/fakes/contended-client.ts';
import { upTo } from '../../support/setups/emulator-sequencing.ts';
import { context, numbered } from '../../support/setups/memory-fifo-processes.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';
import {
  deliverAll,
  type StreamHandler,
  summing,
  transactionalStreams,
  writing,
} from '../support/emulator-transactional-fifo.ts';

const databases = await firestoreDatabases();
const processed = (count: number) => Array(count).fill(ack('processed'));
/**
 * The number of distinct commits that wrote the deduplication records and the stream's latest
 * position.
 */
async function commitsIn(db: Firestore) {
  const found = await Promise.all(
    ['ptk-dedup', 'ptk-cursors'].map((name) => db.collection(name).get()),
  );
  return new Set(found.flatMap(({ docs }) => docs.map(({ updateTime }) => updateTime.valueOf())))
    .size;
}

describe('a transactional handler of a stream', () => {
  test('writes the effects, dedup records and cursor of consecutive messages in one commit', async () => {
    const { db, process, cursor, effects, count } = transactionalStreams(databases);
    expect(await deliverAll(process(writing(db)), [3, 2, 5, 4, 1])).toEqual(processed(5));
    expect((await effects()).map(({ seq }) => seq).sort()).toEqual(upTo(5));
    expect(await count('ptk-dedup')).toBe(5);
    expect(await cursor()).toMatchObject({ last: 5, runId: '', by: 0 });
    expect(await commitsIn(db)).toBe(1);
  });

  test('messages that arrive together share one cursor read and batch their dedup reads', async () => {
    const { client, process } = transactionalStreams(databases);
    const db = client();
    let reads = 0;
    const send = Reflect.get(db, 'requestStream').bind(db);
    Reflect.set(db, 'requestStream', (...call: unknown[]) => {
      reads += 1;
      return send(...call);
    });
    expect(await deliverAll(process(writing(db), {}, db), upTo(10))).toEqual(processed(10));
    // Five reads: one of the stream's position, three of deduplication records (messages 1, 2 to 6,
    // and 7 to 10), and a last check for stored messages that wait for their turn.
    expect(reads).toBe(5);
  });

  test.each([
    ['is new', { hasFailed: false, checks: false }],
    ['has failed before', { hasFailed: true, checks: false }],
    ['makes the handler fail', { hasFailed: false, checks: 'in the transaction' }],
    ['makes a check outside the transaction fail', { hasFailed: false, checks: 'outside' }],
  ])(
    'a key that another stream commits during the handler is a duplicate, if it %s',
    async (_, { hasFailed, checks }) => {
      const { db, process, cursor, effects } = transactionalStreams(databases);
      const transactions = firestoreFifoTransactions(db, system.clock);
      // Keeps one transaction open, because other transactions then read their deduplication
      // records without a lock.
      const open = Promise.withResolvers<never>();
      void transactions.transact('open', () => open.promise).catch(() => {});
      onTestFinished(() => open.reject(new Error('the test has ended')));
      const deliver = (stream: string, handler: StreamHandler) =>
        process(handler, { transactions })(numbered(1, { 'ptk-stream': stream }), context());
      const write: StreamHandler = async ({ attributes }, { transaction }) =>
        void transaction.create(db.collection('effects').doc(), {
          stream: attributes['ptk-stream'],
        });
      if (hasFailed) await deliver('failing', () => Promise.reject(new Error('not yet')));
      const verdict = await deliver('s', async (message, own) => {
        await deliver('other', write);
        const rows = db.collection('effects');
        if (
          checks &&
          !(await (checks === 'outside' ? rows.get() : own.transaction.get(rows))).empty
        )
          throw new Error('already written');
        await write(message, own);
      });
      expect([verdict, await effects()]).toEqual([ack('duplicate'), [{ stream: 'other' }]]);
      expect(await cursor()).toMatchObject({ last: 1, attempts: 0 });
    },
  );

  test('the transactions of several streams share their reads of dedup records', async () => {
    const { db, process } = transactionalStreams(databases);
    const getAll = vi.spyOn(db, 'getAll');
    const real = firestoreFifoTransactions(db, system.clock);
    // The streams may get their leases in different turns of the event loop. This promise makes
    // their transactions start work at the same time.
    const allOpen = Promise.withResolvers<void>();
    let opened = 0;
    const transact: typeof real.transact = (key, work) =>
      real.transact(key, (steps) => {
        if (++opened === 10) allOpen.resolve();
        return allOpen.promise.then(() => work(steps));
      });
    const handle = process(async () => {}, { transactions: { transact } }, db);
    const messages = upTo(10).map((n) =>
      numbered(1, { 'ptk-stream': `s${n}`, 'ptk-key': `k${n}` }),
    );
    expect(await Promise.all(messages.map((one) => handle(one, context())))).toEqual(processed(10));
    const shared = getAll.mock.calls.filter(([first]) =>
      Object(first).path.startsWith('ptk-dedup/'),
    );
    expect(shared.map(({ length }) => length)).toEqual([9]);
  });

  test('a message is acked even if another process claims the stream right after the commit', async () => {
    const { db, process } = transactionalStreams(databases);
    const real = firestoreFifoTransactions(db, system.clock);
    const transact: typeof real.transact = async (...args) => {
      const answer = await real.transact(...args);
      await deliverAll(process(writing(db)), [2]);
      return answer;
    };
    expect(await deliverAll(process(writing(db), { transactions: { transact } }), [1])).toEqual(
      processed(1),
    );
  });

  test('starts a new transaction when a message reads what an earlier message wrote', async () => {
    const { db, process, cursor } = transactionalStreams(databases);
    expect(await deliverAll(process(summing(db)), [3, 2, 4, 1])).toEqual(processed(4));
    expect((await db.doc('sums/s').get()).get('had')).toBe('1 2 3 4 ');
    expect(await cursor()).toMatchObject({ last: 4 });
    expect(await commitsIn(db)).toBe(4);
  });

  test('starts a new transaction for a query after a write', async () => {
    const { db, process, effects } = transactionalStreams(databases);
    const counting: StreamHandler = async ({ attributes }, { transaction }) => {
      const { size } = await transaction.get(db.collection('effects'));
      transaction.create(db.doc(`effects/${attributes['ptk-seq']}`), { before: size });
    };
    await deliverAll(process(counting), [3, 2, 1]);
    expect((await effects()).map(({ before }) => before)).toEqual([0, 1, 2]);
  });

  test('a failed message writes nothing and uses an attempt, and earlier messages commit', async () => {
    const { db, process, cursor, effects } = transactionalStreams(databases);
    let failures = 1;
    const handle = process(async (message, own) => {
      await writing(db)(message, own);
      if (message.attributes['ptk-seq'] === '3' && failures-- > 0) throw new Error('not yet');
    });
    const verdicts = await deliverAll(handle, [2, 3, 1]);
    expect(verdicts).toEqual([ack('processed'), nack('failed'), ack('processed')]);
    expect([await cursor(), (await effects()).length]).toMatchObject([
      { last: 2, attempts: 1, runId: '' },
      2,
    ]);
    const failed = await db.collection('ptk-dedup').where('state', '==', 'failed').get();
    const failure = {
      name: 'Error',
      code: '',
      place: expect.stringContaining('transactional.long.test.ts:'),
    };
    expect(failed.docs.map((document) => document.data())).toMatchObject([
      { attempts: 1, seqRef: { sequence: 3 }, failure },
    ]);
    // Redeliveries are nacked until the back-off ends.
    await expect.poll(() => deliverAll(handle, [3])).toEqual(processed(1));
    expect([await cursor(), (await effects()).length]).toMatchObject([{ last: 3, attempts: 0 }, 3]);
  });

  test.each([10, 14])('a read that is interrupted with status %i uses no attempt', async (code) => {
    const { db, client, process, cursor, deadLetters } = transactionalStreams(databases);
    const over = client();
    const transactions = firestoreFifoTransactions(losing(over, 2, code), system.clock);
    const handle = process(summing(over), {
      transactions,
      onPoison: 'deadLetter',
      options: { maxAttempts: 1 },
    });
    expect(await deliverAll(handle, [1])).toEqual(processed(1));
    expect([
      deadLetters.kept,
      (await db.doc('sums/s').get()).get('had'),
      await cursor(),
    ]).toMatchObject([[], '1 ', { last: 1 }]);
  });

  test('a message that needs its predecessor’s uncommitted write reruns without using an attempt', async () => {
    const { db, process, cursor, deadLetters } = transactionalStreams(databases);
    const opened = db.doc('accounts/a');
    const handle = process(
      async ({ attributes }, { transaction }) => {
        const account = await transaction.get(opened);
        if (attributes['ptk-seq'] === '1') transaction.set(opened, { balance: 1 });
        else if (account.exists) transaction.update(opened, { balance: 2 });
        else throw new Error('no such account');
      },
      { onPoison: 'deadLetter', options: { maxAttempts: 1 } },
    );
    expect(await deliverAll(handle, [2, 1])).toEqual(processed(2));
    expect([deadLetters.kept, (await opened.get()).data(), await cursor()]).toMatchObject([
      [],
      { balance: 2 },
      { last: 2 },
    ]);
  });

  test.each<[string, StreamHandler]>([
    ['failed for the last time', () => Promise.reject(new Error('poison'))],
    ['dead-lettered its message', async () => deadLetter('refused', 'no account')],
  ])('the writes of a handler that %s are discarded, and the stream continues', async (_, ends) => {
    const { db, process, cursor, effects, deadLetters } = transactionalStreams(databases);
    const handle: StreamHandler = async (message, own) => {
      await writing(db)(message, own);
      if (message.attributes['ptk-seq'] === '2') return ends(message, own);
    };
    await deliverAll(
      process(handle, { options: { maxAttempts: 1 }, onPoison: 'deadLetter' }),
      [2, 3, 1],
    );
    expect([
      (await cursor())?.last,
      (await effects()).map(({ seq }) => seq),
      deadLetters.kept.length,
    ]).toEqual([3, [1, 3], 1]);
  });

  test('a write that is rejected at commit fails only its own message', async () => {
    const { db, process, cursor, effects } = transactionalStreams(databases);
    await db.doc('effects/2').create({ seq: 0 });
    const verdicts = await deliverAll(
      process(writing(db), { options: { maxAttempts: 2 } }),
      [2, 3, 1],
    );
    expect(verdicts.slice(0, 1).concat(verdicts.slice(2))).toEqual([
      nack('failed'),
      ack('processed'),
    ]);
    expect([await cursor(), (await effects()).length]).toMatchObject([
      { last: 1, attempts: 1, runId: '' },
      2,
    ]);
  });

  test('an oversized write counts as a failed attempt, not as an outage', async () => {
    const { db, process, cursor } = transactionalStreams(databases);
    const handle: StreamHandler = async ({ attributes }, { transaction }) => {
      transaction.set(db.doc(`effects/${attributes['ptk-seq']}`), {
        text: attributes['ptk-seq'] === '2' ? 'x'.repeat(1_100_000) : '',
      });
    };
    const verdicts = await deliverAll(process(handle, { options: { maxAttempts: 2 } }), [2, 1]);
    expect(verdicts).toEqual([nack('failed'), ack('processed')]);
    expect(await cursor()).toMatchObject({ last: 1, attempts: 1, runId: '' });
  });

  test('a message with no attempts left is parked and blocks its stream', async () => {
    const { db, process, cursor, count } = transactionalStreams(databases);
    const poisoned: StreamHandler = async (message, own) => {
      if (message.attributes['ptk-seq'] === '2') throw new Error('poison');
      await writing(db)(message, own);
    };
    const handle = process(poisoned, { options: { maxAttempts: 1 } });
    expect((await deliverAll(handle, [2, 1])).map(({ kind }) => kind)).toEqual(['ack', 'ack']);
    expect([await cursor(), await count('ptk-parked')]).toMatchObject([
      { last: 1, blocked: { seq: 2, reason: 'attempts' } },
      1,
    ]);
  });

  test('a failed message that is too large to park blocks its stream and is nacked', async () => {
    const { process, cursor, count } = transactionalStreams(databases);
    const poisoned = process(() => Promise.reject(new Error('poison')), {
      options: { maxAttempts: 1 },
    });
    const large = { ...numbered(1), data: Buffer.alloc(1_040_001) };
    expect(await poisoned(large, context())).toEqual(nack('blocked'));
    expect([await cursor(), await count('ptk-parked')]).toMatchObject([
      { last: 0, runId: '', blocked: { seq: 1 } },
      0,
    ]);
  });

  test('a key with two sequence numbers runs once, and the cursor passes both', async () => {
    const { db, process, cursor, effects } = transactionalStreams(databases);
    const handle = process(writing(db));
    const copy = (number: number): Message => numbered(number, { 'ptk-key': 'one' });
    const verdicts = await Promise.all([2, 1].map((number) => handle(copy(number), context())));
    expect(verdicts.map(({ reason }) => reason).sort()).toEqual(['duplicate', 'processed']);
    expect([await cursor(), await effects()]).toMatchObject([{ last: 2 }, [{ seq: 1 }]]);
  });

  test.each(['answer-lost', 'fail-before'] as const)(
    'a commit with the fault %s has its effects once',
    async (kind) => {
      const { db, process, cursor, effects, fail } = transactionalStreams(databases);
      const handle = process(writing(db));
      await deliverAll(handle, [1]);
      fail(kind);
      const verdicts = await deliverAll(handle, [3, 2]);
      const again = await deliverAll(
        handle,
        verdicts.flatMap(({ kind: verdict }, index) =>
          verdict === 'nack' ? [[3, 2][index] ?? 0] : [],
        ),
      );
      expect([...verdicts, ...again].filter((verdict) => verdict.kind === 'ack')).toHaveLength(2);
      expect([(await cursor())?.last, (await effects()).length]).toEqual([3, 3]);
    },
  );

  test('a commit whose response is lost is looked up, and its messages do not run again', async () => {
    const { db, client, process, cursor } = transactionalStreams(databases);
    const over = client();
    const real = firestoreFifoTransactions(over, system.clock);
    let losses = 1;
    const transactions: typeof real = {
      async transact(...args) {
        const committed = await real.transact(...args);
        if (losses-- > 0) throw new ToolkitError('STORE_UNAVAILABLE', 'no answer');
        return committed;
      },
    };
    let runs = 0;
    const handle = process(
      async (message, own) => {
        runs += 1;
        await writing(db)(message, own);
      },
      { transactions },
      over,
    );
    expect(await deliverAll(handle, [2, 1])).toEqual(processed(2));
    expect([runs, (await cursor())?.last]).toEqual([2, 2]);
  });

  test('parked messages run in order and are then deleted', async () => {
    const { db, process, cursor, count } = transactionalStreams(databases);
    const handle = process(summing(db), { options: { holdMs: 0 } });
    expect((await deliverAll(handle, [3, 4, 2])).map(({ reason }) => reason)).toEqual(
      Array(3).fill('parked'),
    );
    expect(await deliverAll(handle, [1])).toEqual(processed(1));
    expect([
      (await db.doc('sums/s').get()).get('had'),
      await count('ptk-parked'),
      (await cursor())?.last,
    ]).toEqual(['1 2 3 4 ', 0, 4]);
  });

  test('a message without a stream runs once, in a transaction of its own', async () => {
    const { db, process, effects } = transactionalStreams(databases);
    const handle = process(async (_, { transaction }) => {
      transaction.create(db.doc('effects/free'), { seq: 0 });
    });
    const free = testMessage({ attributes: { 'ptk-key': 'free' } });
    expect([await handle(free, context()), await handle(free, context())]).toEqual([
      ack('processed'),
      ack('duplicate'),
    ]);
    expect(await effects()).toEqual([{ seq: 0 }]);
  });

  test('three processes that each get all messages shuffled apply each once and in order', async () => {
    const { db, process, cursor } = transactionalStreams(databases);
    let waiting = [5, 3, 1, 4, 2, 8, 7, 6];
    const processes = [1, 2, 3].map(() =>
      process(summing(db), { options: { commitEvery: 3, holdMs: 300 } }),
    );
    for (let rounds = 0; waiting.length > 0 && rounds < 40; rounds++) {
      const verdicts = await Promise.all(processes.map((handle) => deliverAll(handle, waiting)));
      waiting = waiting.filter((_, index) => verdicts.every((of) => of[index]?.kind === 'nack'));
    }
    await Promise.all(processes.map((handle) => handle.sweep('s')));
    expect([(await db.doc('sums/s').get()).get('had'), (await cursor())?.last]).toEqual([
      '1 2 3 4 5 6 7 8 ',
      8,
    ]);
  });
});
