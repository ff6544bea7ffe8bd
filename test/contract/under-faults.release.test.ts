import { expect, test } from 'vitest';
import { type Scenario, underFaults } from '../../src/testing/index.ts';
import { correctScenarios } from '../support/fault-scenarios.ts';

test.each(Object.entries<Scenario<never>>(correctScenarios))(
  'no false alarm for %s',
  { timeout: 1_200_000 },
  async (_, scenario) => {
    const kinds = new Set<string>();
    await underFaults(
      async (ptk, context) => {
        await scenario(ptk, context as never);
        for (const [kind, count] of Object.entries(context.emulator.faults.counts()))
          if (count > 0) kinds.add(kind);
      },
      { seeds: 40, manualTime: true },
    );
    expect([...kinds]).toEqual(
      expect.arrayContaining([
        'duplicate',
        'reorder',
        'drop-ack',
        'redeliver-after-ack',
        'answer-lost',
      ]),
    );
  },
);
