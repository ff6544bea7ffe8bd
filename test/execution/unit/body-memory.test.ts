import { expect, test } from 'vitest';
import { createBodyMemory } from '../../../src/shared/execution/body-memory.ts';

const healthy = (bodyBytes: number) => ({ bodyBytes, isRetry: false });
const retry = (bodyBytes: number) => ({ bodyBytes, isRetry: true });
const slot = {
  isWanted: () => false,
  leaveUntil: (ready: Promise<unknown>) => ready.then(() => true),
} as never;

/**
 * Creates a memory budget for message bodies, and requests room for these messages. Those that do
 * not fit wait.
 */
function filledWith(...messages: ReturnType<typeof retry>[]) {
  const memory = createBodyMemory();
  const holds = messages.map((needs) => {
    const hold = memory.hold();
    return { ...hold, taken: hold.take(needs, slot) };
  });
  const countFitting = (needs: ReturnType<typeof retry>) =>
    Array.from({ length: 20 }, () => memory.hold().tryTake(needs)).filter(Boolean).length;
  return { holds, countFitting };
}

const hangingRetries = [6e6, 10e6, 6e6, 1e6, 1e6, 1e6, 1e6].map(retry);

test.for([
  [600_000, 16],
  [1_000_000, 10],
  [1_200_000, 8],
  [10_000_000, 1],
] as const)('beside hanging retries, messages of %i bytes have room for %i', ([bytes, count]) => {
  expect(filledWith(...hangingRetries).countFitting(healthy(bytes))).toBe(count);
});

test('a retry of any size has room beside the largest first attempts', () => {
  expect(filledWith(healthy(10e6), healthy(10e6)).countFitting(retry(10e6))).toBe(1);
});

test.for([retry, healthy])('a body of 1 MB does not wait behind larger bodies (%#)', (kind) => {
  const larger = [retry(6e6), retry(10e6), healthy(6e6), healthy(10e6)];
  expect(filledWith(...larger).countFitting(kind(1e6))).toBe(3);
});

test('a retry that waits gets the room of the retry before it', async () => {
  const { holds } = filledWith(retry(6e6), retry(10e6));
  expect(holds[1]?.allowedBytes()).toBe(100_000);
  holds[0]?.release();
  expect([await holds[1]?.taken, holds[1]?.allowedBytes()]).toEqual([true, 10e6]);
});

test.for([
  ['a retry', 0, 3, healthy(10e6), 1],
  ['a first attempt', 3, 0, retry(1e6), 1],
] as const)(
  'a first attempt of 1 MB takes the room that %s frees first, and no other room',
  async ([, first, second, other, count]) => {
    const running = [retry(1e6), retry(1e6), retry(1e6), healthy(10e6)];
    const { holds, countFitting } = filledWith(...running, healthy(1e6));
    holds[first]?.release();
    expect(await holds[4]?.taken).toBe(true);
    holds[second]?.release();
    expect(countFitting(other)).toBe(count);
  },
);
