import { expect, test } from 'vitest';
import { createSemaphore } from '../../../src/shared/execution/semaphore.ts';

test('owners take turns, and a waiter that leaves uses no permit', () => {
  const semaphore = createSemaphore(1);
  const [a, b] = [{}, {}];
  const granted: string[] = [];
  const ask = (name: string) =>
    semaphore.acquire(name.startsWith('a') ? a : b, () => granted.push(name));
  for (const name of ['a1', 'a2', 'a3', 'a4']) ask(name);
  ask('b0')();
  for (const name of ['b1', 'b2']) ask(name);
  for (let count = 0; count < 6; count++) semaphore.release();
  expect([granted, semaphore.free()]).toEqual([['a1', 'a2', 'b1', 'a3', 'b2', 'a4'], 1]);
});

test('an early grant neither takes the turn of another release nor adds a permit', () => {
  const semaphore = createSemaphore(2);
  const granted: number[] = [];
  for (const n of [1, 2, 3, 4, 5]) semaphore.acquire(granted, () => granted.push(n));
  const endGrant = semaphore.grantEarly();
  semaphore.release();
  expect(granted).toEqual([1, 2, 3, 4]);
  endGrant?.();
  semaphore.release();
  expect(granted).toEqual([1, 2, 3, 4]);
});
