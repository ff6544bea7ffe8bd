import { once } from 'node:events';
import { describe, expect, test, vi } from 'vitest';
import type { SubscribeOptions } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import type { Delivered } from '../../../src/runtime/context/message.ts';
import type { Context } from '../../../src/shared/core/delivery.ts';
import { connections, recorder } from '../../support/setups/connected.ts';

const time = manualTime();
const { connectedAnew, backlog } = connections({ time });

const minute = 60_000;
const step = (text: string) => ({ key: text, text, stream: 's' });
const parksAtOnce = {
  fifo: { holdMs: 0 },
  pull: { sweepEveryMs: 1_000 },
} satisfies SubscribeOptions;

test('messages that arrive behind a parked message that fails do not use up its attempts', async () => {
  const ptk = await connectedAnew();
  await ptk.pubsub.createTopic('orders');
  // On the emulator's manual clock, redeliveries are delayed only if the subscription has a retry
  // policy.
  await ptk.pubsub.createSubscription('orders', 'billing', {
    retryPolicy: { minimumBackoff: { seconds: 1 } },
  });
  const status = () => ptk.streams.status('billing', 's');
  const bank = vi.fn(async () => {}).mockRejectedValue(new Error('down'));
  const { got, handle, until } = recorder();
  await ptk.subscribe(
    'billing',
    (message) => (message.text() === 'pay' ? bank() : handle(message)),
    parksAtOnce,
  );
  for (const message of [{ ...step('open'), delayMs: minute }, step('pay')])
    await ptk.publish('orders', message);
  await expect.poll(status).toMatchObject({ parked: 1 });
  await time.advance(minute);
  await expect.poll(status).toMatchObject({ last: 1, attempts: 1, heldMs: 0 });

  const behind = Array.from({ length: 12 }, (_, n) => `item-${n}`);
  for (const [index, text] of behind.entries()) {
    await ptk.publish('orders', step(text));
    await expect.poll(status).toMatchObject({ parked: index + 2, heldMs: 0 });
  }
  expect([bank.mock.calls.length, await status()]).toMatchObject([1, { attempts: 1, parked: 13 }]);

  bank.mockResolvedValue();
  await time.advance(2 * minute);
  await until(13);
  expect([bank.mock.calls.length, got]).toEqual([2, ['open', ...behind]]);
});

test('a stream is listed as blocked by a lost message, but not by a delayed message', async () => {
  const ptk = await connectedAnew();
  await ptk.publish('orders', { key: 'missed', text: 'missed', stream: 'lost' });
  await ptk.subscribe('billing', () => {}, { topic: 'orders', fifo: { holdMs: 0, startAt: 1 } });
  for (const message of [
    step('open'),
    { ...step('remind'), delayMs: 1_440 * minute },
    step('close'),
  ])
    await ptk.publish('orders', message);
  await ptk.publish('orders', { key: 'next', text: 'next', stream: 'lost' });
  await expect.poll(() => ptk.streams.status('billing', 's')).toMatchObject({ last: 1, parked: 1 });
  await expect.poll(() => ptk.streams.status('billing', 'lost')).toMatchObject({ parked: 1 });
  await time.advance(10 * minute);
  expect((await ptk.streams.blocked()).map(({ stream }) => stream)).toEqual(['lost']);
});

test('a parked message runs only in the handler of its own subscription, though another one has the same consumer', async () => {
  const ptk = await connectedAnew();
  const [orders, refunds] = [recorder(), recorder()];
  const shared = { ...parksAtOnce, consumer: 'billing', retry: { attempts: 1, minMs: 0 } };
  await ptk.subscribe('orders', orders.handle, shared);
  const failing = await ptk.subscribe('refunds', () => Promise.reject(new Error('down')), shared);
  await ptk.publish('refunds', step('refund'));
  await expect
    .poll(() => ptk.streams.status('refunds', 's'))
    .toMatchObject({ state: 'blocked', parked: 1, heldMs: 0 });
  await expect.poll(() => backlog('refunds')).toBe(0);
  await failing.close();

  // `resume` waits only for the subscription that it names, and runs no message of the other one.
  expect(await ptk.streams.resume('orders', 's')).toMatchObject({ kind: 'done' });
  expect(orders.got).toEqual([]);
  await time.advance(2 * minute);
  await ptk.subscribe('refunds', refunds.handle, shared);
  await expect.poll(() => [orders.got, refunds.got]).toEqual([[], ['refund']]);
});

type Handler = (message: Delivered, context: Context) => Promise<void>;

/** Blocks the stream `s` at its first message. From then on the subscription runs `handle`. */
async function blockedStream(handle: Handler, options?: Omit<SubscribeOptions, 'transaction'>) {
  const ptk = await connectedAnew();
  const handler = vi.fn(handle).mockRejectedValueOnce(new Error('down'));
  const subscription = await ptk.subscribe('billing', handler, {
    topic: 'orders',
    retry: { attempts: 1, minMs: 0 },
    ...options,
  });
  await ptk.publish('orders', step('pay'));
  await expect
    .poll(() => ptk.streams.status('billing', 's'))
    .toMatchObject({ state: 'blocked', heldMs: 0 });
  await expect.poll(() => backlog('billing')).toBe(0);
  return { ptk, subscription, handler };
}

describe('a handler that a command starts', () => {
  test('has ended when close resolves: its signal aborts after closeTimeoutMs', async () => {
    let hasEnded = false;
    const untilAborted: Handler = async (_, { signal }) => {
      await once(signal, 'abort');
      hasEnded = true;
    };
    const { ptk, subscription, handler } = await blockedStream(untilAborted, {
      pull: { closeTimeoutMs: 0 },
    });
    const resumed = ptk.streams.resume('billing', 's');
    await expect.poll(() => handler.mock.calls.length).toBe(2);
    const closed = subscription.close();
    await time.advance(1);
    await closed;
    expect(hasEnded).toBe(true);
    expect(await resumed).toMatchObject({ kind: 'done' });
  });

  test('does not begin once close was called', async () => {
    const { ptk, subscription, handler } = await blockedStream(async () => {});
    const [resumed] = await Promise.all([ptk.streams.resume('billing', 's'), subscription.close()]);
    expect([resumed.kind, handler.mock.calls.length]).toEqual(['done', 1]);
  });

  test('waits for a concurrency slot without blocking the command', async () => {
    const events: string[] = [];
    const { ptk } = await blockedStream(
      async (message) => {
        if (message.text() === 'resume') await ptk.streams.resume('billing', 's');
        events.push(message.text());
      },
      { concurrency: 1 },
    );
    await ptk.publish('orders', { text: 'resume' });
    await expect.poll(() => events).toEqual(['resume', 'pay']);
  });
});
