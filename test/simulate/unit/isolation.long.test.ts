/** @module-tag git-history */
import { describe, expect, test } from 'vitest';
import { promises } from '../../../tools/simulate/scenarios/isolation/guarantees.ts';
import { simulate } from '../../../tools/simulate/scenarios/isolation/run.ts';
import { checkUnseenDeadLetters } from '../../../tools/simulate/scenarios/isolation/unseen-dead-letters.ts';
import {
  killBeforeBatch,
  killsBehindOrderingKey,
  replacementsInOutage,
} from '../support/isolation-plans.ts';

describe.for([
  ['kills behind an ordering key', killsBehindOrderingKey],
  ['a kill before a batch is full', killBeforeBatch],
  ['replaced workers in a database outage', replacementsInOutage],
] as const)('with %s', ([, plan]) => {
  test('every guarantee of isolation holds', async () => {
    const outcome = await simulate(plan);
    expect(promises.flatMap(({ check }) => check(outcome).broken)).toEqual([]);
  });

  // If this fails, a change to the simulator has taken the fault out of the plan.
  test('version 0.6.0 makes a dead letter that no handler was given', async () => {
    const outcome = await simulate({ ...plan, release: '0.6.0', releaseChance: 1 });
    expect(checkUnseenDeadLetters(outcome).broken).not.toEqual([]);
  });
});
