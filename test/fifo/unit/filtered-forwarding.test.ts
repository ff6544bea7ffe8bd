import { describe, expect, test } from 'vitest';
import type { Delivered } from '../../../src/entry/index.ts';
import { decideForward } from '../../../src/runtime/context/decide-forwarding.ts';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import type { OutgoingMessage } from '../../../src/shared/core/message.ts';
import { parkedFor } from '../../../src/shared/fifo/store.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { collected } from '../../support/data/collected.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const gapTimeoutMs = 300_000;
const filter = 'attributes.type != "paid"';

const derivedFrom = (source: string): string =>
  Object(
    decideForward({
      source,
      topic: 'projects/shop/topics/mails',
      projectId: 'shop',
      subscription: 'projects/shop/subscriptions/orders',
      orderingKey: undefined,
      isDelayed: false,
      isCounterHeld: false,
    }),
  ).stream;

/**
 * Sets up a subscriber, and eight messages that a publisher with a separate database has numbered.
 */
async function subscriber(options: object, stream = derivedFrom('order'), metadata = { filter }) {
  const messages: OutgoingMessage[] = [];
  const other = virtualService({
    accepts: (attributes) => messages.push({ data: Buffer.from('a'), attributes }) < 0,
  });
  await other.advance(3_600_000);
  const drafts = Array.from({ length: 8 }, (_, index) => ({ key: `k${index}`, text: 'a', stream }));
  await other.settled(other.start().ptk.publish('mails', drafts));

  const service = virtualService({ metadata, redeliverMs: 1_000 });
  const worker = service.start();
  const handled: unknown[] = [];
  const failOnce = new Set<unknown>();
  const handle = (input: Delivered | Delivered[]) => {
    const numbers = [input].flat().map(({ sequence }) => sequence);
    if (numbers.some((number) => failOnce.delete(number))) throw new Error('down');
    handled.push(...numbers);
  };
  await service.settled(worker.ptk.subscribe('mails', handle, options));
  await service.advance(3_610_000);
  const deliver = async (numbers: number[], thenMs = gapTimeoutMs + 20_000) => {
    await service.deliver(
      'mails',
      numbers.flatMap((number) => messages[number - 1] ?? []),
    );
    await service.advance(thenMs);
  };
  const deadLetters = () => service.settled(collected(worker.ptk.deadLetters.list()));
  return { service, worker, stream, messages, handle, handled, failOnce, deliver, deadLetters };
}

describe.each([{}, { transaction: true }, { batch: { size: 3 } }])('%j', (options) => {
  test('all gaps are skipped after one timeout, and each late message runs once', async () => {
    const { service, handled, failOnce, deliver, deadLetters } = await subscriber(options);
    await deliver([6, 2, 4]);
    expect(handled).toEqual([2, 4, 6]);
    failOnce.add(3);
    await deliver([1, 1, 3, 4]);
    await deliver([1, 3, 7]);
    expect(handled).toEqual([2, 4, 6, 1, 3, 7]);
    expect([await deadLetters(), service.unacked()]).toEqual([[], 0]);
  });

  test('a message that was parked while its gap was being skipped runs once', async () => {
    const { service, worker, stream, messages, handled, failOnce, deliver } =
      await subscriber(options);
    await deliver([1, 3]);
    const message = { ...testMessage(messages[1]), subscription: 'mails' };
    const place = {
      consumer: 'mails',
      stream,
      epoch: Number(message.attributes['ptk-epoch']),
      seq: 2,
    };
    const { cursors } = firestoreStore(worker.firestore, worker.clock);
    failOnce.add(2);
    await service.settled(
      cursors.park(parkedFor(place, message, 'early', worker.clock.nowMs(), 0)),
    );
    await service.advance(gapTimeoutMs);
    expect(handled).toEqual([1, 3, 2]);
    expect(await service.settled(cursors.waiting('mails', stream))).toBe(0);
  });
});

test('a message that arrives within the timeout keeps its order', async () => {
  const { handled, deliver } = await subscriber({});
  await deliver([1, 3], gapTimeoutMs - 1_000);
  await deliver([2]);
  expect(handled).toEqual([1, 2, 3]);
});

test('a message that is nacked during a long outage keeps its order', async () => {
  const { worker, handled, deliver } = await subscriber({});
  await deliver([1, 3], 30_000);
  worker.isStoreDown = true;
  await deliver([2], gapTimeoutMs + 63_000);
  worker.isStoreDown = false;
  await deliver([4]);
  expect(handled).toEqual([1, 2, 3, 4]);
});

test('a message that waited in Pub/Sub while no worker ran keeps its order', async () => {
  const { service, worker, handle, handled, deliver } = await subscriber({});
  await deliver([1, 3], 30_000);
  await service.settled(worker.ptk.close());
  await service.advance(gapTimeoutMs);
  await service.settled(service.start().ptk.subscribe('mails', handle));
  await service.advance(10_000);
  await deliver([2]);
  expect(handled).toEqual([1, 2, 3]);
});

test('a message that an operator has skipped does not run', async () => {
  const { service, worker, stream, handled, deliver, deadLetters } = await subscriber({});
  await deliver([1, 3]);
  await deliver([5], 10_000);
  await service.settled(worker.ptk.streams.skip('mails', stream, 4));
  await deliver([7]);
  await deliver([4, 6]);
  expect(handled).toEqual([1, 3, 5, 7, 6]);
  expect(await deadLetters()).toMatchObject([{ reason: 'skipped' }]);
});

test.each([
  ['a derived stream with a hashed name continues', derivedFrom('x'.repeat(600)), filter, [1, 3]],
  ['a stream that its publisher has named waits', 'order', filter, [1]],
  ['a subscription without a filter waits', derivedFrom('order'), '', [1]],
])('at a gap, %s', async (_, stream, filter, expected) => {
  const { handled, deliver } = await subscriber({}, stream, { filter });
  await deliver([1, 3]);
  expect(handled).toEqual(expected);
});
