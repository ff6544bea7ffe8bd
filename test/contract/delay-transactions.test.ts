import { describe, expect, onTestFinished, test } from 'vitest';
import { neverScheduled } from '../../src/shared/delay/decide.ts';
import { ledgerKeyOf } from '../../src/shared/delay/ledger.ts';
import { firestoreDelayLedger } from '../../src/shared/firestore/delays.ts';
import { firestoreDelayTransactions } from '../../src/shared/firestore/task-marks.ts';
import { firestoreDatabases } from '../support/databases.ts';
import { patientSystem as system } from '../support/patient-system.ts';

const databases = await firestoreDatabases();
const entry = (id: string) => neverScheduled(id, Date.now(), 'op', 'incarnation');

function setUp() {
  const db = databases.open().client();
  const transactions = firestoreDelayTransactions(db, system.clock);
  return {
    db,
    transactions,
    ledger: firestoreDelayLedger(db, system.clock),
    marked: (id: string, dueAtMs: number) =>
      db.runTransaction(async (transaction) => transactions.setWithin(transaction, entry(id), `mark-${id}`, dueAtMs)),
    marksAt: async (nowMs: number) => (await transactions.marks(nowMs, 10)).map(({ id }) => id),
  };
}

describe('the ledger in a transaction', () => {
  test('reads what stands under each key, in their order, and the store’s clock where nothing does', async () => {
    const { db, transactions, marked } = setUp();
    await marked('read', 1_000);
    const [nothing, there] = await db.runTransaction((transaction) =>
      transactions.lookWithin(transaction, [ledgerKeyOf('nothing'), ledgerKeyOf('read')]),
    );
    expect(nothing).toEqual({ nowMs: expect.any(Number), stored: undefined });
    expect(there?.stored?.record).toMatchObject({ id: 'read' });
  });

  test('writes entry and mark with the transaction, or neither', async () => {
    const { db, transactions, ledger, marksAt } = setUp();
    const failing = db.runTransaction(async (transaction) => {
      transactions.setWithin(transaction, entry('neither'), 'mark-neither', 1_000);
      throw new Error('no');
    });
    await expect(failing).rejects.toThrow('no');
    expect(await ledger.get(ledgerKeyOf('neither'))).toBeUndefined();
    expect(await marksAt(2_000)).toEqual([]);
  });

  test('tells marks that are due, the longest due first', async () => {
    const { transactions, marked, marksAt } = setUp();
    await marked('late', 3_000);
    await marked('early', 1_000);
    await marked('not-yet', 9_000);
    expect(await marksAt(5_000)).toEqual(['mark-early', 'mark-late']);
    expect(await transactions.marks(5_000, 1)).toEqual([{ id: 'mark-early', entryKey: ledgerKeyOf('early'), attempts: 0 }]);
  });

  test('lets one of two callers claim a mark, which is due again later', async () => {
    const { transactions, marked, marksAt } = setUp();
    await marked('claimed', 1_000);
    const [one] = await transactions.marks(2_000, 1);
    const [same] = await transactions.marks(2_000, 1);
    if (!one || !same) throw new Error('no mark');
    expect(await Promise.all([transactions.claim(one, 60_000), transactions.claim(same, 60_000)]).then((won) => won.sort())).toEqual([
      false,
      true,
    ]);
    expect(await marksAt(59_999)).toEqual([]);
    expect(await transactions.marks(60_000, 1)).toMatchObject([{ attempts: 1 }]);
    await transactions.unmark('mark-claimed');
    await transactions.unmark('mark-claimed');
    expect(await marksAt(60_000)).toEqual([]);
  });

  test('tells when the next mark is due, now and at each change', async () => {
    const { transactions, marked } = setUp();
    const told: (number | undefined)[] = [];
    const stop = transactions.watch(
      5_000,
      (dueAtMs) => told.push(dueAtMs),
      () => {},
    );
    onTestFinished(stop);
    await expect.poll(() => told.length).toBeGreaterThan(0);
    await marked('watched', 7_000);
    await expect.poll(() => told.length).toBeGreaterThan(1);
    expect(told).toEqual([undefined, 7_000]);
  });
});
