import assert from 'node:assert/strict';
import type { Store } from '../../../../src/shared/backends/store/store.ts';
import { lazy } from '../../../../src/shared/core/lazy.ts';
import { claimed, neverScheduled } from '../../../../src/shared/delay/decide.ts';
import type { WaitingEntry } from '../../../../src/shared/delay/decide-due.ts';
import type { LedgerRange } from '../../../../src/shared/delay/due-entries.ts';
import { type DelayRecord, ledgerKeyOf } from '../../../../src/shared/delay/ledger.ts';
import {
  assertStored,
  type ContractHooks,
  type OpenStore,
} from '../../../../src/testing/contracts/contract.ts';

export type DelayTransactionsUnderTest<Transaction> = Pick<
  Store<Transaction>,
  'delays' | 'delayTransactions' | 'waitingDelays' | 'taskMarks' | 'transaction'
> & {
  /** Writes a mark as releases up to 0.7.0 did. */
  readonly plantMark: (id: string, entryKey: string, dueAtMs: number) => Promise<unknown>;
};

const [pastMs, futureMs] = [Date.UTC(2020, 0, 1), Date.UTC(2100, 0, 1)];

const entryOf = (id: string, changes: Partial<DelayRecord> = {}): DelayRecord => ({
  ...neverScheduled(id, futureMs, 'op', 'incarnation'),
  state: 'pending',
  target: 'final',
  key: 'k',
  queue: 'q',
  ...changes,
});

const idsOf = (entries: readonly { readonly id: string }[] = []) =>
  entries.map(({ id }) => id).sort();
const keysOf = (entries: readonly WaitingEntry[]) => entries.map(({ key }) => key);

/**
 * Registers a test for each guarantee of `DelayTransactions`, `WaitingEntries` and `TaskMarks`.
 * @param open gives each test an empty store
 */
