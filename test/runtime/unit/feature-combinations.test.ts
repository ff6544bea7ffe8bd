import { describe, expect, test } from 'vitest';
import type { AnySubscribeOptions } from '../../../src/connect/api.ts';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import type { Delivered } from '../../../src/runtime/context/message.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

/** One process in virtual time, subscribed to `orders`. */
async function subscribed<Input = Delivered>(
  handle: (input: Input) => unknown,
  options: AnySubscribeOptions = {},
) {
  const service = virtualService({ redeliverMs: 100 });
  const { ptk } = service.start();
  const subscription = await service.settled(
    ptk.subscribe('orders', handle as never, options as never),
  );
  return Object.assign(service, { ptk, subscription });
}

describe.each([false, true])('transaction: %s', (transaction) => {
  test('retried dead letters keep custom keys derived from their sequence numbers', async () => {
    const handled: unknown[] = [];
    let isBroken = true;
    const { ptk, settled, advance } = await subscribed(
      ({ sequence }) => (isBroken ? deadLetter('refused', 'broken') : void handled.push(sequence)),
      { transaction, key: ({ stream, sequence }) => `${stream}#${sequence}` },
    );
    const payment = { text: 'pay 5', stream: 's' };
    await settled(ptk.publish('orders', [payment, payment, payment]));
    await advance(5_000);
    isBroken = false;
    expect(await settled(ptk.deadLetters.retry({}))).toBe(3);
    await advance(5_000);
    expect(handled.toSorted()).toEqual([1, 2, 3]);
  });

  test.each([undefined, 's'])(
    'a retry gets the original message although the handler changed it (stream: %s)',
    async (stream) => {
      const seen: string[] = [];
      const { ptk, settled, advance } = await subscribed(
        ({ attributes, data, text }) => {
          seen.push(`${text()} ${attributes.token}`);
          Reflect.deleteProperty(attributes, 'token');
          data.fill(120);
          return seen.length === 1 ? retry({ delayMs: 2_000 }) : undefined;
        },
        { transaction },
      );
      await settled(ptk.publish('orders', { text: 'abc', attributes: { token: 't' }, stream }));
      await advance(5_000);
      expect(seen).toEqual(['abc t', 'abc t']);
    },
  );

  test.each([
    ['waits', 1_000],
    ['is being claimed', 0],
  ])('a pause nacks a message that %s for its batch', async (_, pauseAfterMs) => {
    const calls: string[] = [];
    const { start, deliver, settled, advance, subscription } = await subscribed(
      () => void calls.push('paused'),
      {
        transaction,
        batch: { waitMs: 600_000 },
      },
    );
    await deliver('orders', [{ data: Buffer.from('a'), attributes: {} }]);
    await advance(pauseAfterMs);
    subscription.pause();
    await settled(
      start().ptk.subscribe('orders', () => void calls.push('other'), { transaction } as never),
    );
    await advance(5_000);
    expect(calls).toEqual(['other']);
  });
});

test('a batch fills again after a pause', async () => {
  const sizes: number[] = [];
  const { ptk, settled, advance, subscription } = await subscribed(
    ({ length }: Delivered[]) => void sizes.push(length),
    {
      batch: { waitMs: 2_000 },
    },
  );
  subscription.pause();
  subscription.resume();
  for (const text of 'ab') await settled(ptk.publish('orders', { text })).then(() => advance(500));
  await advance(2_000);
  expect(sizes).toEqual([2]);
});

test('pull.maxExtensionMs is rejected, with the option that replaces it', async () => {
  await expect(subscribed(() => {}, { pull: { maxExtensionMs: 60_000 } } as never)).rejects.toThrow(
    /no option pull.maxExtensionMs.*Use timeoutMs/,
  );
});
