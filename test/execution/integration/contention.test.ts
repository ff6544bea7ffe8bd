import type { Transaction } from '@google-cloud/firestore';
import { describe, expect, test, vi } from 'vitest';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew } = connections();

describe.each([
  ['a message', undefined],
  ['a message of a stream', 's'],
])('a Firestore transaction of %s', (_, stream) => {
  test('names the transaction that it repeats, and so keeps its priority', async () => {
    const ptk = await connectedAnew();
    const requests = vi.spyOn(Object(ptk.firestore), 'requestStream');
    const client = Object(ptk.firestore);
    const { request } = client;
    let first: unknown;
    vi.spyOn(client, 'request').mockImplementation((...call) => {
      if (first !== undefined || !Object(call[1]).transaction) return request.apply(client, call);
      first = Object(call[1]).transaction;
      return Promise.reject(Object.assign(new Error('Too much contention'), { code: 10 }));
    });
    const total = ptk.firestore.doc('totals/revenue');
    let runs = 0;
    const add = async (_: unknown, { transaction }: { transaction: Transaction }) => {
      await transaction.get(total);
      transaction.set(total, { runs: ++runs });
    };
    await ptk.subscribe('orders', add, { transaction: true });
    await ptk.pubsub.topic('orders').publishMessage({
      data: Buffer.from('x'),
      attributes: stream ? { 'ptk-stream': stream, 'ptk-seq': '1', 'ptk-epoch': '1' } : {},
    });
    await expect.poll(async () => (await total.get()).data()).toEqual({ runs: 2 });
    const begun = requests.mock.calls.flatMap(
      ([, , request]) => Object(request).newTransaction?.readWrite ?? [],
    );
    expect(begun).toEqual([{}, { retryTransaction: first }]);
  });
});
