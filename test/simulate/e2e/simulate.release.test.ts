/** @module-tag git-history */
import { expect, test } from 'vitest';
import { protections } from '../../../tools/simulate/planting/protections.ts';
import { simulate } from '../support/simulator-command.ts';

test('the first 48 seeds keep every guarantee, and every planted bug is found', {
  timeout: 1_800_000,
}, async () => {
  const { code, lines } = await simulate('--seeds', '48', '--threads', '1');
  expect(code, lines.join('\n')).toBe(0);
  const summary = JSON.parse(lines.findLast((line) => line.startsWith('{')) ?? '').simulate;
  console.log(JSON.stringify({ simulate: summary }));
  expect(summary).toMatchObject({ seeds: 48, broken: 0, found: protections.length });
  expect(summary.mixed).toBeGreaterThanOrEqual(8);
});
