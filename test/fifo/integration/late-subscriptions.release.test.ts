import { describe, expect, test } from 'vitest';
import type { SubscribeOptions, Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/entry/emulator.ts';
import type { Outgoing } from '../../../src/runtime/context/message.ts';
import { onFirestore } from '../../support/databases/database-under-test.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';

const { backlog, connectedAnew, emulator, waitingKeys } = connections({ time: manualTime() });

const minute = 60_000;
const options = {
  topic: 'orders',
  fifo: { holdMs: 0 },
  pull: { sweepEveryMs: 1_000 },
} satisfies SubscribeOptions;
const messageOf = (text: string) => ({
  key: text,
  text,
  stream: 's',
  attributes: { type: text.replace(/\d+$/, '') },
});
const statusOf = (ptk: Toolkit) => ptk.streams.status('late', 's');

/** Publishes the texts, and resolves once their outbox entries are marked as published. */
async function publish(ptk: Toolkit, ...texts: string[]): Promise<void> {
  await ptk.publish('orders', texts.map(messageOf));
  await expect
    .poll(storedIn(ptk, 'outbox').records)
    .not.toContainEqual(expect.objectContaining({ state: 'pending' }));
}

/**
 * Sends a message with this sequence number directly to the topic, to simulate a late delivery by
 * Pub/Sub.
 */
async function deliver(ptk: Toolkit, text: string, sequence: number): Promise<void> {
  const epoch = String((await storedIn(ptk, 'streams').records())[0]?.epoch);
  const origin = new Date(Number(epoch)).toISOString();
  const attributes = {
    'ptk-key': text,
    'ptk-stream': 's',
    'ptk-seq': String(sequence),
    'ptk-epoch': epoch,
    'ptk-origin-time': origin,
  };
  await ptk.pubsub.topic('orders').publishMessage({ data: Buffer.from(text), attributes });
}

describe('a subscription that is added later', () => {
  test('joins a running stream at once, and dead-letters an earlier message that arrives late', async () => {
    const ptk = await connectedAnew();
    await publish(ptk, ...Array.from({ length: 12 }, (_, n) => `old${n}`));
    const { got, handle, until } = recorder();
    await ptk.subscribe('late', handle, options);
    await publish(ptk, 'a', 'b');
    await until(2);
    await deliver(ptk, 'old3', 4);
    await expect.poll(() => waitingKeys('dead-letters')).toEqual(['old3']);
    expect(got).toEqual(['a', 'b']);
  });

  test('waits for an earlier message that is still delayed, and skips the other earlier messages', async () => {
    const ptk = await connectedAnew();
    await publish(ptk, 'old1');
    await ptk.publish('orders', {
      ...messageOf('cancelled'),
      id: 'cancelled',
      delayMs: 60 * minute,
    });
    await ptk.delays.cancel('cancelled');
    await ptk.publish('orders', { ...messageOf('delayed'), delayMs: minute });
    await publish(ptk, 'old2');
    await emulator().time.advance(10);
    const { got, handle, until } = recorder();
    await ptk.subscribe('late', handle, options);
    await publish(ptk, 'a');
    await expect.poll(() => statusOf(ptk)).toMatchObject({ last: 2, parked: 1 });
    await emulator().time.advance(minute);
    await until(2);
    expect(got).toEqual(['delayed', 'a']);
  });

  test.each([false, true])(
    'joins after a late duplicate of an earlier message, with transaction: %s',
    async (transaction) => {
      const ptk = await connectedAnew();
      await publish(ptk, 'old1');
      await publish(ptk, 'old2');
      await emulator().time.advance(minute);
      const { got, handle, until } = recorder();
      await ptk.subscribe('late', handle, { ...options, transaction });
      await deliver(ptk, 'old1', 1);
      await expect.poll(() => statusOf(ptk)).toMatchObject({ last: 1 });
      await publish(ptk, 'a');
      await until(2);
      expect(got).toEqual(['old1', 'a']);
    },
  );

  // Firestore only: Postgres does not support the `compact` mode of numbering a stream.
  if (onFirestore)
    test('joins a compact stream that was published to a moment ago, without time passing', async () => {
      const ptk = await connectedAnew({ numbering: 'compact' });
      await publish(ptk, 'old');
      const { got, handle, until } = recorder();
      await ptk.subscribe('late', handle, { topic: 'orders', fifo: { holdMs: 30_000 } });
      await publish(ptk, 'a');
      await until(1);
      expect(got).toEqual(['a']);
    });

  test('with a startAt waits for that sequence number', async () => {
    const ptk = await connectedAnew();
    await publish(ptk, 'old');
    await ptk.subscribe('late', () => {}, { ...options, fifo: { holdMs: 0, startAt: 1 } });
    await publish(ptk, 'a');
    await expect.poll(() => statusOf(ptk)).toMatchObject({ state: 'unknown', parked: 1 });
  });

  test('is listed as blocked after its own gapTimeoutMs', async () => {
    const ptk = await connectedAnew();
    await publish(ptk, 'old');
    await ptk.subscribe('late', () => {}, {
      ...options,
      fifo: { holdMs: 0, startAt: 1, gapTimeoutMs: minute },
    });
    await publish(ptk, 'a');
    await expect.poll(() => statusOf(ptk)).toMatchObject({ parked: 1 });
    expect(await ptk.streams.blocked()).toEqual([]);
    await emulator().time.advance(minute);
    expect(await ptk.streams.blocked()).toMatchObject([{ stream: 's' }]);
  });

  describe('and was created before its first subscribe', () => {
    async function subscribedLate() {
      const ptk = await connectedAnew();
      await publish(ptk, 'old');
      await emulator().time.advance(minute);
      await createSubscription(ptk, 'late', 'orders');
      const recorded = recorder();
      await ptk.subscribe('late', recorded.handle, options);
      await publish(ptk, 'a');
      await expect.poll(() => statusOf(ptk)).toMatchObject({ state: 'unknown', parked: 1 });
      await expect.poll(() => waitingKeys('late')).toEqual([]);
      return { ptk, ...recorded };
    }

    test('handles an earlier message that its backlog delivers late', async () => {
      const { ptk, got, until } = await subscribedLate();
      await emulator().time.advance(2 * minute);
      await deliver(ptk, 'old', 1);
      await until(2);
      expect(got).toEqual(['old', 'a']);
    });

    test('joins once its backlog has been quiet for gapTimeoutMs', async () => {
      const { got, until } = await subscribedLate();
      await emulator().time.advance(7 * minute);
      await until(1);
      expect(got).toEqual(['a']);
    });
  });
});

describe('a subscription with a filter', () => {
  async function filteredBy(filter: string) {
    const ptk = await connectedAnew();
    await ptk.pubsub.createTopic('orders');
    await ptk.pubsub.createSubscription('orders', 'late', { filter });
    return ptk;
  }

  test.each([0, 5_000])(
    'skips excluded messages at once, without a sweep, with holdMs %i',
    async (holdMs) => {
      const ptk = await filteredBy('attributes.type = "paid"');
      const { got, handle, until } = recorder();
      await ptk.subscribe('late', handle, { fifo: { holdMs } });
      await publish(
        ptk,
        'viewed1',
        'paid1',
        'viewed2',
        'viewed3',
        'paid2',
        'paid3',
        'viewed4',
        'paid4',
      );
      await until(4);
      expect(got).toEqual(['paid1', 'paid2', 'paid3', 'paid4']);
    },
  );

  test.each<[string, (ptk: Toolkit, message: Outgoing) => Promise<unknown>]>([
    ['that still waits', async () => {}],
    ['that was released', () => emulator().time.advance(2 * minute)],
    ['that was cancelled', (ptk) => ptk.delays.cancel('delayed')],
    [
      'whose data was replaced',
      (ptk, message) => ptk.publish('orders', { ...message, text: 'other' }),
    ],
  ])('skips an excluded delayed message %s', async (_, then) => {
    const ptk = await filteredBy('attributes.type = "paid"');
    const { got, handle, until } = recorder();
    await ptk.subscribe('late', handle, options);
    await emulator().time.advance(minute);
    const message = { ...messageOf('viewed'), id: 'delayed', delayMs: minute };
    await ptk.publish('orders', message);
    await then(ptk, message);
    await publish(ptk, 'paid');
    await until(1);
    expect(got).toEqual(['paid']);
  });

  test.each([
    ['viewed', 'paid', ['delayed', 'paid']],
    ['paid', 'viewed', ['paid']],
  ])(
    'uses the latest attributes of a replaced delayed message: %s, then %s',
    async (first, then, handled) => {
      const ptk = await filteredBy('attributes.type = "paid"');
      for (const type of [first, then])
        await ptk.publish('orders', {
          ...messageOf('delayed'),
          attributes: { type },
          delayMs: minute,
        });
      const { got, handle, until } = recorder();
      await ptk.subscribe('late', handle, options);
      await publish(ptk, 'paid');
      await expect.poll(() => backlog('late')).toBe(0);
      await emulator().time.advance(minute);
      await until(handled.length);
      expect(got).toEqual(handled);
    },
  );

  test('skips sequence numbers whose outbox entries have expired', async () => {
    const ptk = await filteredBy('attributes.type = "paid"');
    const { got, handle, until } = recorder();
    await ptk.subscribe('late', handle, options);
    await emulator().time.advance(minute);
    await publish(ptk, 'paid1', 'viewed1', 'viewed2');
    await until(1);
    await expect.poll(() => backlog('late')).toBe(0);
    await emulator().time.advance(9 * 1_440 * minute);
    await storedIn(ptk, 'outbox').clear();
    await publish(ptk, 'viewed3', 'paid2');
    await until(2);
    expect(got).toEqual(['paid1', 'paid2']);
  });

  test('on ptk-key skips messages with other keys', async () => {
    const ptk = await filteredBy('hasPrefix(attributes."ptk-key", "paid")');
    const { got, handle, until } = recorder();
    await ptk.subscribe('late', handle, options);
    await publish(ptk, 'viewed', 'paid');
    await until(1);
    expect(got).toEqual(['paid']);
  });

  test('skips an excluded delayed message before its due time', async () => {
    const ptk = await filteredBy('attributes.type = "paid"');
    await ptk.publish('orders', { ...messageOf('viewed'), delayMs: 60 * minute });
    await publish(ptk, 'paid');
    const { got, handle } = recorder();
    await ptk.subscribe('late', handle, options);
    await expect.poll(() => got).toEqual(['paid']);
  });

  test('receives the tombstone of a cancelled message that matches the filter', async () => {
    const ptk = await filteredBy('attributes.type = "paid"');
    await ptk.publish('orders', { ...messageOf('paid1'), id: 'first', delayMs: minute });
    await ptk.delays.cancel('first');
    expect(waitingKeys('late')).toEqual(['paid1']);
    const { got, handle, until } = recorder();
    await ptk.subscribe('late', handle, options);
    await publish(ptk, 'paid2');
    await until(1);
    expect(got).toEqual(['paid2']);
  });

  test('skips nothing while another subscription of its consumer may still start', async () => {
    const ptk = await filteredBy('attributes.type = "paid"');
    await ptk.pubsub.createSubscription('orders', 'rest', { filter: 'attributes.type != "paid"' });
    await publish(ptk, 'paid1', 'viewed', 'paid2');
    const { got, handle, until } = recorder();
    await ptk.subscribe('late', handle, { ...options, consumer: 'billing' });
    await expect.poll(() => backlog('late')).toBe(0);
    await ptk.subscribe('rest', handle, { ...options, consumer: 'billing' });
    await until(3);
    expect(got).toEqual(['paid1', 'viewed', 'paid2']);
  });

  test('does not skip messages that another subscription of its consumer receives', async () => {
    const ptk = await filteredBy('attributes.type = "paid"');
    await ptk.pubsub.createSubscription('orders', 'rest', { filter: 'attributes.type != "paid"' });
    const { got, handle, until } = recorder();
    const subscribeRest = () => ptk.subscribe('rest', handle, { ...options, consumer: 'late' });
    await (await subscribeRest()).close();
    await ptk.subscribe('late', handle, options);
    await ptk.publish('orders', [{ ...messageOf('viewed'), delayMs: minute }]);
    await publish(ptk, 'paid');
    await expect.poll(() => statusOf(ptk)).toMatchObject({ last: 0, parked: 1 });
    await subscribeRest();
    await emulator().time.advance(minute);
    await until(2);
    expect(got).toEqual(['viewed', 'paid']);
  });
});
