import assert from 'node:assert/strict';
import type { Store } from '../../../../src/shared/backends/store/store.ts';
import { lazy } from '../../../../src/shared/core/lazy.ts';
import { neverScheduled } from '../../../../src/shared/delay/decide.ts';
import { ledgerKeyOf } from '../../../../src/shared/delay/ledger.ts';
import {
  assertStored,
  type ContractHooks,
  type OpenStore,
} from '../../../../src/testing/contracts/contract.ts';

export type DelayTransactionsUnderTest<Transaction> = Pick<
  Store<Transaction>,
  'delays' | 'delayTransactions' | 'transaction'
>;

const entryOf = (id: string) => neverScheduled(id, Date.UTC(2100, 0, 1), 'op', 'incarnation');
const release = { service: 'release' };

/**
 * Registers a test for each guarantee of `DelayTransactions`.
 * @param open gives each test an empty store
 */
export function delayTransactionsContract<T>(
  { test }: ContractHooks,
  open: OpenStore<DelayTransactionsUnderTest<T>>,
): void {
  /**
   * Opens a store with one delayed message per id. Each is marked as still needing its task, and
   * the mark is due at the given time.
   */
  const marked = async (dueAtMs: Readonly<Record<string, number>>) => {
    const { delays, delayTransactions: port, transaction } = await open();
    const mark = (id: string, atMs: number) =>
      transaction(async (own) => port.setWithin(own, entryOf(id), id, atMs, release));
    for (const [id, atMs] of Object.entries(dueAtMs)) await mark(id, atMs);
    return {
      delays,
      port,
      transaction,
      mark,
      due: async (nowMs: number) => (await port.marks(nowMs, 10)).map(({ id }) => id),
    };
  };

  test('lookWithin returns the entries in the order of the keys, and the store’s time for a missing entry', async () => {
    const { port, transaction } = await marked({ a: 1_000 });
    const [missing, found] = await transaction((own) =>
      port.lookWithin(own, ['missing', 'a'].map(ledgerKeyOf)),
    );
    assert.ok(
      missing && missing.nowMs > 0 && !missing.stored,
      'a missing entry needs the time of the read',
    );
    assertStored(found?.stored?.record, entryOf('a'));
  });

  test('an entry and its mark commit with the transaction, or roll back with it', async () => {
    const { delays, port, transaction, due } = await marked({ a: 1_000 });
    const failing = transaction(async (own) => {
      await port.setWithin(own, entryOf('b'), 'b', 1_000);
      throw new Error('the work fails');
    });
    await assert.rejects(failing, /the work fails/);
    const ids = await Promise.all(
      ['a', 'b'].map(async (id) => (await delays.get(ledgerKeyOf(id)))?.record.id),
    );
    assertStored([ids, await due(1_000)], [['a', null], ['a']]);
  });

  test('marks returns the due marks with their release, earliest first', async () => {
    const { port, due } = await marked({ a: 3_000, b: 1_000, c: 9_000 });
    assertStored(await due(3_000), ['b', 'a']);
    assertStored(await port.marks(3_000, 1), [
      { id: 'b', entryKey: ledgerKeyOf('b'), attempts: 0, release },
    ]);
  });

  test('one of two concurrent claims wins, which postpones the mark and counts an attempt', async () => {
    const { port, due } = await marked({ a: 1_000 });
    const marks = [...(await port.marks(1_000, 1)), ...(await port.marks(1_000, 1))];
    assertStored((await Promise.all(marks.map((mark) => port.claim(mark, 5_000)))).sort(), [
      false,
      true,
    ]);
    assertStored([await due(4_999), (await port.marks(5_000, 1))[0]?.attempts], [[], 1]);
  });

  test('unmark removes a mark, and accepts a missing mark', async () => {
    const { port, due } = await marked({ a: 1_000, b: 1_000 });
    for (const id of ['a', 'a']) await port.unmark(id);
    assertStored(await due(1_000), ['b']);
  });

  test('watch reports when the next mark is due, at once and after a change', async () => {
    const { port, mark } = await marked({ a: 1_000 });
    const { promise, resolve, reject } = Promise.withResolvers<number>();
    // Writes only once, because a watch may call its listener several times for the same state.
    const markOnce = lazy(() => mark('b', 7_000));
    const onNext = (dueAtMs: number | undefined) => {
      if (dueAtMs === undefined) markOnce().catch(reject);
      else if (dueAtMs !== 5_000) resolve(dueAtMs);
    };
    const stop = port.watch(5_000, onNext, reject);
    assert.equal(await promise.finally(stop), 7_000);
  });
}
