import { afterAll, describe, expect, test, vi } from 'vitest';
import { firestoreDelayTransactions } from '../../src/connect/task-marks.ts';
import { system } from '../../src/shared/core/time.ts';
import { neverScheduled } from '../../src/shared/delay/decide.ts';
import { ledgerKeyOf } from '../../src/shared/delay/ledger.ts';
import { firestoreClient } from '../../src/shared/firestore/client.ts';
import { firestoreDelayLedger } from '../../src/shared/firestore/delays.ts';
import { startBackend } from '../support/backend.ts';

const emulator = await startBackend();
vi.stubEnv('FIRESTORE_EMULATOR_HOST', emulator.env.FIRESTORE_EMULATOR_HOST ?? '');
const db = firestoreClient({ projectId: 'ptk-marks' });
const ledger = firestoreDelayLedger(db, system.clock);
const transactions = firestoreDelayTransactions(db, system.clock);
afterAll(async () => {
  await db.terminate();
  await emulator.close();
});

const entry = (id: string) => neverScheduled(id, Date.now(), 'op', 'incarnation');
const marked = async (id: string, dueAtMs: number) =>
  db.runTransaction(async (transaction) => transactions.setWithin(transaction, entry(id), `mark-${id}`, dueAtMs));
const marksAt = async (nowMs: number) => (await transactions.marks(nowMs, 10)).map(({ id }) => id);

describe('the ledger in a transaction', () => {
  test('reads what stands under each key, in their order, and the store’s clock where nothing does', async () => {
    await marked('read', 1_000);
    const [nothing, there] = await db.runTransaction((transaction) =>
      transactions.lookWithin(transaction, [ledgerKeyOf('nothing'), ledgerKeyOf('read')]),
    );
    expect(nothing).toEqual({ nowMs: expect.any(Number), stored: undefined });
    expect(there?.stored?.record).toMatchObject({ id: 'read' });
    await transactions.unmark('mark-read');
  });

  test('writes entry and mark with the transaction, or neither', async () => {
    const failing = db.runTransaction(async (transaction) => {
      transactions.setWithin(transaction, entry('neither'), 'mark-neither', 1_000);
      throw new Error('no');
    });
    await expect(failing).rejects.toThrow('no');
    expect(await ledger.get(ledgerKeyOf('neither'))).toBeUndefined();
    expect(await marksAt(2_000)).toEqual([]);
  });

  test('tells marks that are due, the longest due first', async () => {
    await marked('late', 3_000);
    await marked('early', 1_000);
    await marked('not-yet', 9_000);
    expect(await marksAt(5_000)).toEqual(['mark-early', 'mark-late']);
    expect(await transactions.marks(5_000, 1)).toEqual([{ id: 'mark-early', entryKey: ledgerKeyOf('early'), attempts: 0 }]);
    for (const id of ['late', 'early', 'not-yet']) await transactions.unmark(`mark-${id}`);
  });

  test('lets one of two callers claim a mark, which is due again later', async () => {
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
    const told: (number | undefined)[] = [];
    const stop = transactions.watch(
      5_000,
      (dueAtMs) => told.push(dueAtMs),
      () => {},
    );
    await expect.poll(() => told.length).toBeGreaterThan(0);
    await marked('watched', 7_000);
    await expect.poll(() => told.length).toBeGreaterThan(1);
    stop();
    expect(told).toEqual([undefined, 7_000]);
    await transactions.unmark('mark-watched');
  });
});
