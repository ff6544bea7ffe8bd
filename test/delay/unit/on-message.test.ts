import { describe, expect, test } from 'vitest';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { DelayState } from '../../../src/shared/delay/ledger.ts';
import { createDelay } from '../../../src/shared/delay/on-message.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';

const context = { signal: new AbortController().signal };
const published = Date.UTC(2026, 0, 1);
const origin = { 'ptk-origin-id': '1', 'ptk-origin-time': '2026-01-01T00:00:00.000Z' };
const setUp = () => setUpDelay({ options: { holdMs: 0 } });

describe('delay', () => {
  test('a message that is due goes to the final topic at once, with key and origin', async () => {
    const { topics, tasks, delay } = setUp();
    expect(
      await delay(testMessage({ messageId: '5', data: 'x', attributes: { a: '1' } }), context),
    ).toEqual({
      kind: 'ack',
      reason: 'processed',
    });
    const stamps = {
      'ptk-key': 'projects/test/subscriptions/test/5',
      'ptk-origin-id': '5',
      'ptk-origin-time': '2026-01-01T00:00:00.000Z',
    };
    expect(topics).toEqual([
      ['final', { data: Buffer.from('x'), attributes: { a: '1', ...stamps } }],
    ]);
    expect(tasks.size).toBe(0);
  });

  test('a message with a delay becomes one task for its due time', async () => {
    const { topics, tasks, delay } = setUp();
    const message = testMessage({ attributes: { 'ptk-delay-ms': '60500' } });
    expect(await delay(message, context)).toEqual({ kind: 'ack', reason: 'scheduled' });
    expect([...tasks.values()].map(({ scheduledForMs }) => scheduledForMs)).toEqual([
      published + 60_500,
    ]);
    expect(topics).toEqual([]);
  });

  test('a redelivery and a publisher’s retry under the same key make no second task', async () => {
    const { tasks, delay } = setUp();
    const attributes = { 'ptk-key': 'k', 'ptk-delay-ms': '5000' };
    await delay(testMessage({ messageId: '1', attributes }), context);
    expect(
      await delay(testMessage({ messageId: '1', attributes, deliveryAttempt: 2 }), context),
    ).toMatchObject({ reason: 'scheduled' });
    await delay(
      testMessage({ messageId: '2', attributes, publishTimeMs: published + 300 }),
      context,
    );
    expect(tasks.size).toBe(1);
  });

  test('another key, another delay and another subscription each make a task of their own', async () => {
    const { tasks, delay } = setUp();
    const attributes = { 'ptk-key': 'k', 'ptk-delay-ms': '5000' };
    await delay(testMessage({ attributes }), context);
    await delay(testMessage({ attributes: { ...attributes, 'ptk-key': 'l' } }), context);
    await delay(testMessage({ attributes: { ...attributes, 'ptk-delay-ms': '6000' } }), context);
    await delay(
      testMessage({ attributes, subscription: 'projects/test/subscriptions/other' }),
      context,
    );
    expect(tasks.size).toBe(4);
  });

  test.each<[string, Error, object]>([
    [
      'a task that is too large dead-letters the message',
      new ToolkitError('MESSAGE_TOO_LARGE', 'big'),
      { kind: 'deadLetter', reason: 'tooLarge', detail: 'big' },
    ],
    [
      'a rejected task dead-letters the message',
      new ToolkitError('REFUSED', 'no'),
      { kind: 'deadLetter', reason: 'refused', detail: 'no' },
    ],
    [
      'an unavailable queue causes a nack',
      new ToolkitError('SERVICE_UNAVAILABLE', 'later'),
      { kind: 'nack', reason: 'failed' },
    ],
  ])('%s', async (_, schedule, verdict) => {
    const { delay, failure } = setUp();
    failure.schedule = schedule;
    expect(await delay(testMessage({ attributes: { 'ptk-delay-ms': '1' } }), context)).toEqual(
      verdict,
    );
  });

  test('a message that cannot be published is not acked', async () => {
    const { delay, failure } = setUp();
    failure.publish = new ToolkitError('SERVICE_UNAVAILABLE', 'later');
    expect(await delay(testMessage(), context)).toEqual({ kind: 'nack', reason: 'failed' });
  });

  test.each([
    { 'ptk-delay-ms': 'soon' },
    { 'ptk-key': '' },
    { 'ptk-delay-ms': '5', 'ptk-delay-count': 'x' },
  ])('a message with %o is dead-lettered', async (attributes) => {
    const { topics, tasks, delay } = setUp();
    expect(await delay(testMessage({ attributes }), context)).toMatchObject({
      kind: 'deadLetter',
      reason: 'malformed',
    });
    expect([topics.length, tasks.size]).toEqual([0, 0]);
  });
});

