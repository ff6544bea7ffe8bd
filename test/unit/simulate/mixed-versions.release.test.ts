import { expect, onTestFinished, test, vi } from 'vitest';
import { currentLibrary } from '../../../simulate/library.ts';
import type { Machine } from '../../../simulate/machine.ts';
import { released } from '../../../simulate/released.ts';
import { planOf as retriesPlanOf } from '../../../simulate/retries/plan.ts';
import { followedIn } from '../../../simulate/retries/waiting-promises.ts';
import { simulate as simulateRetries } from '../../../simulate/retries/world.ts';
import { pullPlanOf, pushPlanOf } from '../../../simulate/rollout/plan.ts';
import { isAtOnce, isOnClose } from '../../../simulate/rollout/situations.ts';
import { scenarios } from '../../../simulate/scenarios.ts';
import {
  runsOf,
  type ScenarioName,
  scenarioNameOf,
  scenarioNames,
} from '../../../simulate/seeds.ts';
import { simulate as simulateServerless } from '../../../simulate/serverless/world.ts';
import { planOf as teamsPlanOf } from '../../../simulate/teams/plan.ts';
import { simulate as simulateTeams } from '../../../simulate/teams/world.ts';

const old = released('0.3.0');
const seedsOf = (name: ScenarioName) =>
  runsOf(1, 3_200)
    .filter((seed) => scenarioNameOf(seed) === name)
    .slice(0, 50);

test('version 0.3.0 has every function that a machine needs, and loads from its own commit', () => {
  expect(Object.keys(old)).toEqual(expect.arrayContaining(Object.keys(currentLibrary)));
  expect(() => old.configOf('dedup', { DEDUP_LEASE_MS: 'soon' })).toThrow(
    expect.objectContaining({ stack: expect.stringContaining('eab7dcf9') }),
  );
});

// Version 0.3.0 has none of the commands of `outage`.
test.for(scenarioNames.filter((name) => name !== 'outage'))(
  'mixed runs of %s start runtimes of both versions, and keep every guarantee',
  async (name) => {
    const [oldStarts, currentStarts] = [
      vi.spyOn(old, 'createRuntime'),
      vi.spyOn(currentLibrary, 'createRuntime'),
    ];
    onTestFinished(() => void vi.restoreAllMocks());
    for (const seed of seedsOf(name).slice(0, 3)) {
      const { checks } = await scenarios[name].run(seed, false, true);
      expect(
        checks.flatMap(({ broken }) => broken),
        `seed ${seed}`,
      ).toEqual([]);
    }
    expect(oldStarts).toHaveReturned();
    expect(currentStarts).toHaveReturned();
  },
);

type Handled = { readonly machine: Machine };
type Handover = { readonly run: Handled | undefined; readonly next: Handled };

const waits = (inStream: boolean) => async (seed: number) =>
  followedIn(await simulateRetries({ ...retriesPlanOf(seed), isMixed: true }), 'waits').filter(
    ({ run }) => (run.stream !== undefined) === inStream,
  );

async function streamSteps(seed: number): Promise<Handover[]> {
  const { effects } = await simulateTeams({ ...teamsPlanOf(seed), isMixed: true });
  return effects.map((next) => ({
    run: effects.find(
      ({ subscriber, stream, seq }) =>
        subscriber === next.subscriber && stream === next.stream && seq === next.seq - 1,
    ),
    next,
  }));
}

async function retriedDeadLetters(seed: number): Promise<Handover[]> {
  const { runs, effects } = await simulateTeams({ ...teamsPlanOf(seed), isMixed: true });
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
    const versionOf = ({ machine }: Handled) => (machine.library === old ? '0.3.0' : 'current');
    const missing = new Set(['0.3.0 to current', 'current to 0.3.0']);
    for (const seed of seedsOf(name)) {
      for (const { run, next } of await handoversIn(seed))
        if (run) missing.delete(`${versionOf(run)} to ${versionOf(next)}`);
      if (missing.size === 0) break;
    }
    expect([...missing]).toEqual([]);
  },
);

test('a retry republishes a dead letter while 0.3.0 with keys in Redis is registered', async () => {
  const seed = 100_887_550;
  const { publications, effects } = await simulateTeams({ ...teamsPlanOf(seed), isMixed: true });
  expect(publications.filter(({ id }) => id === 'b1').map(({ seq }) => seq)).toEqual([1, 2]);
  expect(effects.filter(({ id }) => id === 'b1')).toHaveLength(1);
  const { checks } = await scenarios.teams.run(seed, false, true);
  expect(checks.flatMap(({ broken }) => broken)).toEqual([]);
});

const rollouts = {
  'pull-rollout': (seed: number) => simulateRetries({ ...pullPlanOf(seed), isMixed: true }),
  'push-rollout': (seed: number) => simulateServerless({ ...pushPlanOf(seed), isMixed: true }),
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
      ({ id, machine }) => machine.library === old && ids.includes(id),
    );
    if (isFound) break;
  }
  expect(isFound).toBe(true);
});
