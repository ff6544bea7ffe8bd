import { expect, test } from 'vitest';
import { manualTime } from '../../../../src/emulator/core/time.ts';
import {
  type CommitResult,
  createTransactions,
} from '../../../../src/emulator/firestore/transactions.ts';

const committed: CommitResult = {
  kind: 'committed',
  response: { writeResults: [], commitTime: { seconds: '1', nanos: 0 } },
};

/** Commits `count` transactions in sequence. Returns their ids, and the ids kept in the journal. */
function commitTransactions(count: number) {
  const time = manualTime(0);
  const kept = new Set<string>();
  const journal = {
    commit: () => {},
    remember: ({ id }: { id: string }) => void kept.add(id),
    forget: (id: string) => void kept.delete(id),
    erase: () => {},
  };
  const transactions = createTransactions({ time, journal, kept: [], whenEnded: () => {} });
  const commit = () => {
    const transaction = transactions.begin();
    transactions.end(transaction, committed);
    return transaction.id;
  };
  return { time, transactions, kept, commit, ids: Array.from({ length: count }, commit) };
}

test('the outcome of a transaction is remembered for ten minutes', async () => {
  const { time, transactions, kept, commit, ids } = commitTransactions(1);
  const [id = ''] = ids;
  await time.advance(599_999);
  commit();
  expect(transactions.outcomeOf(id)).toBe(committed);
  await time.advance(1);
  commit();
  expect(transactions.outcomeOf(id)).toBeUndefined();
  expect(kept.has(id)).toBe(false);
});

test('only the last 20,000 commit outcomes are kept, also in the journal', () => {
  expect(commitTransactions(20_000).kept.size).toBe(20_000);
  const { transactions, kept, ids } = commitTransactions(20_001);
  expect(transactions.outcomeOf(ids[0] ?? '')).toBeUndefined();
  expect(transactions.outcomeOf(ids[1] ?? '')).toBe(committed);
  expect(kept.size).toBe(20_000);
});