export function delayTransactionsContract<T>(
  { test }: ContractHooks,
  open: OpenStore<DelayTransactionsUnderTest<T>>,
): void {
  const holding = async (...entries: DelayRecord[]) => {
    const store = await open();
    const put = (entry: DelayRecord) =>
      store.delays.put(ledgerKeyOf(entry.id), entry, 'absent', 'forever');
    await Promise.all(entries.map(put));
    return { ...store, port: store.delayTransactions, put };
  };

  test('lookWithin returns the entries in the order of the keys, and the store’s time for a missing entry', async () => {
    const { port, transaction } = await holding(entryOf('a'));
    const [missing, found] = await transaction((own) =>
      port.lookWithin(own, ['missing', 'a'].map(ledgerKeyOf)),
    );
    assert.ok(
      missing && missing.nowMs > 0 && !missing.stored,
      'a missing entry needs the time of the read',
    );
    assertStored([found?.stored?.record.id, found?.stored?.record.dueAtMs], ['a', futureMs]);
  });

  test('an entry commits with the transaction, or rolls back with it', async () => {
    const { waitingDelays, port, transaction } = await holding();
    await transaction((own) => port.setWithin(own, entryOf('a')));
    const failing = transaction(async (own) => {
      await port.setWithin(own, entryOf('b'));
      throw new Error('the work fails');
    });
    await assert.rejects(failing, /the work fails/);
    const waiting = await waitingDelays.list({ state: 'pending', limit: 9 }, false);
    assertStored(keysOf(waiting), [ledgerKeyOf('a')]);
  });

  test('waitingWithKey returns the pending and releasing entries of a key', async () => {
    const { delays } = await holding(
      entryOf('pending'),
      claimed(entryOf('releasing'), 'run', 1_000),
      entryOf('fired', { state: 'fired' }),
      entryOf('cancelled', { state: 'cancelled' }),
      entryOf('other', { key: 'other' }),
    );
    assertStored(idsOf(await delays.waitingWithKey?.('k')), ['pending', 'releasing']);
  });

  test('waitingWithKey in a transaction sees the writes of that transaction', async () => {
    const { port, transaction } = await holding(entryOf('kept'), entryOf('ended'));
    const found = await transaction(async (own) => {
      await port.setWithin(own, entryOf('ended', { state: 'cancelled' }));
      await port.setWithin(own, entryOf('new'));
      await port.setWithin(own, entryOf('other', { key: 'other' }));
      return port.waitingWithKey(own, 'k');
    });
    assertStored(idsOf(found), ['kept', 'new']);
  });

  test('list returns the entries of a state with what decides their release', async () => {
    const { waitingDelays, delays } = await holding(
      entryOf('pending'),
      claimed(entryOf('held'), 'run', 7_000),
    );
    const key = ledgerKeyOf('held');
    const found = await waitingDelays.list({ state: 'releasing', limit: 9 }, false);
    const wanted = {
      key,
      v: 1,
      state: 'releasing',
      dueAtMs: futureMs,
      target: 'final',
      queue: 'q',
      runId: 'run',
      leaseMs: 7_000,
      writtenAtMs: (await delays.get(key))?.writtenAtMs,
    };
    const names = Object.keys(wanted) as (keyof WaitingEntry)[];
    assertStored(
      found.map((entry) => Object.fromEntries(names.map((name) => [name, entry[name]]))),
      [wanted],
    );
  });

  test('list pages by due time and key, also between entries with one due time', async () => {
    const tied = ['a', 'b', 'c'];
    const { waitingDelays } = await holding(
      entryOf('last', { dueAtMs: futureMs + 1 }),
      ...tied.map((id) => entryOf(id)),
      entryOf('first', { dueAtMs: futureMs - 1 }),
    );
    const pages: (readonly WaitingEntry[])[] = [];
    while (pages.length < 3) {
      const after = pages.at(-1)?.at(-1);
      pages.push(await waitingDelays.list({ state: 'pending', limit: 2, after }, false));
    }
    const [a, b, c] = tied.map(ledgerKeyOf).sort();
    assertStored(pages.map(keysOf), [[ledgerKeyOf('first'), a], [b, c], [ledgerKeyOf('last')]]);
  });

  test('list with onlyDue leaves out what is not due by the store’s clock', async () => {
    const { waitingDelays, delays, put } = await holding(entryOf('old', { dueAtMs: pastMs }));
    const { nowMs } = await delays.look(ledgerKeyOf('old'));
    await put(entryOf('now', { dueAtMs: Math.floor(nowMs) }));
    await put(entryOf('later', { dueAtMs: Math.floor(nowMs) + 600_000 }));
    const due = (after?: WaitingEntry) =>
      waitingDelays.list({ state: 'pending', limit: 9, after }, true);
    const found = await due();
    assertStored(keysOf(found), ['old', 'now'].map(ledgerKeyOf));
    assertStored(keysOf(await due(found[0])), [ledgerKeyOf('now')]);
  });

  test('watch reports its range at once, and after an earlier entry is written', async () => {
    const { waitingDelays, put } = await holding(
      entryOf('skipped', { dueAtMs: pastMs }),
      entryOf('a'),
    );
    const after = { dueAtMs: pastMs, key: ledgerKeyOf('skipped') };
    const range: LedgerRange = { state: 'pending', limit: 1, after };
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    // A watch may call its listener several times for the same state.
    const reports = new Set<string>();
    const putOnce = lazy(() => put(entryOf('b', { dueAtMs: futureMs - 1 })));
    const onNext = (entries: readonly WaitingEntry[]) => {
      reports.add(keysOf(entries).join());
      if (keysOf(entries).join() === ledgerKeyOf('a')) putOnce().catch(reject);
      else resolve();
    };
    await promise.finally(waitingDelays.watch(range, onNext, reject));
    assertStored([...reports], ['a', 'b'].map(ledgerKeyOf));
  });

  test('due returns the marks that were due by a time, earliest first', async () => {
    const { taskMarks, plantMark } = await holding();
    for (const [id, atMs] of Object.entries({ a: 3_000, b: 1_000, c: 9_000 }))
      await plantMark(id, ledgerKeyOf(id), atMs);
    const [a, b] = ['a', 'b'].map((id) => ({ id, entryKey: ledgerKeyOf(id) }));
    assertStored([await taskMarks.due(3_000, 9), await taskMarks.due(3_000, 1)], [[b, a], [b]]);
  });

  test('remove deletes a mark, and accepts a missing mark', async () => {
    const { taskMarks, plantMark } = await holding();
    for (const id of ['a', 'b']) await plantMark(id, ledgerKeyOf(id), 1_000);
    for (const id of ['a', 'a']) await taskMarks.remove(id);
    assertStored(idsOf(await taskMarks.due(1_000, 9)), ['b']);
  });
}
