import { expect, test } from 'vitest';
import { seed } from '../support/seed.ts';
import {
  type Case,
  everyFeatureCase,
  postgresCase,
  redisCase,
  releaseFunctionCase,
} from './cases.ts';
import { needTerraform } from './terraform-needed.ts';
import { failed } from './tiers/check.ts';
import { treeOfRepository } from './tiers/tier-b.ts';
import { tierC } from './tiers/tier-c.ts';

/** Defines the test that deploys a case into the emulators and sends messages through it. */
function testTraffic(one: Case, { resourcesAbove }: { readonly resourcesAbove: number }): void {
  test(`${one.name}: it is applied, the demo’s messages go through what was applied, and everything is destroyed`, {
    timeout: 900_000,
  }, async () => {
    const { checks, applied, ...figures } = await tierC(
      needTerraform(),
      treeOfRepository,
      [one],
      seed,
    );
    expect(failed(checks)).toEqual([]);
    expect(applied).toBeGreaterThan(resourcesAbove);
    expect(figures).toEqual({ secondPlanChanges: 0, leftAfterDestroy: 0, messagesThrough: 329 });
  });
}

testTraffic(everyFeatureCase, { resourcesAbove: 100 });
testTraffic(redisCase, { resourcesAbove: 40 });
testTraffic(releaseFunctionCase, { resourcesAbove: 100 });
testTraffic(postgresCase, { resourcesAbove: 80 });
