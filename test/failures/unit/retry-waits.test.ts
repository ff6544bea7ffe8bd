import { expect, test } from 'vitest';
import { retry } from '../../../src/entry/index.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const minute = 60_000;
const day = 1_440 * minute;
const keyed = (key: string) => ({ data: Buffer.from(key), attributes: { 'ptk-key': key } });

test.each([false, true])(
  'a redelivery can shorten the wait of its stored retry (transaction: %s)',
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
    // Deletes the dedup records, as if the write that recorded the retry's wait had been lost.
    for (const { ref } of (await settled(next.firestore.collection('ptk-dedup').get())).docs)
      await settled(ref.delete());
    await settled(next.ptk.subscribe('crm', handle, { transaction } as never));
    redeliver();
    await advance(minute - 1_000);
    expect([runs, unacked()]).toEqual([2, 0]);
    await advance(3_000);
    expect(runs).toBe(3);
    expect((await settled(next.firestore.collection('ptk-retries').get())).size).toBe(0);
  },
);

test.each([
  ['releases its claim', 500, true],
  ['keeps its claim', 5_000, false],
])(
  'a batch’s retry delay holds if a concurrent duplicate claims a key and %s',
  async (_, claimMs, isRecorded) => {
    const { start, settled, advance, deliver, redeliver, pause, unacked } = virtualService({
      callMs: 5,
      redeliverMs: 1_000,
    });
    const [process, other] = [start(), start()];
    const options = {
      transaction: true,
      retry: { attempts: 3 },
      batch: { size: 2 },
      consumer: 'crm',
    } as const;
    const calls: string[][] = [];
    const handle = async (messages: { text(): string }[]) => {
      if (calls.push(messages.map((message) => message.text())) > 1) return undefined;
      await deliver('copies', [keyed('a')]);
      await pause(100);
      return retry({ delayMs: minute });
    };
    await settled(process.ptk.subscribe('crm', handle, options));
    const copies = await settled(
      other.ptk.subscribe('copies', handle, { ...options, batch: { size: 1 } }),
    );
    // Pauses the subscription `copies` after the duplicate has claimed its key, but before the
    // duplicate reaches the handler.
    other.afterCall = (what) => {
      if (!what.startsWith('the commit of ptk-dedup')) return undefined;
      other.afterCall = () => undefined;
      copies.pause();
      return pause(claimMs);
    };
    await deliver('crm', [keyed('a'), keyed('b')]);
    await advance(10_000);
    const resumeCopy = () => {
      copies.resume();
      return advance(1_000).then(redeliver);
    };
    // The duplicate respects the retry's wait only if that wait was written to the dedup record.
    if (isRecorded) await resumeCopy();
    await advance(minute - 12_000);
    expect(calls).toEqual([['a', 'b']]);
    await advance(5_000);
    if (!isRecorded) await resumeCopy();
    await advance(5_000);
    // Compares sets, because both stored copies of a key are due at once, and the transaction that
    // loses the race runs again.
    expect([new Set(calls.slice(1).flat()), unacked()]).toEqual([new Set(['a', 'b']), 0]);
  },
);
