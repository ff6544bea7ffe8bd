import assert from 'node:assert/strict';
import { system } from '../../../../src/shared/core/time.ts';
import { cursorKeyOf } from '../../../../src/shared/fifo/cursor.ts';
import type {
  CursorWrite,
  FifoStore,
  FifoTransactions,
  Steps,
} from '../../../../src/shared/fifo/store.ts';
import {
  assertStored,
  type ContractHooks,
  downTests,
  type OpenStore,
} from '../../../../src/testing/contracts/contract.ts';
import { cursorOf, parkedAt } from '../../../../src/testing/contracts/fifo-store.ts';
import { dedupRecordOf, written } from '../../../../src/testing/contracts/record-store.ts';

/** A FIFO store, its transactions, and an application write to include in them. */
export type FifoTransactionsUnderTest<Transaction> = {
  readonly store: FifoStore;
  readonly transactions: FifoTransactions<Transaction>;
  readonly write: (transaction: Transaction, id: string) => unknown;
  /** Whether the write with this id was committed. */
  readonly isWritten: (id: string) => Promise<boolean>;
};

const keepMs = 60_000;

/**
 * Registers a test for each guarantee of `FifoTransactions`. The consumers are new in each run, so
 * the store may hold other cursors.
 * @param openDown returns a store whose database is unreachable; if omitted, outages are not tested
 */
export function fifoTransactionsContract<Transaction>(
  hooks: ContractHooks,
  open: OpenStore<FifoTransactionsUnderTest<Transaction>>,
  openDown?: OpenStore<FifoTransactionsUnderTest<Transaction>>,
): void {
  const { test } = hooks;
  /** Sets up a stream in which sequence number 7 is done and 8 is parked. */
  const begin = async () => {
    const under = await open();
    const consumer = `contract-${system.randomId()}`;
    const key = cursorKeyOf(consumer, 's');
    const place = { consumer, stream: 's', epoch: 100, seq: 8 };
    const expected = written(await under.store.put(key, cursorOf(1), 'absent', 'forever'));
    await under.store.park(parkedAt(place));
    const done: CursorWrite = {
      cursor: cursorOf(2, { last: 8 }),
      expected,
      unpark: [place],
      park: parkedAt({ ...place, seq: 9 }),
    };
    /** Writes an effect and its dedup marker in a separate step of the transaction. */
    const step = async (steps: Steps<Transaction>, id: string) => {
      const one = steps.begin();
      await one.marker(id);
      await under.write(one.transaction, id);
      await one.mark(id, dedupRecordOf(id, 1), keepMs);
      return one;
    };
    const parked = async (seq: number) =>
      (await under.store.look(key, { ...place, seq })).parked !== undefined;
    const assertUntouched = async (...ids: string[]) => {
      assertStored((await under.store.get(key))?.record, cursorOf(1));
      assert.deepEqual([await parked(8), await parked(9)], [true, false]);
      for (const id of ids) assert.equal(await under.isWritten(id), false);
    };
    return { ...under, consumer, key, done, step, parked, assertUntouched };
  };

  test('the writes of kept steps commit with the cursor and the parked messages, and a discarded step writes nothing', async () => {
    const { transactions, store, isWritten, consumer, key, done, step, parked } = await begin();
    const ids = ['first', 'second', 'left'].map((name) => `${consumer}~${name}`);
    const transacted = await transactions.transact(key, async (steps) => {
      for (const id of ids) {
        const one = await step(steps, id);
        await (id.endsWith('left') ? one.discard() : one.keep());
      }
      return done;
    });
    assert.equal(transacted, 'committed');
    assert.deepEqual(await Promise.all(ids.map(isWritten)), [true, true, false]);
    const { record, version } = (await store.get(key)) ?? assert.fail('the cursor is gone');
    assertStored(record, done.cursor);
    assert.deepEqual([await parked(8), await parked(9)], [false, true]);
    const marks: (string | undefined)[] = [];
    await transactions.transact(key, async (steps) => {
      for (const id of ids) {
        const one = steps.begin();
        marks.push((await one.marker(id))?.record.runId);
        await one.discard();
      }
      return { cursor: cursorOf(3), expected: version, unpark: [] };
    });
    assert.deepEqual(marks, [ids[0], ids[1], undefined]);
  });

  test('nothing is written if the cursor does not have the expected version', async () => {
    const { transactions, store, consumer, key, done, step, assertUntouched } = await begin();
    const id = `${consumer}~late`;
    const transacting = transactions.transact(key, async (steps) => {
      await (await step(steps, id)).keep();
      const other = written(
        await store.put(cursorKeyOf(consumer, 'other'), cursorOf(1), 'absent', 'forever'),
      );
      return { ...done, expected: other };
    });
    assert.notEqual(await transacting.catch(() => 'refused'), 'committed');
    await assertUntouched(id);
  });

  test('if the callback throws, transact rethrows the same error and writes nothing', async () => {
    const { transactions, consumer, key, step, assertUntouched } = await begin();
    const [id, error] = [`${consumer}~failing`, new Error('the work fails')];
    const transacting = transactions.transact(key, async (steps) => {
      await (await step(steps, id)).keep();
      throw error;
    });
    await assert.rejects(transacting, (thrown) => thrown === error);
    await assertUntouched(id);
  });

  test('a step either sees the uncommitted write of an earlier step or reports isStale', async () => {
    const { transactions, consumer, key, done, step } = await begin();
    const id = `${consumer}~twice`;
    await transactions.transact(key, async (steps) => {
      const first = await step(steps, id);
      assert.equal(first.isStale(), false);
      await first.keep();
      const second = steps.begin();
      const marker = await second.marker(id);
      assert.ok(
        marker?.record.runId === id || second.isStale(),
        'the step missed an earlier write and is not stale',
      );
      await second.discard();
      return done;
    });
  });

  const write = { cursor: cursorOf(2), expected: 'any', unpark: [] };
  downTests(hooks, openDown, {
    transact: ({ transactions }) => transactions.transact(cursorKeyOf('c', 's'), async () => write),
  });
}
