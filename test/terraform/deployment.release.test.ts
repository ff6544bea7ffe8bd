import { expect, test } from 'vitest';
import { casesOf } from './cases.ts';
import { needTerraform } from './terraform-needed.ts';
import { failed, lineOf } from './tiers/check.ts';
import { applyAndDestroy, treeOfRepository } from './tiers/tier-b.ts';

const cases = casesOf(treeOfRepository);

test('the examples are among the cases', () => {
  expect(cases.map(({ name }) => name)).toContain('examples/complete');
});

test.each(cases)(
  '$name is applied, planned again without a change, and destroyed',
  { timeout: 600_000 },
  async (one) => {
    const result = await applyAndDestroy(needTerraform(), treeOfRepository, one);
    expect(failed(result.checks)).toEqual([]);
    expect(result.applied).toBeGreaterThan(one.name === 'examples/complete' ? 100 : 0);
    expect(lineOf(one.name, result)).toBe(
      `${one.name}: ${result.applied} resources applied, 0 changes in a second plan, 0 left after destroy`,
    );
  },
);
