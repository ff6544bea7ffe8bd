import type { Checked, SimulatedPromise } from './checks.ts';
import { EndlessRun, endsRow } from './endless.ts';
import type { Machine } from './machine.ts';
import { planOf as outagePlanOf } from './outage/plan.ts';
import { promises as outagePromises } from './outage/promises.ts';
import { situations as outageSituations } from './outage/situations.ts';
import { simulate as simulateOutage } from './outage/world.ts';
import { planOf, type Troubles } from './plan.ts';
import { promises } from './promises.ts';
import { withHazards } from './retries/hazards.ts';
import { planOf as retriesPlanOf } from './retries/plan.ts';
import { promises as retriesPromises } from './retries/promises.ts';
import { situations as retriesSituations } from './retries/situations.ts';
import { simulate as simulateRetries } from './retries/world.ts';
import { pullPlanOf, pushPlanOf } from './rollout/plan.ts';
import { rolloutPromise } from './rollout/promises.ts';
import { pullSituations, pushSituations } from './rollout/situations.ts';
import { type MixedRelease, type ScenarioName, scenarioNameOf } from './seeds.ts';
import { planOf as serverlessPlanOf } from './serverless/plan.ts';
import { promises as serverlessPromises } from './serverless/promises.ts';
import { situations as serverlessSituations } from './serverless/situations.ts';
import { simulate as simulateServerless } from './serverless/world.ts';
import { planOf as servicesPlanOf } from './services/plan.ts';
import { promises as servicesPromises } from './services/promises.ts';
import { exemptionCounts, situations as servicesSituations } from './services/situations.ts';
import { simulate as simulateServices } from './services/world.ts';
import { type Cuts, shortened } from './shorten.ts';
import { planOf as teamsPlanOf } from './teams/plan.ts';
import { promises as teamsPromises } from './teams/promises.ts';
import { situations } from './teams/situations.ts';
import { simulate as simulateTeams } from './teams/world.ts';
import { simulate as simulateShop } from './world.ts';

/** What one run showed. */
export type Report = {
  readonly messages: number;
  readonly kills: number;
  readonly faults: number;
  readonly checks: readonly (Checked & { readonly row: string })[];
  /** How often each situation came about. */
  readonly situations: Readonly<Record<string, number>>;
  readonly story: readonly string[];
};

export type Scenario = {
  /** The promises that it checks. */
  readonly rows: readonly string[];
  run(seed: number, isTold?: boolean, release?: MixedRelease): Promise<Report>;
  /** The story of the shortest run that breaks a promise as this seed does. */
  shortestStory(seed: number, row: string, release?: MixedRelease): Promise<readonly string[]>;
};

type AnyPlan = Troubles & { readonly setup: object; readonly disasters: readonly unknown[] };
type AnyOutcome = {
  readonly accepted: { readonly size: number };
  readonly machines: readonly Machine[];
  readonly misfortunes: readonly string[];
  readonly story: readonly string[];
};

type Parts<List extends string, Plan, Outcome> = Cuts<List> & {
  readonly planOf: (seed: number, release?: MixedRelease) => Plan;
  readonly simulate: (plan: Plan, isTold: boolean) => Promise<Outcome>;
  readonly promises: readonly SimulatedPromise<Outcome>[];
  readonly situations?: Readonly<Record<string, (outcome: Outcome) => number>>;
};

const reportOf = ({ message, story }: EndlessRun): Report => ({
  messages: 0,
  kills: 0,
  faults: 0,
  checks: [{ row: endsRow, tests: 1, broken: [message] }],
  situations: {},
  story,
});

function scenario<
  List extends string,
  Plan extends AnyPlan & Record<List, readonly unknown[]>,
  Outcome extends AnyOutcome,
>(parts: Parts<List, Plan, Outcome>): Scenario {
  const simulate = (plan: Plan, isTold: boolean) =>
    parts.simulate(plan, isTold).catch((error: unknown) => {
      if (error instanceof EndlessRun) return error;
      throw error;
    });
  return {
    rows: parts.promises.map(({ row }) => row),
    async run(seed, isTold = false, release = undefined) {
      const plan = { ...parts.planOf(seed, release), release };
      const outcome = await simulate(plan, isTold);
      if (outcome instanceof EndlessRun) return reportOf(outcome);
      return {
        messages: outcome.accepted.size,
        kills: outcome.machines.filter((machine) => !machine.isAlive()).length,
        faults: outcome.misfortunes.length + plan.disasters.length,
        checks: parts.promises.map(({ row, check }) => ({ row, ...check(outcome) })),
        situations: Object.fromEntries(
          Object.entries(parts.situations ?? {}).map(([name, count]) => [name, count(outcome)]),
        ),
        story: outcome.story,
      };
    },
    async shortestStory(seed, row, release) {
      const brokenIn = (outcome: Outcome) =>
        parts.promises.find((promise) => promise.row === row)?.check(outcome).broken ?? [];
      const plan = await shortened(
        { ...parts.planOf(seed, release), release },
        parts,
        async (tried) => {
          const outcome = await simulate(tried, false);
          if (outcome instanceof EndlessRun) return { isBroken: false, misfortunes: [] };
          return { isBroken: brokenIn(outcome).length > 0, misfortunes: outcome.misfortunes };
        },
      );
      const outcome = await parts.simulate(plan, true);
      return [`set up with ${JSON.stringify(plan.setup)}`, ...outcome.story, ...brokenIn(outcome)];
    },
  };
}

export const scenarios: Readonly<Record<ScenarioName, Scenario>> = {
  shop: scenario({
    planOf,
    simulate: simulateShop,
    promises,
    lists: ['messages', 'disasters', 'acts', 'commands', 'redrivesAtMs'],
    leastPlaces: 1,
  }),
  teams: scenario({
    planOf: teamsPlanOf,
    simulate: simulateTeams,
    promises: teamsPromises,
    situations,
    lists: ['publishings', 'disasters'],
    leastPlaces: 2,
  }),
  retries: scenario({
    planOf: (seed) => withHazards(retriesPlanOf(seed)),
    simulate: simulateRetries,
    promises: retriesPromises,
    situations: retriesSituations,
    lists: ['items', 'disasters', 'pauses'],
    leastPlaces: 1,
  }),
  serverless: scenario({
    planOf: (seed) => withHazards(serverlessPlanOf(seed)),
    simulate: simulateServerless,
    promises: serverlessPromises,
    situations: serverlessSituations,
    lists: ['items', 'disasters'],
    leastPlaces: 1,
  }),
  'pull-rollout': scenario({
    planOf: pullPlanOf,
    simulate: simulateRetries,
    promises: [...retriesPromises, rolloutPromise],
    situations: pullSituations,
    lists: ['items', 'disasters'],
    leastPlaces: 2,
  }),
  'push-rollout': scenario({
    planOf: pushPlanOf,
    simulate: simulateServerless,
    promises: [...serverlessPromises, rolloutPromise],
    situations: pushSituations,
    lists: ['items', 'disasters'],
    leastPlaces: 2,
  }),
  services: scenario({
    planOf: servicesPlanOf,
    simulate: simulateServices,
    promises: servicesPromises,
    situations: { ...servicesSituations, ...exemptionCounts },
    lists: ['items', 'disasters'],
    leastPlaces: 3,
  }),
  outage: scenario({
    planOf: outagePlanOf,
    simulate: simulateOutage,
    promises: outagePromises,
    situations: outageSituations,
    lists: ['items', 'disasters'],
    leastPlaces: 1,
  }),
};

export const scenarioOf = (seed: number): Scenario => scenarios[scenarioNameOf(seed)];
