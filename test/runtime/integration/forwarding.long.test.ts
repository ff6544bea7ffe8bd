import { describe, expect, test } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import type { Delivered, Outgoing } from '../../../src/runtime/context/message.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';

const time = manualTime(Date.UTC(2031, 0, 1));
const { emulator, connectedAnew, backlog } = connections({ time });

/** `test/fifo/integration/forwarded-order.test.ts` covers the attributes of the derived stream. */
const ofPosition = /^ptk-(stream|seq|epoch|source|origin-time)$/;

/**
 * Publishes `incoming`. Its handler publishes the messages that `mailsOf` returns, and then fails
 * on its first attempt. Resolves to the attributes of every message that the handler published.
 */
async function forwarded(incoming: Outgoing, mailsOf: (message: Delivered) => Outgoing[]) {
  const ptk = await connectedAnew();
  await createSubscription(ptk, 'mails');
  let runs = 0;
  await ptk.subscribe('orders', async (message) => {
    await ptk.publish('mails', mailsOf(message));
    if (++runs === 1) throw new Error('once more');
  });
  await ptk.publish('orders', {
    key: 'paid',
    text: 'paid',
    attributes: { tenant: 'a' },
    ...incoming,
  });
  await expect.poll(() => [runs, backlog('orders')]).toEqual([2, 0]);
  return emulator()
    .pubsub.messages(`projects/${ptk.projectId}/subscriptions/mails`)
    .map(({ message }) =>
      Object.fromEntries(
        Object.entries(message.attributes).filter(
          ([name]) =>
            !(message.attributes['ptk-stream']?.startsWith('s@mails~') && ofPosition.test(name)),
        ),
      ),
    );
}

describe.each([
  ['a plain message', {}],
  ['a message of a stream', { stream: 's' }],
])('the attributes of %s', (_, incoming) => {
  test.each([
    ['as they are', (attributes: Delivered['attributes']) => attributes],
    ['as a copy', (attributes: Delivered['attributes']) => ({ ...attributes })],
  ])(
    'forwarded %s give each new message its own key, which is stable across attempts',
    async (_, copy) => {
      const mails = await forwarded(incoming, ({ attributes }) =>
        ['a', 'b'].map((text) => ({ text, attributes: copy(attributes) })),
      );
      const [first, second] = mails;
      expect(first).toEqual({
        tenant: 'a',
        'ptk-key': expect.stringMatching(/^paid\/[\da-f]{16}$/),
      });
      expect(second).not.toEqual(first);
      expect(mails).toEqual(
        'stream' in incoming ? [first, second] : [first, second, first, second],
      );
    },
  );

  test('give each cancellation its own key, and no sequence number', async () => {
    const mails = await forwarded(incoming, ({ attributes }) =>
      ['a', 'b'].map((id) => ({ text: '', attributes: { ...attributes, 'ptk-cancel': id } })),
    );
    // Each cancellation is published by both handler attempts. Had they been given sequence
    // numbers, the second attempt would have published nothing.
    expect(mails.map((one) => one['ptk-cancel']).sort()).toEqual(['a', 'a', 'b', 'b']);
    expect(new Set(mails.map((one) => one['ptk-key'])).size).toBe(2);
  });

  test('do not override a key or due time that the handler sets', async () => {
    const own = { 'ptk-key': 'mail-2', 'ptk-deliver-at': '2040-01-01T00:00:00.000Z' };
    const mails = await forwarded(incoming, ({ attributes }) => [
      { key: 'mail-1', text: 'a', attributes },
      { text: 'b', attributes: { ...attributes, ...own } },
      { text: 'c', attributes: { 'ptk-key': attributes['ptk-key'] ?? '' } },
    ]);
    expect(mails.slice(0, 3)).toEqual(
      expect.arrayContaining([
        { tenant: 'a', 'ptk-key': 'mail-1' },
        { tenant: 'a', ...own },
        { 'ptk-key': 'paid' },
      ]),
    );
  });
});

test('a retry with the attribute ptk-key keeps that key while its first copy is being handled', async () => {
  const ptk = await connectedAnew();
  const message = { text: 'paid', attributes: { 'ptk-key': 'paid' } };
  const [entered, finish] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  await ptk.subscribe('orders', () => {
    entered.resolve();
    return finish.promise;
  });
  await ptk.publish('orders', message);
  await entered.promise;
  expect(await ptk.publish('orders', message).finally(finish.resolve)).toMatchObject({
    key: 'paid',
  });
});

test('a message delayed again with its received attributes runs again and counts its delays', async () => {
  const ptk = await connectedAnew();
  const counts: unknown[] = [];
  await ptk.subscribe('calls', async ({ data, attributes }) => {
    if (counts.length < 2) await ptk.publish('calls', { data, attributes, delayMs: 1_000 });
    counts.push(attributes['ptk-delay-count']);
  });
  await ptk.publish('calls', { key: 'call', text: 'call', delayMs: 1_000 });
  for (const length of [1, 2, 3]) {
    await time.advance(1_000);
    await expect.poll(() => counts).toHaveLength(length);
  }
  expect(counts).toEqual(['1', '2', '3']);
});

test('a handler cannot delay its message under its key, but its publisher can repeat its call', async () => {
  const ptk = await connectedAnew();
  const copy = (topic: string, key: string) =>
    ptk.publish(topic, { key, text: 'a', delayMs: 60_000 }).then(
      () => 'accepted',
      (error: Error) => error.message,
    );
  const copied = Promise.withResolvers<string[]>();
  const ended = Promise.withResolvers<void>();
  await ptk.subscribe('orders', async ({ key }) => {
    copied.resolve([
      await copy('mails', key),
      await copy('orders', 'b'),
      await copy('orders', key),
    ]);
    await ended.promise;
  });
  await ptk.publish('orders', { key: 'a', text: 'a' });
  const outcomes = [...(await copied.promise), await copy('orders', 'a')];
  ended.resolve();
  const refusal = expect.stringContaining('return retry({ delayMs })');
  expect(outcomes).toEqual(['accepted', 'accepted', refusal, 'accepted']);
});
