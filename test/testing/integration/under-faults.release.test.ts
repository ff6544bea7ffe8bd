import { expect, test } from 'vitest';
import { type Scenario, underFaults } from '../../../src/testing/index.ts';
import { searchSize, seed } from '../../support/runner/seed.ts';
import { correctScenarios } from '../support/fault-scenarios.ts';

const faultKinds = ['duplicate', 'reorder', 'drop-ack', 'redeliver-after-ack', 'answer-lost'];
const fewestSeeds = searchSize({ usual: 2, search: 40 });
const mostSeeds = 40;

test.each(Object.entries<Scenario<never>>(correctScenarios))(
  'no false alarm for %s',
  { timeout: 1_200_000 },
  async (_, scenario) => {
    // Which faults a seed injects depends on the order of calls, so the test tries further seeds
    // until every kind of fault has occurred.
    const unseen = new Set(faultKinds);
    for (let n = 0; n < (unseen.size > 0 ? mostSeeds : fewestSeeds); n++)
      await underFaults(
        async (ptk, context) => {
          await scenario(ptk, context as never);
          for (const [kind, count] of Object.entries(context.emulator.faults.counts()))
            if (count > 0) unseen.delete(kind);
        },
        { seeds: [(seed + n) % 2 ** 32], manualTime: true },
      );
    expect([...unseen]).toEqual([]);
  },
);