describe('a message that is due soon', () => {
  const delayed = (delayMs: number, messageId = '1') =>
    testMessage({ messageId, attributes: { 'ptk-key': 'k', 'ptk-delay-ms': String(delayMs) } });

  test.each([
    [1, [0, 1]],
    [250, [249, 250]],
  ])(
    'waits in the function for a delay of %i ms, and is never early',
    async (delayMs, [before = 0, after = 0]) => {
      const { topics, tasks, delay, system } = setUpDelay();
      const verdict = delay(delayed(delayMs), context);
      await system.time.advance(before);
      expect(topics).toEqual([]);
      await system.time.advance(after - before);
      expect(topics).toEqual([
        [
          'final',
          { data: Buffer.of(), attributes: { 'ptk-key': 'k', 'ptk-delay-count': '1', ...origin } },
        ],
      ]);
      expect(await verdict).toEqual({ kind: 'ack', reason: 'processed' });
      expect(tasks.size).toBe(0);
    },
  );

  test('gets a task for a delay of 251 ms', async () => {
    const { topics, tasks, delay } = setUpDelay();
    expect(await delay(delayed(251), context)).toEqual({ kind: 'ack', reason: 'scheduled' });
    expect([topics.length, tasks.size]).toEqual([0, 1]);
  });

  test('waits its full delay from receipt, despite clock skew', async () => {
    const { topics, delay, system } = setUpDelay();
    // The delay function's clock is a minute ahead of Pub/Sub's.
    await system.time.advance(60_000);
    const verdict = delay(delayed(250), context);
    await system.time.advance(249);
    expect(topics).toEqual([]);
    await system.time.advance(1);
    await verdict;
    expect(topics).toHaveLength(1);
  });

  test('is published once per message id, even if redelivered while waiting', async () => {
    const { topics, delay, system } = setUpDelay();
    const first = delay(delayed(250), context);
    await system.time.advance(100);
    const second = delay(delayed(250), context);
    const other = delay(delayed(250, '2'), context);
    await system.time.advance(150);
    expect(await Promise.all([first, second])).toEqual([
      { kind: 'ack', reason: 'processed' },
      { kind: 'ack', reason: 'processed' },
    ]);
    expect(topics).toHaveLength(1);
    await system.time.advance(100);
    await other;
    expect(topics).toHaveLength(2);
  });

  test('is published once per message id across processes that share a store', async () => {
    const { topics, system, parts } = setUpDelay();
    const store = memoryRecordStore<never>(system.clock);
    const [first, second] = [createDelay({ ...parts, store }), createDelay({ ...parts, store })];
    const both = Promise.all([first(delayed(250), context), second(delayed(250), context)]);
    await system.time.advance(250);
    expect((await both).map(({ kind }) => kind).toSorted()).toEqual(['ack', 'nack']);
    for (const [delay, messageId] of [
      [second, '1'] as const,
      [first, '1'] as const,
      [first, '2'] as const,
    ]) {
      const verdict = delay(delayed(250, messageId), context);
      await system.time.advance(250);
      expect(await verdict).toEqual({ kind: 'ack', reason: 'processed' });
    }
    expect(topics).toHaveLength(2);
  });

  test('is nacked if publishing fails, and published when redelivered', async () => {
    const { topics, delay, system, failure } = setUpDelay();
    failure.publish = new ToolkitError('SERVICE_UNAVAILABLE', 'later');
    const first = delay(delayed(250), context);
    await system.time.advance(250);
    expect(await first).toEqual({ kind: 'nack', reason: 'failed' });
    failure.publish = undefined;
    const second = delay(delayed(250), context);
    await system.time.advance(250);
    expect(await second).toEqual({ kind: 'ack', reason: 'processed' });
    expect(topics).toHaveLength(1);
  });

  test.each(['x', '-1', ''])('is dead-lettered if ptk-delay-count is %j', async (count) => {
    const { topics, delay } = setUpDelay();
    const attributes = { 'ptk-delay-ms': '5', 'ptk-delay-count': count };
    expect(await delay(testMessage({ attributes }), context)).toEqual({
      kind: 'deadLetter',
      reason: 'malformed',
      detail: 'ptk-delay-count must be an integer from 0 to 999999999',
    });
    expect(topics).toEqual([]);
  });
});

describe('a default delay', () => {
  const setUp = () => setUpDelay({ options: { defaultMs: 5_000 } });

  test('applies to a message without a due time', async () => {
    const { tasks, delay } = setUp();
    expect(await delay(testMessage(), context)).toEqual({ kind: 'ack', reason: 'scheduled' });
    expect([...tasks.values()].map(({ scheduledForMs }) => scheduledForMs - published)).toEqual([
      5_000,
    ]);
  });

  test('does not apply to a message with a delay of 0', async () => {
    const { topics, tasks, delay } = setUp();
    expect(await delay(testMessage({ attributes: { 'ptk-delay-ms': '0' } }), context)).toEqual({
      kind: 'ack',
      reason: 'processed',
    });
    expect([topics.length, tasks.size]).toEqual([1, 0]);
  });

  test('dead-letters a message without a publish time', async () => {
    const { delay } = setUp();
    expect(await delay(testMessage({ publishTimeMs: undefined }), context)).toMatchObject({
      kind: 'deadLetter',
      reason: 'malformed',
    });
  });
});

