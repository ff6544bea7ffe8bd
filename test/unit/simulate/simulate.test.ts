import { expect, test } from 'vitest';
import { planOf } from '../../../simulate/plan.ts';
import { promises } from '../../../simulate/promises.ts';
import { simulate } from '../../../simulate/world.ts';

const seeds = (from: number, count: number) => Array.from({ length: count }, (_, index) => from + index);

test('100 runs through disasters break no promise', async () => {
  const broken: string[] = [];
  for (const seed of seeds(1, 100)) {
    const outcome = await simulate(planOf(seed));
    for (const { row, check } of promises) for (const what of check(outcome).broken) broken.push(`seed ${seed}: ${row}: ${what}`);
  }
  expect(broken).toEqual([]);
});

test('a seed is the same run again, to the last event', async () => {
  for (const seed of seeds(1, 5)) {
    const [first, again] = [await simulate(planOf(seed), true), await simulate(planOf(seed), true)];
    expect(first.story.length).toBeGreaterThan(10);
    expect(again.story).toEqual(first.story);
  }
});
