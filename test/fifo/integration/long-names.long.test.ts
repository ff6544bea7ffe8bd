import { expect, test } from 'vitest';
import { numberings } from '../../support/databases/database-under-test.ts';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew } = connections();

const streams = ['顧'.repeat(165), `${'顧'.repeat(341)}x`, '/'.repeat(1_024), '\0%\n~'.repeat(256)];

test.each(numberings.flatMap((numbering) => [true, false].map((one) => [numbering, one] as const)))(
  'streams with names of up to 1,024 bytes are ordered, blocked and resumed (%s, transaction: %s)',
  async (numbering, transaction) => {
    const ptk = await connectedAnew({ numbering });
    const handled = new Map(streams.map((stream) => [stream, [] as string[]]));
    let isDown = true;
    await ptk.subscribe(
      'orders',
      (message) => {
        if (isDown && message.text() === 'paid') throw new Error('down');
        handled.get(message.stream ?? '')?.push(message.text());
      },
      {
        consumer: 'c'.repeat(256),
        transaction: transaction as false,
        retry: { attempts: 1 },
        fifo: { holdMs: 0 },
      },
    );
    const messagesOf = (text: string) =>
      streams.map((stream, index) => ({ stream, key: `${text}-${index}`, text }));
    await ptk.publish('orders', messagesOf('placed'));
    await ptk.transaction((one) => ptk.publish('orders', messagesOf('paid'), { transaction: one }));
    await ptk.publish('orders', messagesOf('sent'));
    const blocked = async () => (await ptk.streams.blocked()).map(({ stream }) => stream).sort();
    await expect.poll(blocked).toEqual(streams.toSorted());

    isDown = false;
    expect(await ptk.streams.resumeAll('orders')).toBe(streams.length);
    await expect
      .poll(() => [...handled.values()])
      .toEqual(streams.map(() => ['placed', 'paid', 'sent']));
  },
);
