import { expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

test.each([false, true])(
  'parked messages continue after a brief pause during a run (transaction: %s)',
  async (transaction) => {
    const { start, settled, advance } = virtualService({ callMs: 50, redeliverMs: 100 });
    const { ptk } = start();
    const handled: string[] = [];
    let isBroken = true;
    const handle = ({ text }: { text(): string }) => {
      if (isBroken) throw new Error('503');
      handled.push(text());
    };
    const options = {
      transaction,
      rate: { perSecond: 1 },
      retry: { attempts: 1 },
      fifo: { holdMs: 0 },
      pull: { sweepEveryMs: 3_600_000 },
    };
    const subscription = await settled(ptk.subscribe('orders', handle, options as never));
    for (const text of 'abc') await settled(ptk.publish('orders', { text, stream: 's' }));
    await advance(10_000);
    isBroken = false;
    void ptk.streams.resume('orders', 's');
    while (handled.length === 0) await advance(100);
    await advance(500);
    subscription.pause();
    subscription.resume();
    await advance(10_000);
    expect(handled).toEqual([...'abc']);
  },
);
