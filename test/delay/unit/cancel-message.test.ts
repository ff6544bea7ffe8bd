import { expect, test } from 'vitest';
import { testMessage } from '../../../src/testing/doubles.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';

const context = { signal: new AbortController().signal };
const hour = 3_600_000;
type Attributes = Record<string, string>;

const delayed = (key: string, more: Attributes = {}) => ({
  'ptk-key': key,
  'ptk-delay-id': 'call-17',
  'ptk-delay-ms': String(hour),
  ...more,
});
const cancellation = { 'ptk-key': 'cancel 1', 'ptk-cancel': 'call-17' };

/** Messages are published `gapMs` apart, and delivered later by their index. */
async function setUp(published: readonly Attributes[], gapMs = 1_000, parts = {}) {
  const world = setUpDelay(parts);
  const { clock, time } = world.system;
  const messages = published.map((attributes, index) =>
    testMessage({
      attributes,
      data: attributes['ptk-key'] ?? '',
      messageId: String(100 + index),
      publishTimeMs: clock.nowMs() + index * gapMs,
    }),
  );
  await time.advance(published.length * gapMs);
  return {
    ...world,
    deliver: (index: number) => world.delay(messages[index] ?? testMessage({}), context),
    /** Dispatches every task, and returns the keys of what was published. */
    async releaseAll() {
      await time.advance(2 * hour);
      for (const task of [...world.tasks.values()]) await world.release(task);
      return world.topics.map(([, { attributes }]) =>
        'ptk-tombstone' in attributes
          ? `tombstone ${attributes['ptk-seq']}`
          : attributes['ptk-key'],
      );
    },
  };
}

const ordersOf = (indexes: readonly number[]): number[][] =>
  indexes.length === 0
    ? [[]]
    : indexes.flatMap((first) =>
        ordersOf(indexes.filter((one) => one !== first)).map((rest) => [first, ...rest]),
      );

test.each([
  ['cancels its message', [delayed('first'), cancellation], []],
  ['spares a later replacement', [delayed('first'), cancellation, delayed('second')], ['second']],
  ['cancels an earlier replacement', [delayed('first'), delayed('second'), cancellation], []],
])('in every order and with redeliveries, a cancellation %s', async (_, published, expected) => {
  for (const gapMs of [0, 1_000])
    for (const order of ordersOf([...published.keys()])) {
      const { deliver, releaseAll } = await setUp(published, gapMs);
      for (const index of [...order, ...order]) expect((await deliver(index)).kind).toBe('ack');
      expect(await releaseAll(), `order ${order}, ${gapMs} ms apart`).toEqual(expected);
    }
});

test("a publisher's retry of a cancellation spares a replacement that was published in between", async () => {
  for (const order of ordersOf([0, 1, 2])) {
    const published = [delayed('first'), cancellation, delayed('second'), cancellation];
    const { deliver, releaseAll } = await setUp(published);
    for (const index of [...order, 3]) await deliver(index);
    expect(await releaseAll(), `order ${order}`).toEqual(['second']);
  }
});

test('a cancellation that is too late for one message still ends an earlier replacement', async () => {
  const { deliver, releaseAll } = await setUp([delayed('first'), delayed('second'), cancellation]);
  await deliver(0);
  await releaseAll();
  await deliver(2);
  await deliver(1);
  expect(await releaseAll()).toEqual(['first']);
});

test.each([
  [0, 1],
  [1, 0],
])(
  'a cancelled message leaves a tombstone in its stream, in the order %i, %i',
  async (...order) => {
    const numbered = { 'ptk-stream': 's', 'ptk-seq': '4', 'ptk-epoch': '1' };
    const { deliver, releaseAll } = await setUp([delayed('first', numbered), cancellation]);
    for (const index of order) await deliver(index);
    expect(await releaseAll()).toEqual(['tombstone 4']);
  },
);

test('a redelivery publishes the tombstone that its first delivery could not', async () => {
  const numbered = { 'ptk-stream': 's', 'ptk-seq': '4', 'ptk-epoch': '1' };
  const { deliver, failure, topics } = await setUp([delayed('first', numbered), cancellation]);
  await deliver(0);
  failure.publish = new Error('down');
  expect((await deliver(1)).kind).toBe('nack');
  failure.publish = undefined;
  expect([(await deliver(1)).kind, topics.length]).toEqual(['ack', 1]);
});

test.each([
  [{ 'ptk-cancel': ' ' }, {}, /delay id must be a non-empty/],
  [{ ...cancellation, 'ptk-delay-ms': '5' }, {}, /ptk-cancel and ptk-delay-ms are both set/],
  [cancellation, { handlerless: true }, /no ledger is configured/],
])(
  'the cancellation %j with the parts %j becomes a dead letter',
  async (attributes, parts, detail) => {
    const { deliver } = await setUp([attributes], 0, parts);
    expect(await deliver(0)).toMatchObject({
      kind: 'deadLetter',
      detail: expect.stringMatching(detail),
    });
  },
);
