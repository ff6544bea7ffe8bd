import { expect, test } from 'vitest';
import { BoundedCache } from '../../../src/shared/core/bounded-cache.ts';

test('a full cache evicts the key that was least recently set', () => {
  const cache = new BoundedCache<string, number>(2).set('a', 1).set('b', 2).set('a', 3);
  expect(cache.hasEvicted).toBe(false);
  expect(Object.fromEntries(cache.set('c', 4))).toEqual({ a: 3, c: 4 });
  expect(cache.hasEvicted).toBe(true);
});

test('a large cache stays between 99% and 100% of its capacity', () => {
  const cache = new BoundedCache<number, true>(1_000);
  const sizes = Array.from({ length: 2_000 }, (_, key) => cache.set(key, true).size).slice(1_000);
  expect([Math.min(...sizes), Math.max(...sizes)]).toEqual([990, 1_000]);
});
