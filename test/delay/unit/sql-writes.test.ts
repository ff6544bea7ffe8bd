import { expect, test } from 'vitest';
import { createDelaysWithin } from '../../../src/shared/delay/transactional.ts';
import { sqlDatabase, sqlDelayTransactions } from '../../support/fakes/sql-like-stores.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';

const request = {
  id: 'order-7',
  dueAtMs: 60_000,
  when: { inMs: 60_000 },
  target: 'final',
  key: 'k',
  message: { data: Buffer.from('x'), attributes: {} },
};

function setUp() {
  const db = sqlDatabase();
  const { parts } = setUpDelay();
  const delays = createDelaysWithin({
    ...parts,
    storeTimeoutMs: 1_000,
    delayTransactions: sqlDelayTransactions,
    streams: { setWithin: expect.unreachable as never },
  });
  const write = () =>
    db.transaction(async (transaction) => {
      const [found = expect.unreachable()] = await delays.look(transaction, [request.id]);
      return delays.write(transaction, [{ found, request }]);
    });
  return { db, write };
}

test('write resolves once the entry is in the transaction', async () => {
  const { db, write } = setUp();
  const [{ record } = expect.unreachable()] = await write();
  expect(db.rows('')).toEqual([record]);
});

test('an asynchronous write that fails rolls the transaction back', async () => {
  const { db, write } = setUp();
  db.hooks.before = (statement) =>
    statement.startsWith('delay/') && Promise.reject(new Error('refused'));
  await expect(write()).rejects.toThrow('refused');
  expect(db.rows('')).toEqual([]);
});
