import { expect, test } from 'vitest';
import { limitWithin } from '../../../src/operator/overview/decide.ts';

const counts = (length: number, count: number) => Array(length).fill({ count, isMore: false });

test.each([
  ['few rows', 44, counts(4, 10_000), 10_000],
  ['small totals', 40, counts(40, 999), 10_000],
  ['many rows of large totals', 43, counts(20, 10_000), 1_999],
  ['no reads left', -3, counts(4, 10_000), 999],
])('with %s, the count limit is derived from the read budget', (_, reads, totals, limit) => {
  expect(limitWithin(reads, totals, 10_000)).toBe(limit);
});
