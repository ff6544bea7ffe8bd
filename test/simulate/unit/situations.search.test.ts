/** @module-tag git-history */
import { expect, test } from 'vitest';
import { runsOf, scenarioNameOf } from '../../../tools/simulate/runner/scenario-seeds.ts';
import { situations as cancellationSituations } from '../../../tools/simulate/scenarios/cancellation/situations.ts';
import { situations as isolationSituations } from '../../../tools/simulate/scenarios/isolation/situations.ts';
import { situations as outageSituations } from '../../../tools/simulate/scenarios/outage/situations.ts';
import { situations as recoverySituations } from '../../../tools/simulate/scenarios/recovery/situations.ts';
import { situations as retriesSituations } from '../../../tools/simulate/scenarios/retries/situations.ts';
import { rolloutPromise } from '../../../tools/simulate/scenarios/rollout/guarantees.ts';
import {
  pullSituations,
  pushSituations,
} from '../../../tools/simulate/scenarios/rollout/situations.ts';
import { situations as serverlessSituations } from '../../../tools/simulate/scenarios/serverless/situations.ts';
import { situations as servicesSituations } from '../../../tools/simulate/scenarios/services/situations.ts';
import { situations as statusSituations } from '../../../tools/simulate/scenarios/status/guarantees.ts';
import { situations as teamsSituations } from '../../../tools/simulate/scenarios/teams/situations.ts';
import { scenarios } from '../../../tools/simulate/scenarios.ts';

/** The simulator reaches this situation too rarely to expect it within 200 runs. */
const rareSituation = 'without a schedule, a last tick removes copies';

test.for([
  ['teams', teamsSituations, scenarios.teams.rows],
  ['retries', retriesSituations, scenarios.retries.rows],
  ['serverless', serverlessSituations, scenarios.serverless.rows],
  ['pull-rollout', pullSituations, [rolloutPromise.row]],
  ['push-rollout', pushSituations, [rolloutPromise.row]],
  ['services', servicesSituations, scenarios.services.rows],
  ['outage', outageSituations, scenarios.outage.rows],
  ['recovery', recoverySituations, scenarios.recovery.rows],
  ['isolation', isolationSituations, scenarios.isolation.rows],
  ['cancellation', cancellationSituations, scenarios.cancellation.rows],
  ['status', statusSituations, scenarios.status.rows],
] as const)(
  'the runs of %s reach every situation, check every guarantee, and violate none',
  { timeout: 240_000 },
  async ([name, situations, rows]) => {
    const missing = new Set([...Object.keys(situations), ...rows]);
    missing.delete(rareSituation);
    for (const seed of runsOf(1, 6_400)
      .filter((one) => scenarioNameOf(one) === name)
      .slice(0, 200)) {
      const report = await scenarios[name].run(seed);
      expect(
        report.checks.flatMap(({ broken }) => broken),
        `seed ${seed}`,
      ).toEqual([]);
      for (const [situation, times] of Object.entries(report.situations))
        if (times > 0) missing.delete(situation);
      for (const { row, tests } of report.checks) if (tests > 0) missing.delete(row);
      if (missing.size === 0) break;
    }
    expect([...missing]).toEqual([]);
  },
);
