import { expect, onTestFinished, test } from 'vitest';
import type { Case } from './cases.ts';
import { openSimulated } from './simulated.ts';

/**
 * Defines one test per Terraform configuration, which covers everything from the first apply to the
 * destroy.
 */
export function testLifecycles(cases: readonly Case[]): void {
  test.each(cases)(
    '$name: applies, follows every rule, has an empty second plan, and is destroyed',
    { timeout: 600_000 },
    async (one) => {
      const { cloud, deployment, checks, close } = await openSimulated(one);
      onTestFinished(close);
      expect(await checks.apply()).toEqual([]);
      expect(cloud.all().length).toBeGreaterThan(one.name === 'examples/complete' ? 100 : 0);
      expect(await deployment.destroy()).toEqual([]);
      expect(await deployment.leftovers()).toEqual([]);
    },
  );
}
