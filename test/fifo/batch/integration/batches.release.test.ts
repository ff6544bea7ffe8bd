import { describe, expect, test } from 'vitest';
import { addUpPayments } from '../../../../examples/batch-transaction.ts';
import { loadRows } from '../../../../examples/batches.ts';
import { onFirestore } from '../../../support/databases/database-under-test.ts';
import { connections, recorder } from '../../../support/setups/connected.ts';

const { connectedAnew, backlog } = connections();

/** The wait for a batch to fill is so long that, in these tests, only a full batch is handled. */
const waitMs = 600_000;
const rows = (count: number, stream?: string) =>
  Array.from({ length: count }, (_, n) => ({ key: `${stream}-${n}`, stream, json: n }));

describe('batches', () => {
  test('of 250 fill with the default concurrency, from a stream and from messages without one', async () => {
    const ptk = await connectedAnew();
    const calls: string[][] = [];
    await ptk.subscribe(
      'rows',
      (messages, { idempotencyKeyOf }) => void calls.push(messages.map(idempotencyKeyOf)),
      {
        transaction: true,
        batch: { size: 250, waitMs },
      },
    );
    await ptk.publish('rows', [...rows(50, 's'), ...rows(200)]);
    await expect.poll(() => backlog('rows')).toBe(0);
    expect(calls.map(({ length }) => length)).toEqual([250]);
    expect(calls[0]?.filter((key) => key.startsWith('s-'))).toEqual(
      rows(50, 's').map(({ key }) => key),
    );
  });
});

describe('the examples of batches', () => {
  test('insert each row once, after the warehouse has recovered', async () => {
    const ptk = await connectedAnew();
    const inserted: unknown[] = [];
    let calls = 0;
    const subscribed = await loadRows(ptk, {
      async insert(given) {
        if (++calls === 1) return 'overloaded';
        inserted.push(...given);
        return 'inserted';
      },
    });
    await ptk.publish('rows', rows(3, 's'));
    await expect.poll(() => inserted.length).toBe(3);
    await subscribed.close();
    expect(inserted).toEqual(rows(3, 's').map(({ key, json }) => ({ insertId: key, json })));
  });

  // Firestore only, because the example code in this test writes with Firestore's client.
  if (onFirestore)
    test('add up payments, with a receipt for each', async () => {
      const ptk = await connectedAnew();
      const receipts = recorder();
      await ptk.subscribe('receipts', receipts.handle);
      await addUpPayments(ptk);
      await ptk.publish(
        'payments',
        [100, 20, 3, 20].map((cents) => ({ key: `payment-${cents}`, json: { cents } })),
      );
      await receipts.until(3);
      expect((await ptk.firestore.doc('totals/payments').get()).data()).toEqual({ cents: 123 });
    });
});

describe.each([false, true])('batches with other options, transaction: %s', (transaction) => {
  async function subscribed(options: object, answer: (calls: number) => unknown = () => {}) {
    const ptk = await connectedAnew();
    const calls: number[][] = [];
    const handle = (messages: { value: number }[]) =>
      answer(calls.push(messages.map(({ value }) => value).sort()));
    const subscription = await ptk.subscribe('rows', handle, {
      transaction: transaction as true,
      batch: { size: 3, waitMs },
      ...options,
    });
    return { ptk, calls, subscription };
  }

  test('fill although the rate is below their size', async () => {
    const { ptk, calls } = await subscribed({ rate: { perSecond: 0.05 } });
    await ptk.publish('rows', rows(3));
    await expect.poll(() => calls).toEqual([[0, 1, 2]]);
  });

  test.each([undefined, 's'])('do not start during a pause, stream: %s', async (stream) => {
    const { ptk, calls, subscription } = await subscribed(
      { concurrency: 1 },
      (count) => count === 1 && subscription.pause(),
    );
    await ptk.publish('rows', rows(6, stream));
    await expect.poll(() => calls).toHaveLength(1);
    await ptk.settled();
    expect(calls).toHaveLength(1);
    subscription.resume();
    await expect.poll(() => calls.flat().sort()).toEqual([0, 1, 2, 3, 4, 5]);
  });

  test('hold duplicates in shadow mode, which counts them', async () => {
    const { ptk, calls } = await subscribed({ shadow: true, batch: { size: 3, waitMs: 0 } });
    for (const count of [1, 2]) {
      await ptk.publish('rows', rows(1));
      await expect.poll(() => [calls.length, backlog('rows')]).toEqual([count, 0]);
    }
    expect((await ptk.health()).subscriptions).toMatchObject([{ shadow: { duplicates: 1 } }]);
  });
});

test.each([
  [
    { transaction: true, rate: { perSecond: 0.01 } },
    'with batch and transaction it must be from 0.05 to 10000',
  ],
  [
    { concurrency: 2, rate: { perSecond: 0.01 } },
    'concurrency is 2; with batch at this rate.perSecond it must be from 1 to 1',
  ],
])('batches refuse a rate for which they would wait too long: %j', async (options, text) => {
  await expect(
    (await connectedAnew()).subscribe('rows', () => {}, { batch: {}, ...options } as never),
  ).rejects.toThrow(text);
});
