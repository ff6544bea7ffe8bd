import assert from 'node:assert/strict';
import type { Store } from '../../../../src/shared/backends/store/store.ts';
import { system } from '../../../../src/shared/core/time.ts';
import type { BatchWrites } from '../../../../src/shared/fifo/batch/store.ts';
import { cursorKeyOf } from '../../../../src/shared/fifo/cursor.ts';
import {
  assertStored,
  type ContractHooks,
  type OpenStore,
} from '../../../../src/testing/contracts/contract.ts';
import { cursorOf, parkedAt } from '../../../../src/testing/contracts/fifo-store.ts';
import { dedupRecordOf, written } from '../../../../src/testing/contracts/record-store.ts';

/**
 * The store to test, and a function that makes an application's write in one of its transactions.
 */
export type BatchTransactionsUnderTest<Transaction> = {
  readonly store: Pick<Store<Transaction>, 'batchTransactions' | 'cursors' | 'records'>;
  readonly write: (transaction: Transaction, id: string) => unknown;
  /** Whether the write with this id was committed. */
  readonly isWritten: (id: string) => Promise<boolean>;
};

/** Registers a test for each guarantee of `BatchTransactions`. */
export function batchTransactionsContract<Transaction>(
  { test }: ContractHooks,
  open: OpenStore<BatchTransactionsUnderTest<Transaction>>,
) {
  /**
   * Sets up two streams in which message 7 is done and message 8 waits in the database, and the
   * writes that complete message 8 in both.
   */
  const begin = async () => {
    const { store, write, isWritten } = await open();
    const consumer = `contract-${system.randomId()}`;
    const ids = [`${consumer}~a`, `${consumer}~b`];
    const cursors = await Promise.all(
      ['s', 't'].map(async (stream) => {
        const [key, place] = [
          cursorKeyOf(consumer, stream),
          { consumer, stream, epoch: 100, seq: 8 },
        ];
        const expected = written(await store.cursors.put(key, cursorOf(1), 'absent', 'forever'));
        await store.cursors.park(parkedAt(place));
        return { key, cursor: cursorOf(2, { last: 8 }), expected, unpark: [place], place };
      }),
    );
    const writes: BatchWrites = {
      records: ids.map((id) => ({ documentId: id, record: dedupRecordOf(id, 1), keepMs: 60_000 })),
      cursors,
    };
    const transact = (end: () => BatchWrites | undefined) =>
      store.batchTransactions.transact(ids, async (_, transaction) => {
        await write(transaction, consumer);
        return end();
      });
    /**
     * Whether the writes were committed: `[true]` if all were, `[false]` if none was, and both
     * values after a partial commit.
     */
    const applied = async () => {
      const seen = await Promise.all(
        cursors.map(({ key, place }) => store.cursors.look(key, place)),
      );
      const records = await Promise.all(ids.map((id) => store.records.get(id)));
      const ofStreams = seen.flatMap(({ cursor, parked }) => [
        cursor?.record.last === 8,
        parked === undefined,
      ]);
      return [...new Set([await isWritten(consumer), ...records.map(Boolean), ...ofStreams])];
    };
    return { store, ids, cursors, writes, transact, applied };
  };

  test('application writes, records, cursors and parked messages change in one commit', async () => {
    const { writes, transact, applied } = await begin();
    assert.equal(await transact(() => writes), 'committed');
    assert.deepEqual(await applied(), [true]);
  });

  test('the callback receives the stored record of each id, in the order of the ids', async () => {
    const { store, ids, writes, transact } = await begin();
    await transact(() => writes);
    const [a = '', b = ''] = ids;
    await store.batchTransactions.transact([b, `${a}-absent`, a, b], async (markers) => {
      assert.deepEqual(markers.map(Boolean), [true, false, true, true]);
      assertStored(markers[0]?.record, dedupRecordOf(b, 1));
      assertStored(markers[2]?.record, dedupRecordOf(a, 1));
      return undefined;
    });
  });

  test('nothing is written if the callback returns undefined or throws', async () => {
    const { transact, applied } = await begin();
    const error = new Error('of the work');
    assert.equal(await transact(() => undefined), 'nothing');
    await assert.rejects(
      transact(() => assert.fail(error)),
      (thrown) => thrown === error,
    );
    assert.deepEqual(await applied(), [false]);
  });

  test('concurrent transactions on one key lose no update, and a contended transaction writes nothing', async () => {
    const { store, write, isWritten } = await open();
    const documentId = `contract-${system.randomId()}`;
    const isCommitted = new Map<string, boolean>();
    let tries = 0;
    const raise = async (): Promise<void> => {
      const id = `${documentId}-${++tries}`;
      const transacted = await store.batchTransactions.transact(
        [documentId],
        async ([stored], transaction) => {
          await write(transaction, id);
          const record = dedupRecordOf('a', (stored?.record.rev ?? 0) + 1);
          return { records: [{ documentId, record, keepMs: 60_000 }], cursors: [] };
        },
        60_000,
      );
      isCommitted.set(id, transacted === 'committed');
      if (transacted !== 'committed') return raise();
    };
    await Promise.all([1, 2, 3, 4, 5].map(raise));
    assert.equal((await store.records.get(documentId))?.record.rev, 5);
    for (const [id, expected] of isCommitted) assert.equal(await isWritten(id), expected);
  });

  test('a transaction that writes a record without reading it commits only at the expected version', async () => {
    const { store, write, isWritten } = await open();
    const documentId = `contract-${system.randomId()}`;
    const claimed = written(
      await store.records.put(documentId, dedupRecordOf('a', 1), 'absent', 60_000),
    );
    const renewed = written(
      await store.records.put(documentId, dedupRecordOf('a', 2), claimed, 60_000),
    );
    for (const expected of [claimed, renewed]) {
      const work = async (_: unknown, transaction: Transaction) => {
        await write(transaction, documentId);
        return {
          records: [{ documentId, record: dedupRecordOf('a', 3), keepMs: 60_000, expected }],
          cursors: [],
        };
      };
      await store.batchTransactions.transact([], work).catch(() => {});
      assert.equal(await isWritten(documentId), expected === renewed);
    }
  });

  test('nothing is written if one of the cursors has changed', async () => {
    const { store, cursors, writes, transact, applied } = await begin();
    for (const { key, expected } of cursors.slice(1))
      await store.cursors.put(key, cursorOf(2), expected, 'forever');
    assert.notEqual(await transact(() => writes).catch(() => 'thrown'), 'committed');
    assert.deepEqual(await applied(), [false]);
  });
}
