/** @module-tag git-history */
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Machine } from '../../../tools/simulate/engine/machine.ts';
import {
  type MixedRelease,
  mixedReleases,
  runsOf,
  type ScenarioName,
  scenarioNameOf,
  scenarioNames,
} from '../../../tools/simulate/runner/scenario-seeds.ts';
import { planOf as retriesPlanOf } from '../../../tools/simulate/scenarios/retries/plan.ts';
import { simulate as simulateRetries } from '../../../tools/simulate/scenarios/retries/run.ts';
import { followedIn } from '../../../tools/simulate/scenarios/retries/waiting-guarantees.ts';
import { pullPlanOf, pushPlanOf } from '../../../tools/simulate/scenarios/rollout/plan.ts';
import { isAtOnce, isOnClose } from '../../../tools/simulate/scenarios/rollout/situations.ts';
import { simulate as simulateServerless } from '../../../tools/simulate/scenarios/serverless/run.ts';
import { planOf as teamsPlanOf } from '../../../tools/simulate/scenarios/teams/plan.ts';
import { simulate as simulateTeams } from '../../../tools/simulate/scenarios/teams/run.ts';
import { scenarios } from '../../../tools/simulate/scenarios.ts';
import { currentLibrary, runsVersion030 } from '../../../tools/simulate/toolkit/library.ts';
import { commitOf, released } from '../../../tools/simulate/toolkit/released-versions.ts';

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
      expect.objectContaining({ stack: expect.stringContaining(commitOf(release)) }),
    );
  },
);

test('a frozen 0.4.0 worker does not outlive the upgrade that precedes a replay', async () => {
  const { checks } = await scenarios.outage.run(8_375_225_527, false, '0.4.0');
  expect(checks.flatMap(({ broken }) => broken)).toEqual([]);
});

test('the run after a crashed transaction of 0.1.0 may have the same fence', async () => {
  const { checks } = await scenarios.basic.run(4_094_014_256, false);
  expect(checks.flatMap(({ broken }) => broken)).toEqual([]);
});

const scenariosByRelease = mixedReleases
  .flatMap((release) => scenarioNames.map((name) => [name, release] as const))
  // Version 0.3.0 lacks the commands that the `outage` scenario runs, and rejects the options that
  // the `isolation` scenario sets.
  .filter(([name, release]) => !['outage', 'isolation'].includes(name) || release !== '0.3.0')
  // The `recovery` scenario may start a replay at any time, and workers up to 0.4.0 do not keep
  // their guarantees during a replay.
  .filter(([name, release]) => name !== 'recovery' || !['0.3.0', '0.4.0'].includes(release));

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

test('a retry republishes a dead letter while 0.3.0 with keys in Redis is registered', async () => {
  const seed = 100_887_550;
  const { publications, effects } = await simulateTeams({ ...teamsPlanOf(seed), release: '0.3.0' });
  expect(publications.filter(({ id }) => id === 'b1').map(({ seq }) => seq)).toEqual([1, 2]);
  expect(effects.filter(({ id }) => id === 'b1')).toHaveLength(1);
  const { checks } = await scenarios.teams.run(seed, false, '0.3.0');
  expect(checks.flatMap(({ broken }) => broken)).toEqual([]);
});

const rollouts = {
  'pull-rollout': (seed: number) => simulateRetries({ ...pullPlanOf(seed), release: '0.3.0' }),
  'push-rollout': (seed: number) => simulateServerless({ ...pushPlanOf(seed), release: '0.3.0' }),
};

test.for([
  ['a worker parked at once', 'pull-rollout', isAtOnce],
  ['a closing pull parked', 'pull-rollout', isOnClose],
  ['a closing receiver parked', 'push-rollout', isOnClose],
] as const)('version 0.3.0 runs a message that %s', { timeout: 90_000 }, async ([, name, fits]) => {
  let isFound = false;
  for (const seed of seedsOf(name)) {
    const outcome = await rollouts[name](seed);
    const ids = outcome.parkings.filter((one) => fits(one, outcome)).map(({ id }) => id);
    isFound = outcome.effects.some(
      ({ id, machine }) => runsVersion030(machine) && ids.includes(id),
    );
    if (isFound) break;
  }
  expect(isFound).toBe(true);
});
