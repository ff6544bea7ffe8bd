import { expect, test } from 'vitest';
import { seed } from '../support/seed.ts';
import { summaryOfRuns } from '../support/simulator-command.ts';

test('10,000 simulated runs with fresh seeds keep every guarantee, and every planted bug is found', {
  timeout: 7_200_000,
}, async () => {
  const summary = await summaryOfRuns('--seeds', '10000', '--from', String(Math.max(seed, 1)));
  expect(summary).toMatchObject({ seeds: 10_000, broken: 0, found: summary.planted });
  expect(summary.mixed).toBeGreaterThanOrEqual(2_000);
  expect(summary.planted).toBeGreaterThanOrEqual(30);
});
