import { describe, expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { deadLetter } from '../../../src/entry/index.ts';
import type { Delivered, Parsed } from '../../../src/runtime/context/message.ts';
import type { SentMessage } from '../../../src/runtime/publish/send.ts';
import { collected } from '../../support/data/collected.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew } = connections();

/** Billing and stock each send an event with the same body for the order `k`. */
async function sendTwoEvents(
  ptk: Toolkit,
  fieldsOf: (sender: string) => Partial<SentMessage> = () => ({}),
) {
  for (const type of ['billing', 'stock']) {
    const event = { topic: 'events', json: 17, attributes: { type }, ...fieldsOf(type) };
    await ptk.subscribe(type, (_, { send }) => send(event), { topic: 'orders', transaction: true });
  }
  await ptk.publish('orders', { key: 'k', json: 17 });
  await ptk.settled();
}

/** Records the idempotency key of every handler call, and counts the calls that took effect. */
async function consume(ptk: Toolkit, name: string, transaction: boolean, isBatch: boolean) {
  const calls = new Set<string>();
  const received = new Map<unknown, { data: Uint8Array; attributes: Record<string, string> }>();
  let count = 0;
  const handle = async (input: Delivered | Delivered[], context: Parsed) => {
    for (const message of [input].flat()) {
      const { data, attributes } = message;
      calls.add(
        `${attributes.type} ${isBatch ? context.idempotencyKeyOf(message) : context.idempotencyKey}`,
      );
      received.set(attributes.type, { data, attributes });
      if (transaction)
        await userData(ptk).create(`${name}/${attributes.type}`, {}, context.transaction);
      count += 1;
    }
  };
  await ptk.subscribe(name, handle, {
    topic: 'events',
    transaction,
    ...(isBatch && { batch: { size: 2, waitMs: 0 } }),
  } as never);
  return { calls, received, count: () => count };
}

describe('two consumers that send for one message', () => {
  test.each([
    ['without a stream', () => ({})],
    ['with different bodies', (sender: string) => ({ json: sender })],
    ['in one stream', () => ({ stream: 's' })],
    ['in two streams', (sender: string) => ({ stream: sender })],
  ])('have both events handled once, with different idempotency keys: %s', async (_, fieldsOf) => {
    const ptk = await connectedAnew();
    const consumers = await Promise.all([
      consume(ptk, 'lease', false, false),
      consume(ptk, 'transaction', true, false),
      consume(ptk, 'lease-batch', false, true),
      consume(ptk, 'transaction-batch', true, true),
    ]);
    await sendTwoEvents(ptk, fieldsOf);
    for (const { calls } of consumers) {
      const pairs = [...calls].sort().map((call) => call.split(' '));
      expect(pairs.map(([type]) => type)).toEqual(['billing', 'stock']);
      expect(pairs.filter(([, key]) => key === 'k>0')).toHaveLength(1);
    }

    const counts = consumers.map(({ count }) => count());
    for (const copy of consumers[0].received.values())
      await ptk.pubsub.topic('events').publishMessage(copy);
    await ptk.settled();
    expect(consumers.map(({ count }) => count())).toEqual(counts);
    expect(await ptk.deadLetters.count()).toBe(0);
  });

  test.each([false, true])(
    'get a dead letter each for identical events, and both can be retried (transaction: %s)',
    async (transaction) => {
      const ptk = await connectedAnew();
      const handled: string[] = [];
      let isBroken = true;
      const handle = ({ key }: Delivered) =>
        isBroken ? deadLetter('refused', 'broken') : void handled.push(key);
      await ptk.subscribe('events', handle, { transaction } as never);
      await sendTwoEvents(ptk, () => ({ attributes: {} }));
      const keys = (await collected(ptk.deadLetters.list())).map(({ key }) => key);
      expect(new Set(keys).size).toBe(2);
      isBroken = false;
      await ptk.deadLetters.retry({ subscription: 'events' });
      await expect.poll(() => handled.toSorted()).toEqual(keys.toSorted());
    },
  );

  test('have one event handled if they choose the same key', async () => {
    const ptk = await connectedAnew();
    const keys: string[] = [];
    await ptk.subscribe('events', ({ key }) => void keys.push(key));
    await sendTwoEvents(ptk, () => ({ key: 'seen/17' }));
    expect(keys).toEqual(['seen/17']);
  });
});
