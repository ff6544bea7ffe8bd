import { expect, test } from 'vitest';
import {
  extraLimitOf,
  extraWakeUpsOf,
  restOfRoundMs,
} from '../../../src/shared/delay/decide-fan-out.ts';
import { wakeBodyOf, wakeUpOf } from '../../../src/shared/delay/decide-wake-ups.ts';

test('the extra wake-ups of a round create each wanted number once', () => {
  const all = extraWakeUpsOf(undefined, 300, 25_000);
  for (const parent of all) all.push(...extraWakeUpsOf(parent, 300, 26_000));
  expect(all).toEqual(
    Array.from({ length: 300 }, (_, index) => ({ atMs: 20_000, extra: index + 1 })),
  );
});

test('an extra wake-up that outlasts its round starts the next round, and soon takes no more work', () => {
  const parent = { atMs: 20_000, extra: 7 };
  expect(extraWakeUpsOf(parent, 1, 30_500)).toEqual([{ atMs: 30_000, extra: 1 }]);
  expect(restOfRoundMs(parent, 30_500)).toBe(1_500);
});

test.each([
  [[300], false, 299],
  [[1], false, 0],
  [[60, undefined], true, 80],
  [[5_000], true, 1_000],
])(
  'queues with the dispatch limits %j (shared: %s) allow %d extra wake-ups',
  (limits, isShared, most) => {
    expect(extraLimitOf(limits, isShared)).toBe(most);
  },
);

test('an extra wake-up only appends a field to the body that 0.4.0 reads, and an invalid number is ignored', () => {
  const bodyOf = (extra: number) => wakeBodyOf({ subscription: 'a', atMs: 1, extra });
  expect(bodyOf(2)).toBe('{"ptkWake":1,"subscription":"a","atMs":1,"extra":2}');
  expect([2, -1, 0.5].map((extra) => wakeUpOf(bodyOf(extra))?.extra)).toEqual([
    2,
    undefined,
    undefined,
  ]);
});
