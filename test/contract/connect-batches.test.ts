import { createClient } from 'redis';
import { describe, expect, inject, onTestFinished, test } from 'vitest';
import { addUpPayments } from '../../examples/batch-transaction.ts';
import { loadRows } from '../../examples/batches.ts';
import { redisClientOptions } from '../../src/shared/redis/client.ts';
import { connections, recorder } from '../support/connected.ts';

const { connectedAnew, backlog } = connections();

/** Only a full batch starts. */
const waitMs = 600_000;
const rows = (count: number, stream?: string) => Array.from({ length: count }, (_, n) => ({ key: `${stream}-${n}`, stream, json: n }));

describe('batches', () => {
  test('of 250 fill with the default concurrency, from a stream and from messages without one', async () => {
    const ptk = await connectedAnew();
    const calls: string[][] = [];
    await ptk.subscribe('rows', (messages, { idempotencyKeyOf }) => void calls.push(messages.map(idempotencyKeyOf)), {
      transaction: true,
      batch: { size: 250, waitMs },
    });
    await ptk.publish('rows', [...rows(50, 's'), ...rows(200)]);
    await expect.poll(() => backlog('rows')).toBe(0);
    expect(calls.map(({ length }) => length)).toEqual([250]);
    expect(calls[0]?.filter((key) => key.startsWith('s-'))).toEqual(rows(50, 's').map(({ key }) => key));
  });

  test('with the keys in Redis hold no duplicates, and streams in order', async () => {
    const redis = await createClient(redisClientOptions({ url: inject('redisUrl') })).connect();
    const ptk = await connectedAnew({ redis });
    onTestFinished(() => ptk.close().then(() => redis.destroy()));
    const got: string[] = [];
    await ptk.subscribe('rows', (messages, { idempotencyKeyOf }) => void got.push(...messages.map(idempotencyKeyOf)), {
      consumer: ptk.projectId,
      batch: { size: 20, waitMs: 20 },
    });
    await ptk.publish('rows', rows(10));
    await ptk.publish('rows', [...rows(20), ...rows(20, 's')]);
    await expect.poll(() => backlog('rows')).toBe(0);
    expect([got.length, new Set(got).size]).toEqual([40, 40]);
    expect(got.filter((key) => key.startsWith('s-'))).toEqual(rows(20, 's').map(({ key }) => key));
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