describe('with every delayed message in the ledger', () => {
  const setUp = () => setUpDelay();
  const entries = async ({ delays }: ReturnType<typeof setUp>, state?: DelayState) => {
    const listed = [];
    for await (const { key, dueAtMs } of delays.list(state)) listed.push([key, dueAtMs]);
    return listed;
  };

  test('a delayed message gets an entry and is published once', async () => {
    const world = setUp();
    const { topics, bodies, task, delay, delays, release } = world;
    await delay(testMessage({ attributes: { 'ptk-key': 'k', 'ptk-delay-ms': '5000' } }), context);
    const { id } = bodies()[0].ledger;
    expect(await delays.get(id)).toMatchObject({
      state: 'pending',
      generation: 1,
      dueAtMs: published + 5_000,
      target: 'final',
      key: 'k',
    });
    expect(await release(task(0))).toEqual({ kind: 'published', messageId: 'out-0' });
    expect(await delays.get(id)).toMatchObject({ state: 'fired', messageId: 'out-0' });
    expect(topics[0]?.[1].attributes).toEqual({
      'ptk-key': 'k',
      'ptk-delay-count': '1',
      ...origin,
    });
  });

  test('a delay of 251 ms gets an entry, and a delay of 0 does not', async () => {
    const world = setUp();
    await world.delay(
      testMessage({ attributes: { 'ptk-key': 'k', 'ptk-delay-ms': '251' } }),
      context,
    );
    await world.delay(
      testMessage({ messageId: '2', attributes: { 'ptk-key': 'l', 'ptk-delay-ms': '0' } }),
      context,
    );
    expect(await entries(world)).toEqual([['k', published + 251]]);
    expect(world.topics.map(([, { attributes }]) => attributes['ptk-key'])).toEqual(['l']);
  });

  test('ptk-delay-id becomes the id of the entry', async () => {
    const world = setUp();
    await world.delay(
      testMessage({
        attributes: { 'ptk-key': 'k', 'ptk-delay-id': 'order 7', 'ptk-delay-ms': '5000' },
      }),
      context,
    );
    expect([(await world.delays.get('order 7'))?.key, await entries(world)]).toEqual([
      'k',
      [['k', published + 5_000]],
    ]);
  });

  test('a key gets one entry per subscription and due time, despite redeliveries', async () => {
    const world = setUp();
    for (const delayMs of ['5000', '5000', '7000'])
      for (const name of ['emails', 'invoices']) {
        const attributes = { 'ptk-key': 'k', 'ptk-delay-ms': delayMs };
        await world.delay(
          testMessage({ subscription: `projects/test/subscriptions/${name}`, attributes }),
          context,
        );
      }
    while (world.task(0)) await world.release(world.task(0));
    expect([world.topics.length, (await entries(world, 'fired')).length]).toEqual([4, 4]);
  });

  test('a message that is delayed again after its release gets a new entry', async () => {
    const world = setUp();
    const { topics, task, delay, release } = world;
    await delay(testMessage({ attributes: { 'ptk-key': 'k', 'ptk-delay-ms': '5000' } }), context);
    await release(task(0));
    const again = testMessage({
      messageId: '2',
      publishTimeMs: published + 6_000,
      attributes: { ...topics[0]?.[1].attributes, 'ptk-delay-ms': '5000' },
    });
    expect(await delay(again, context)).toEqual({ kind: 'ack', reason: 'scheduled' });
    expect(await entries(world)).toEqual([['k', published + 11_000]]);
    await release(task(0));
    expect(topics.map(([, { attributes }]) => attributes['ptk-delay-count'])).toEqual(['1', '2']);
  });
});

describe('a message with an ordering key', () => {
  const keyed = (attributes: Record<string, string>) =>
    testMessage({ orderingKey: 'sales', attributes: { 'ptk-key': 'k', ...attributes } });
  const later = { 'ptk-delay-ms': '60000' };

  test.each([{}, later, { ...later, 'ptk-delay-id': 'a' }])(
    'and the attributes %j becomes a dead letter that names the fix',
    async (attributes) => {
      const { topics, tasks, delay } = setUp();
      expect(await delay(keyed(attributes), context)).toMatchObject({
        kind: 'deadLetter',
        reason: 'malformed',
        detail: expect.stringMatching(/cannot keep the order.*ptk-stream and ptk-seq/),
      });
      expect([topics, tasks.size]).toEqual([[], 0]);
    },
  );

  test.each([
    ['has a stream', { ...later, 'ptk-stream': 's', 'ptk-seq': '1', 'ptk-epoch': '1' }],
    ['is a cancellation', { 'ptk-cancel': 'a' }],
  ])('is followed if it %s', async (_, attributes) => {
    expect(await setUp().delay(keyed(attributes), context)).toMatchObject({ kind: 'ack' });
  });

  test('is refused on its target topic only if it has a delay', async () => {
    const { delay } = setUpDelay({ topicOf: async () => 'projects/test/topics/final' });
    expect(await delay(keyed({}), context)).toMatchObject({ kind: 'ack' });
    expect(await delay(keyed(later), context)).toMatchObject({ kind: 'deadLetter' });
  });
});
