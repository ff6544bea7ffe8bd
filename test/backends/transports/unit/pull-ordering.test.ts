import { expect, test } from 'vitest';
import { inTransitMs } from '../../../../src/shared/backends/transports/pull-ordering.ts';
import { nack } from '../../../../src/shared/core/delivery.ts';
import { fakePull } from '../../../support/fakes/fake-subscription.ts';
import { heldHandler, sharedPull } from '../support/shared-pull.ts';

/** The first letter of a message's id is its ordering key. */
function ordered(given: Parameters<typeof sharedPull>[1] = {}) {
  const handler = heldHandler();
  const world = sharedPull(handler.handle, { ordering: true, ...given });
  const deliver = (...ids: string[]) =>
    ids.map((id) => world.fake.deliver(id, { orderingKey: id[0] }));
  const end = async (id: string, returned?: unknown) => {
    handler.end(id, returned);
    await world.advance();
  };
  return { ...world, started: handler.started, deliver, end };
}

test('only the first message of an ordering key takes a slot, and its ack starts the next', async () => {
  const { deliver, end, started, pull } = ordered({ options: { concurrency: 2 } });
  deliver('a1', 'a2', 'a3', 'b1');
  expect(started).toEqual(['a1', 'b1']);
  await end('a1');
  expect([started, pull.isIdle()]).toEqual([['a1', 'b1', 'a2'], false]);
  for (const id of ['a2', 'a3', 'b1']) await end(id);
  expect(pull.isIdle()).toBe(true);
});

test('a nack also nacks queued messages, and a message in transit does not overtake', async () => {
  const { deliver, end, started, fake } = ordered();
  deliver('a1', 'a2');
  await end('a1', nack('failed'));
  deliver('a3', 'b1');
  expect(fake.done).toEqual(['nack a1', 'nack a2']);
  deliver('a1', 'a2', 'a3');
  for (const id of ['a1', 'a2']) await end(id);
  expect(started).toEqual(['a1', 'b1', 'a1', 'a2', 'a3']);
});

test('if another worker has handled the failed message, the next one is nacked once and then runs', async () => {
  const { deliver, end, started, fake, advance } = ordered();
  deliver('a1');
  await end('a1', nack('failed'));
  deliver('a2');
  await advance(inTransitMs);
  deliver('a2', 'a3');
  expect(fake.done).toEqual(['nack a1', 'nack a2']);
  expect(started).toEqual(['a1', 'a2']);
});

test.each([
  ['the failed message', ['a1', 'a2', 'a3'], ['a1', 'a1']],
  ['another nacked message', ['a2', 'a3'], ['a1']],
])('a late, nacked delivery does not overtake %s on redelivery', async (_, again, expected) => {
  const { deliver, end, started, advance } = ordered();
  deliver('a1', 'a2');
  await end('a1', nack('failed'));
  deliver('a3');
  await advance(inTransitMs);
  deliver(...again);
  expect(started).toEqual(expected);
});

test.each([
  ['was also nacked', ['a1', 'a2', 'a3'], []],
  ['arrived after the nack', ['a1'], ['a2', 'a3']],
])(
  'a stale delivery behind the redelivered message does not overtake a message that %s',
  async (_, before, after) => {
    const { deliver, end, started } = ordered();
    deliver(...before);
    await end('a1', nack('failed'));
    deliver(...after, 'a1', 'a3');
    await end('a1');
    deliver('a2', 'a3');
    for (const id of ['a2', 'a3']) await end(id);
    expect(started).toEqual(['a1', 'a1', 'a2', 'a3']);
  },
);

test.each([
  ['before', ['a3'], ['a1', 'a2', 'a3']],
  ['after', ['a2'], ['a1', 'a3', 'a2']],
])(
  'an unknown message among redeliveries stays %s the expected message',
  async (_, late, arrivals) => {
    const { deliver, end, started, advance } = ordered();
    deliver('a1');
    await end('a1', nack('failed'));
    deliver(...late, ...arrivals);
    await end('a1');
    await advance(inTransitMs);
    deliver('a2', 'a3');
    for (const id of ['a2', 'a3']) await end(id);
    expect(started).toEqual(['a1', 'a1', 'a2', 'a3']);
  },
);

test('a batch that arrives just before the timeout is not nacked while its rest is in transit', async () => {
  const { deliver, end, started, advance } = ordered();
  deliver('a1', 'a2');
  await end('a1', nack('failed'));
  deliver('a1');
  await end('a1');
  // The ack deadline of this delivery expired in transit.
  deliver('a3');
  await advance(inTransitMs - 100);
  deliver('a2');
  await advance(200);
  deliver('a3');
  await advance(inTransitMs);
  expect(started).toEqual(['a1', 'a1']);
  deliver('a2', 'a3');
  for (const id of ['a2', 'a3']) await end(id);
  expect(started).toEqual(['a1', 'a1', 'a2', 'a3']);
});

