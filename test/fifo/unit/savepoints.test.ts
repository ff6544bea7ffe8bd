import { describe, expect, test } from 'vitest';
import { createOutbox } from '../../../src/low-level/outbox.ts';
import { deadLetter, nack } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { FifoParts } from '../../../src/shared/fifo/options.ts';
import { parkedFor } from '../../../src/shared/fifo/store.ts';
import type { Entry } from '../../../src/shared/outbox/decide.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { memoryFifoStore } from '../../../src/testing/memory.ts';
import { fifoTransactionsContract } from '../../support/databases/contracts/fifo-transactions.ts';
import {
  type SqlTransaction,
  sqlDatabase,
  sqlFifoTransactions,
  sqlStreams,
} from '../../support/fakes/sql-like-stores.ts';
import { transactionalFifo } from '../../support/setups/connect-fifo.ts';
import { numbered } from '../../support/setups/memory-fifo-processes.ts';
import type { TransactionalHandler } from '../../support/setups/transactional-dedup.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

/**
 * Sets up messages 1 to 3 to be handled in one transaction. The handler writes a row and an
 * outbox entry for each. For message 2, it then also calls `second`.
 */
function setUp(
  second: TransactionalHandler<SqlTransaction> = async () => {},
  parts: Partial<FifoParts> = {},
) {
  const [db, system, deadLetters] = [sqlDatabase(), manualSystem(), keptDeadLetters()];
  const store = memoryFifoStore(system.clock);
  const failures: DedupRecord[] = [];
  const outbox = createOutbox({ streams: sqlStreams, system });
  const step = { isStale: false };
  const handle = transactionalFifo<SqlTransaction>({
    consumer: 'c',
    store,
    system,
    log: silentLog,
    deadLetters,
    options: { commitEvery: 10 },
    ...parts,
    transactions: sqlFifoTransactions(db, store, () => step.isStale),
    records: {
      get: async () => undefined,
      put: async (_, record) => ({ version: String(failures.push(record)) }),
    },
    batchTransactions: { transact: () => Promise.reject(new Error('no message without a stream')) },
  })(async (message, own) => {
    step.isStale = false;
    const runs = (await own.transaction.get<number>(`runs/${message.messageId}`)) ?? 0;
    await own.transaction.set(`runs/${message.messageId}`, runs + 1);
    await outbox.add(own.transaction, {
      key: message.messageId,
      topic: 't',
      stream: 'out',
      data: 'x',
    });
    return message.messageId === 'm2' ? second(message, own) : undefined;
  });
  const run = async () => {
    for (const seq of [1, 2, 3])
      await store.park(
        parkedFor({ consumer: 'c', stream: 's', epoch: 100, seq }, numbered(seq), 'early', 0, 0),
      );
    await handle.sweep();
    return {
      last: (await store.get('c~s'))?.record.last,
      runs: db.rows<number>('runs/'),
      markers: [...db.rows<DedupRecord>('marker/'), ...failures].map(
        ({ key, state }) => `${key} ${state}`,
      ),
      sent: db.rows<Entry>('entry/').map(({ seq }) => seq),
    };
  };
  return { db, step, deadLetters, run };
}

const fails = () => Promise.reject(new Error('the handler fails'));
const allDone = {
  last: 3,
  runs: [1, 1, 1],
  markers: ['k1 done', 'k2 done', 'k3 done'],
  sent: [1, 2, 3],
};
const firstDone = { last: 1, runs: [1], markers: ['k1 done'], sent: [1] };
const secondFailed = { ...firstDone, markers: ['k1 done', 'k2 failed'] };

describe('a transactional stream on savepoints', () => {
  test('commits the writes, markers and sent messages of every step', async () => {
    expect(await setUp().run()).toEqual(allDone);
  });

  test('rolls back a handler that nacks', async () => {
    expect(await setUp(async () => nack('inProgress')).run()).toEqual(firstDone);
  });

  test('rolls back a handler that throws, and then writes its failure marker', async () => {
    expect(await setUp(fails).run()).toEqual(secondFailed);
  });

  test('rolls back a handler that returns a dead letter, and continues with the next number', async () => {
    const { run, deadLetters } = setUp(async () => deadLetter('malformed', 'no'));
    expect(await run()).toEqual({
      last: 3,
      runs: [1, 1],
      markers: ['k1 done', 'k3 done', 'k2 failed'],
      sent: [1, 2],
    });
    expect(deadLetters.kept).toHaveLength(1);
  });

  test.each(['returns', 'throws'])(
    'rolls back a stale handler that %s, and runs it again in the next transaction',
    async (end) => {
      let calls = 0;
      const { run, step } = setUp(async () => {
        step.isStale = ++calls === 1;
        if (step.isStale && end === 'throws') await fails();
      });
      expect([await run(), calls]).toEqual([allDone, 2]);
    },
  );

  test.each(['marker/', 'RELEASE'])(
    'counts a refused statement (%s) as a failure of its own number',
    async (refused) => {
      const { run, db } = setUp(async () => {
        db.hooks.before = (statement) => {
          if (!statement.startsWith(refused)) return;
          db.hooks.before = () => {};
          throw new Error('current transaction is aborted');
        };
      });
      expect(await run()).toEqual(secondFailed);
    },
  );

  test('commits nothing and publishes no dead letter if a rollback fails', async () => {
    const { run, db, deadLetters } = setUp(fails, {
      onPoison: 'deadLetter',
      options: { commitEvery: 10, maxAttempts: 1 },
    });
    db.hooks.before = (statement) =>
      statement === 'ROLLBACK TO' &&
      Promise.reject(new ToolkitError('STORE_UNAVAILABLE', 'connection lost'));
    expect(await run()).toEqual({ last: 0, runs: [], markers: [], sent: [] });
    expect(deadLetters.kept).toEqual([]);
  });
});

describe('FifoTransactions on savepoints', () =>
  fifoTransactionsContract<SqlTransaction>({ test }, () => {
    const [db, store] = [sqlDatabase(), memoryFifoStore(manualSystem().clock)];
    return {
      store,
      transactions: sqlFifoTransactions(db, store),
      write: (transaction, id) => transaction.set(`effect/${id}`, id),
      isWritten: async (id) => db.rows('effect/').includes(id),
    };
  }));
