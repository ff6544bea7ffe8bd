/** @module-tag git-history */
import { expect, test } from 'vitest';
import { protections } from '../../../simulate/planting/protections.ts';
import { summaryOfRuns } from '../support/simulator-command.ts';

test('the first 300 seeds keep every guarantee, and every planted bug is found', {
  timeout: 1_800_000,
}, async () => {
  const summary = await summaryOfRuns('--seeds', '300');
  console.log(JSON.stringify({ simulate: summary }));
  expect(summary).toMatchObject({ seeds: 300, broken: 0, found: protections.length });
  expect(summary.mixed).toBeGreaterThanOrEqual(60);
});
