import { expect, onTestFinished, test } from 'vitest';
import type { Case } from './cases.ts';
import { openSimulated } from './simulated.ts';

/** Defines a test for each case, from its first apply to its destruction. */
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
