import { testMessage } from '../../../src/testing/doubles.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';

export const context = { signal: new AbortController().signal };
export const hour = 3_600_000;
type Attributes = Record<string, string>;

export const delayed = (key: string, more: Attributes = {}) => ({
  'ptk-key': key,
  'ptk-delay-id': 'call-17',
  'ptk-delay-ms': String(hour),
  ...more,
});
export const cancellation = { 'ptk-key': 'cancel 1', 'ptk-cancel': 'call-17' };

/**
 * Creates test messages whose publish times are `gapMs` apart. The test then delivers them by
 * index, in any order.
 */
export async function setUp(published: readonly Attributes[], gapMs = 1_000, parts = {}) {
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
    messages,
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

export const ordersOf = (indexes: readonly number[]): number[][] =>
  indexes.length === 0
    ? [[]]
    : indexes.flatMap((first) =>
        ordersOf(indexes.filter((one) => one !== first)).map((rest) => [first, ...rest]),
      );
