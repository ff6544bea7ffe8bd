import { expect, test } from 'vitest';
import { retry } from '../../../src/entry/index.ts';
import { virtualService } from '../../support/memory-runtimes.ts';

const minute = 60_000;
const day = 1_440 * minute;
const keyed = (key: string) => ({ data: Buffer.from(key), attributes: { 'ptk-key': key } });

test.each([false, true])(
  'a redelivery that runs and asks for a shorter wait advances its stored retry (transaction: %s)',
  async (transaction) => {
    const { start, settled, advance, deliver, redeliver, unacked } = virtualService();
    const process = start();
    const answers = [retry({ delayMs: day }), retry({ delayMs: minute })];
    let runs = 0;
    const handle = () => answers[runs++];
    await settled(process.ptk.subscribe('crm', handle, { transaction } as never));
    // The process dies between storing the message and its ack.
    process.afterCall = (what) => {
      if (!what.startsWith('the write of ptk-retries')) return undefined;
      process.isDead = true;
      return new Promise(() => {});
    };
    await deliver('crm', [keyed('a')]);
    await advance(1_000);
    const next = start();
    // As if the write of the wait to the dedup record had been lost.
    for (const { ref } of (await settled(next.firestore.collection('ptk-dedup').get())).docs) await settled(ref.delete());
    await settled(next.ptk.subscribe('crm', handle, { transaction } as never));
    redeliver();
    await advance(minute - 1_000);
    expect([runs, unacked()]).toEqual([2, 0]);
    await advance(3_000);
    expect(runs).toBe(3);
    expect((await settled(next.firestore.collection('ptk-retries').get())).size).toBe(0);
  },
);
