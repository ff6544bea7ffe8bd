import { expect, test } from 'vitest';
import { createReleasedSlots } from '../../../../src/shared/backends/transports/pull-released-slots.ts';
import { testMessage } from '../../../../src/testing/doubles.ts';
import { manualSystem } from '../../../support/time/manual-system.ts';

/**
 * Ten deliveries try to give up their concurrency slot while they wait. Flow control allows eight
 * messages, of which `held` are already in use.
 */
function slotsBeside(held: number) {
  const released = createReleasedSlots({
    clock: manualSystem().clock,
    concurrency: 1,
    outstanding: { messages: 8, bytes: 1_000_000 },
    held: () => ({ messages: held, bytes: 0 }),
    fillSlots() {},
  });
  const slot = { isHeld: () => true, leave() {} };
  const all = Array.from({ length: 10 }, () =>
    released.of({ slot, message: testMessage() } as never),
  );
  for (const one of all) if (one.hasRoom()) one.leave();
  return { released, all };
}

test.each([
  [0, 6],
  [4, 2],
])('beside %d deliveries that wait for a lease, %d may wait for their turn', (held, waiting) => {
  const { released, all } = slotsBeside(held);
  expect(released.size()).toBe(waiting);
  expect(all.filter((one) => one.hasRoom())).toEqual(all.slice(0, waiting));
});

test('a delivery that has left briefly widens the flow control, but uses no room', () => {
  const { released, all } = slotsBeside(0);
  all[0]?.leaveBriefly?.();
  expect([released.size(), all[9]?.hasRoom()]).toEqual([6, true]);
});