test('repeated deliveries of one message do not postpone the timeout forever', async () => {
  const { deliver, end, started, advance } = ordered();
  deliver('a1', 'a2');
  await end('a1', nack('failed'));
  for (let copy = 0; copy < 3; copy++) {
    deliver('a2');
    await advance(inTransitMs - 1_000);
  }
  expect(started).toEqual(['a1', 'a2']);
});

test('a duplicate among redelivered messages causes no further nack', async () => {
  const { deliver, end, fake } = ordered();
  deliver('a1', 'a2', 'a3');
  await end('a1', nack('failed'));
  deliver('a1', 'a1', 'a2', 'a3', 'a4');
  for (const id of ['a1', 'a1', 'a2', 'a3', 'a4']) await end(id);
  expect(fake.done.slice(3)).toEqual(['ack a1', 'ack a1', 'ack a2', 'ack a3', 'ack a4']);
});

test('the next message is nacked once if another worker finished the redelivered batch', async () => {
  const { deliver, end, started, fake, advance } = ordered();
  deliver('a1', 'a2');
  await end('a1', nack('failed'));
  deliver('a1');
  await end('a1');
  deliver('a3');
  await advance(inTransitMs);
  deliver('a3');
  expect([fake.done.slice(2), started]).toEqual([
    ['ack a1', 'nack a3'],
    ['a1', 'a1', 'a3'],
  ]);
});

test('no message overtakes a message whose nack is delayed', async () => {
  const { deliver, end, started, fake, advance } = ordered();
  deliver('a1', 'a2');
  await end('a1', nack('inProgress', 500));
  await advance(500);
  expect([started, fake.done]).toEqual([['a1'], ['nack a1', 'nack a2']]);
});

test('no message overtakes a queued message whose ack deadline expired', async () => {
  const { deliver, end, started, fake, advance, clock } = ordered({
    options: { maxExtensionMs: 10_000 },
  });
  deliver('a1');
  fake.deliver('a2', { orderingKey: 'a', received: clock.nowMs() - 9_000 });
  deliver('a3');
  await advance(1_000);
  await end('a1');
  expect([started, fake.done]).toEqual([['a1'], ['nack a2', 'ack a1', 'nack a3']]);
});

test('a message redelivered after maxExtensionMs waits for its first run', async () => {
  const { deliver, started, advance } = ordered({ options: { maxExtensionMs: 10_000 } });
  deliver('a1');
  await advance(10_000);
  deliver('a1');
  expect(started).toEqual(['a1']);
});

test.each(['pause', 'close'])(
  'on %s, queued messages are nacked only after the running message ends',
  async (how) => {
    const { deliver, end, started, fake, advance, controls, close } = ordered();
    deliver('a1', 'a2', 'a3');
    void (how === 'pause' ? controls.pause() : close());
    await advance();
    expect(fake.done).toEqual(['closed']);
    await end('a1');
    expect([started, fake.done]).toEqual([['a1'], ['closed', 'ack a1', 'nack a2', 'nack a3']]);
  },
);

test('a long queue opens the second stream, for the other keys', async () => {
  const { deliver, streams, advance } = ordered({ options: { concurrency: 1 } });
  deliver('a1', 'a2', 'a3', 'a4', 'a5', 'a6');
  await advance();
  expect(streams).toHaveLength(2);
});

test('messages without a key, and those whose key is their stream, do not queue', () => {
  const { fake, started } = ordered();
  for (const id of ['1', '2']) fake.deliver(id);
  for (const id of ['3', '4'])
    fake.deliver(id, { orderingKey: 's', attributes: { 'ptk-stream': 's' } });
  expect(started).toHaveLength(4);
});

test.each([
  [false, undefined, 2],
  ['unknown', undefined, 1],
  ['unknown', true, 1],
  ['unknown', false, 2],
] as const)(
  'with ordering %s, and %s on the stream, %i of two messages start',
  (ordering, messageOrderingEnabled, count) => {
    const { fake, deliver, started, pull } = ordered({ ordering });
    Object.assign(fake, { _subscriber: { subscriptionProperties: { messageOrderingEnabled } } });
    deliver('a1', 'a2');
    expect([started.length, pull.isOrdered()]).toEqual([count, count === 1]);
  },
);

test.each([
  [true, ['1']],
  [false, ['1', '2']],
])(
  'with %s on the stream, a pull without rules, like startPull, starts %j',
  (messageOrderingEnabled, ids) => {
    const { started, handle } = heldHandler();
    const { fake } = fakePull(handle as never);
    Object.assign(fake, { _subscriber: { subscriptionProperties: { messageOrderingEnabled } } });
    for (const id of ['1', '2']) fake.deliver(id, { orderingKey: 'a' });
    expect(started).toEqual(ids);
  },
);
