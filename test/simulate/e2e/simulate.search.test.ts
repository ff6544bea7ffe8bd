/** @module-tag git-history */
import { describe, expect, test } from 'vitest';
import { runsOf } from '../../../tools/simulate/runner/scenario-seeds.ts';
import { run } from '../../../tools/simulate/runner/thread.ts';
import { seed } from '../../support/runner/seed.ts';

const seedsPerTest = 100;
const firstSeeds = Array.from({ length: 100 }, (_, index) => seed + 1 + index * seedsPerTest);

describe.for(firstSeeds)('simulated runs from seed %d', { timeout: 1_800_000 }, (first) => {
  test.for([
    ['on the current code', seedsPerTest, false],
    ['beside the previous release', seedsPerTest / 4, true],
  ] as const)('keep every guarantee %s', async ([, count, isMixed]) => {
    const { broken } = await run({ seeds: runsOf(first, count), isMixed });
    const failures = broken.map(
      (one) => `${one.what}: npm run simulate -- --seed ${one.seed}${isMixed ? ' --mixed' : ''}`,
    );
    expect(failures).toEqual([]);
  });
});
