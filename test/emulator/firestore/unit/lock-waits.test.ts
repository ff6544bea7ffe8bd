import { expect, onTestFinished, test } from 'vitest';
import { seededRandom } from '../../../../src/emulator/core/faults.ts';
import { noJournal } from '../../../../src/emulator/core/journal.ts';
import { manualTime } from '../../../../src/emulator/core/time.ts';
import { createDatabase } from '../../../../src/emulator/firestore/database.ts';
import { databaseJournal } from '../../../../src/emulator/firestore/journaled.ts';
import { integerOf } from '../../../../src/emulator/firestore/values.ts';
import type { Write } from '../../../../src/emulator/firestore/writes.ts';
import { seed } from '../../../support/runner/seed.ts';

const name = 'projects/p/databases/d';
const accounts = ['a', 'b', 'c', 'd'].map((id) => `${name}/documents/accounts/${id}`);

const setOf = (document: string, n: number): Write => ({
  operation: 'update',
  update: { name: document, fields: { n: integerOf(n) } },
  updateMask: null,
  updateTransforms: [],
  currentDocument: null,
});

test('concurrent transfers never deadlock or lose updates, and the oldest is never aborted', async () => {
  const database = createDatabase({
    name,
    // The clock stands still, so no timeout can end a deadlock.
    time: manualTime(),
    journal: databaseJournal(noJournal, name),
    lockTimeoutMs: 20_000,
    production: true,
    abortsNext: () => false,
  });
  onTestFinished(database.close);
  const random = seededRandom(seed);
  const pick = (count: number) => Math.floor(random() * count);
  const dawdle = async () => {
    for (let turns = pick(30); turns > 0; turns--) await Promise.resolve();
  };
  const balanceOf = async (account: string, transaction: Buffer = Buffer.alloc(0)) => {
    await dawdle();
    const value = await database.readWith({ transaction }, ({ get }) => get(account)?.fields.n);
    return value?.valueType === 'integerValue' ? Number(value.integerValue) : 0;
  };
  const expected = new Map(accounts.map((account) => [account, 0]));
  const open = new Set<number>();
  let [begun, aborts, mostWaiting] = [0, 0, 0];

  const transfer = async () => {
    const [from = '', to = ''] = accounts.toSpliced(pick(4), 1).toSpliced(pick(3), 1);
    const age = begun++;
    open.add(age);
    let transaction: Buffer = Buffer.alloc(0);
    for (let isDone = false; !isDone;) {
      const hasOlder = Math.min(...open) < age;
      transaction = database.begin({ readWrite: { retryTransaction: transaction } });
      try {
        const writes = [
          setOf(from, (await balanceOf(from, transaction)) - 1),
          setOf(to, (await balanceOf(to, transaction)) + 1),
        ];
        await dawdle();
        mostWaiting = Math.max(mostWaiting, database.waiting());
        await database.commit(writes, transaction);
        isDone = true;
      } catch (error) {
        expect([String(error), hasOlder]).toEqual([expect.stringContaining('contention'), true]);
        aborts += 1;
      }
    }
    open.delete(age);
    expected.set(from, (expected.get(from) ?? 0) - 1).set(to, (expected.get(to) ?? 0) + 1);
  };
  await Promise.all(
    Array.from({ length: 6 }, async () => {
      while (begun < 200) await transfer();
    }),
  );

  for (const account of accounts) expect(await balanceOf(account)).toBe(expected.get(account));
  expect(aborts).toBeGreaterThan(0);
  expect(mostWaiting).toBeGreaterThan(0);
  expect([database.waiting(), database.liveTransactions()]).toEqual([0, 0]);
});
