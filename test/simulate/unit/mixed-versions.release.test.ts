/** @module-tag git-history */
import { assert, expect, onTestFinished, test, vi } from 'vitest';
import type { Machine } from '../../../tools/simulate/engine/machine.ts';
import {
  type MixedRelease,
  mixedReleases,
  runsOf,
  type ScenarioName,
  scenarioNameOf,
  scenarioNames,
} from '../../../tools/simulate/runner/scenario-seeds.ts';
import { promises as outagePromises } from '../../../tools/simulate/scenarios/outage/guarantees.ts';
import { upgradePlanOf } from '../../../tools/simulate/scenarios/outage/plan.ts';
import { simulate as simulateOutage } from '../../../tools/simulate/scenarios/outage/run.ts';
import { followedIn } from '../../../tools/simulate/scenarios/retries/outcome.ts';
import { planOf as retriesPlanOf } from '../../../tools/simulate/scenarios/retries/plan.ts';
import { simulate as simulateRetries } from '../../../tools/simulate/scenarios/retries/run.ts';
import { pullPlanOf, pushPlanOf } from '../../../tools/simulate/scenarios/rollout/plan.ts';
import { isAtOnce, isOnClose } from '../../../tools/simulate/scenarios/rollout/situations.ts';
import { simulate as simulateServerless } from '../../../tools/simulate/scenarios/serverless/run.ts';
import { planOf as teamsPlanOf } from '../../../tools/simulate/scenarios/teams/plan.ts';
import { simulate as simulateTeams } from '../../../tools/simulate/scenarios/teams/run.ts';
import { scenarios } from '../../../tools/simulate/scenarios.ts';
import { releaseCommits } from '../../../tools/simulate/toolkit/git-history.ts';
import { currentLibrary } from '../../../tools/simulate/toolkit/library.ts';
import { earlierReleases, released } from '../../../tools/simulate/toolkit/released-versions.ts';

const seedsOf = (name: ScenarioName) =>
  runsOf(1, 3_200)
    .filter((seed) => scenarioNameOf(seed) === name)
    .slice(0, 50);

test.for(mixedReleases)(
  'version %s loads from its own commit, with every function that a machine needs',
  (release) => {
    const old = released(release);
    expect(Object.keys(old)).toEqual(expect.arrayContaining(Object.keys(currentLibrary)));
    expect(() => old.configOf('dedup', { DEDUP_LEASE_MS: 'soon' })).toThrow(
      expect.objectContaining({ stack: expect.stringContaining(releaseCommits[release]) }),
    );
  },
);

test.for(earlierReleases)(
  'the workers of %s have ended before the current code takes over their data',
  async (release) => {
    const plan = seedsOf('upgrade')
      .map(upgradePlanOf)
      .find(({ earlier }) => earlier?.release === release);
    assert(plan?.earlier);
    const { untilMs } = plan.earlier;
    const outcome = await simulateOutage(plan);
    expect(outagePromises.flatMap(({ check }) => check(outcome).broken)).toEqual([]);
    const [before, after] = [
      outcome.runs.filter(({ beganAtMs }) => beganAtMs < untilMs),
      outcome.runs.filter(({ beganAtMs }) => beganAtMs >= untilMs),
    ].map((runs) => [...new Set(runs.map(({ machine }) => machine.library))]);
    expect([before, after]).toEqual([[released(release)], [currentLibrary]]);
  },
);

const scenariosByRelease = mixedReleases.flatMap((release) =>
  scenarioNames.map((name) => [name, release] as const),
);

test.for(scenariosByRelease)(
  'mixed runs of %s start the current code and version %s, and keep every guarantee',
  async ([name, release]) => {
    const [oldStarts, currentStarts] = [
      vi.spyOn(released(release), 'createRuntime'),
      vi.spyOn(currentLibrary, 'createRuntime'),
    ];
    onTestFinished(() => void vi.restoreAllMocks());
    for (const seed of seedsOf(name).slice(0, 3)) {
      const { checks } = await scenarios[name].run(seed, false, release);
      expect(
        checks.flatMap(({ broken }) => broken),
        `seed ${seed}`,
      ).toEqual([]);
      if (
        [oldStarts, currentStarts].every(({ mock }) =>
          mock.results.some(({ type }) => type === 'return'),
        )
      )
        break;
    }
    expect(oldStarts).toHaveReturned();
    expect(currentStarts).toHaveReturned();
  },
);

type Handled = { readonly machine: Machine };
type Handover = { readonly run: Handled | undefined; readonly next: Handled };

const waits = (inStream: boolean) => async (seed: number, release: MixedRelease) =>
  followedIn(await simulateRetries({ ...retriesPlanOf(seed), release }), 'waits').filter(
    ({ run }) => (run.stream !== undefined) === inStream,
  );

async function streamSteps(seed: number, release: MixedRelease): Promise<Handover[]> {
  const { effects } = await simulateTeams({ ...teamsPlanOf(seed), release });
  return effects.map((next) => ({
    run: effects.find(
      ({ subscriber, stream, seq }) =>
        subscriber === next.subscriber && stream === next.stream && seq === next.seq - 1,
    ),
    next,
  }));
}

async function retriedDeadLetters(seed: number, release: MixedRelease): Promise<Handover[]> {
  const { runs, effects } = await simulateTeams({ ...teamsPlanOf(seed), release });
  return effects
    .filter(({ retry }) => retry > 0)
    .map((next) => ({
      run: runs.findLast(
        ({ subscriber, id, retry }) =>
          subscriber === next.subscriber && id === next.id && retry < next.retry,
      ),
      next,
    }));
}

test.for([
  ['a stored retry', 'retries', waits(false)],
  ['a retry in a stream', 'retries', waits(true)],
  ['a stream', 'teams', streamSteps],
  ['a dead letter', 'teams', retriedDeadLetters],
] as const)(
  'each version takes over %s from the other',
  { timeout: 90_000 },
  async ([, name, handoversIn]) => {
    for (const release of mixedReleases) {
      const versionOf = ({ machine }: Handled) =>
        machine.library === currentLibrary ? 'current' : release;
      const missing = new Set([`${release} to current`, `current to ${release}`]);
      for (const seed of seedsOf(name)) {
        for (const { run, next } of await handoversIn(seed, release))
          if (run) missing.delete(`${versionOf(run)} to ${versionOf(next)}`);
        if (missing.size === 0) break;
      }
      expect([...missing]).toEqual([]);
    }
  },
);

const rollouts = {
  'pull-rollout': (seed: number) => simulateRetries({ ...pullPlanOf(seed), release: '0.7.0' }),
  'push-rollout': (seed: number) => simulateServerless({ ...pushPlanOf(seed), release: '0.7.0' }),
};

test.for([
  ['a worker parked at once', 'pull-rollout', isAtOnce],
  ['a closing pull parked', 'pull-rollout', isOnClose],
  ['a closing receiver parked', 'push-rollout', isOnClose],
] as const)(
  'each version runs a message that %s in the other',
  { timeout: 90_000 },
  async ([, name, fits]) => {
    const missing = new Set([currentLibrary, released('0.7.0')]);
    for (const seed of seedsOf(name)) {
      const outcome = await rollouts[name](seed);
      for (const parking of outcome.parkings.filter((one) => fits(one, outcome)))
        for (const { id, machine } of outcome.effects)
          if (id === parking.id && machine.library !== parking.machine.library)
            missing.delete(machine.library);
      if (missing.size === 0) break;
    }
    expect(missing.size).toBe(0);
  },
);
