import { type ExceptionName, withExceptionCounts } from './checks/exceptions.ts';
import type { Checked, SimulatedPromise } from './checks/guarantee.ts';
import type { Machine } from './engine/machine.ts';
import { EndlessRun, endsRow } from './engine/step-limit.ts';
import { type Cuts, shortened } from './runner/minimize.ts';
import { type MixedRelease, type ScenarioName, scenarioNameOf } from './runner/scenario-seeds.ts';
import { promises } from './scenarios/basic/guarantees.ts';
import { planOf, type Troubles } from './scenarios/basic/plan.ts';
import { simulate as simulateBasic } from './scenarios/basic/run.ts';
import { promises as cancellationPromises } from './scenarios/cancellation/guarantees.ts';
import { planOf as cancellationPlanOf } from './scenarios/cancellation/plan.ts';
import { simulate as simulateCancellation } from './scenarios/cancellation/run.ts';
import { situations as cancellationSituations } from './scenarios/cancellation/situations.ts';
import { promises as isolationPromises } from './scenarios/isolation/guarantees.ts';
import { planOf as isolationPlanOf } from './scenarios/isolation/random-plan.ts';
import { simulate as simulateIsolation } from './scenarios/isolation/run.ts';
import { situations as isolationSituations } from './scenarios/isolation/situations.ts';
import { withAim as withOutageAim } from './scenarios/outage/aimed-plans.ts';
import { promises as outagePromises } from './scenarios/outage/guarantees.ts';
import { planOf as outagePlanOf, upgradePlanOf } from './scenarios/outage/plan.ts';
import { simulate as simulateOutage } from './scenarios/outage/run.ts';
import { situations as outageSituations } from './scenarios/outage/situations.ts';
import { withAim as withRecoveryAim } from './scenarios/recovery/aimed-plans.ts';
import { promises as recoveryPromises } from './scenarios/recovery/guarantees.ts';
import { planOf as recoveryPlanOf } from './scenarios/recovery/plan.ts';
import { simulate as simulateRecovery } from './scenarios/recovery/run.ts';
import { situations as recoverySituations } from './scenarios/recovery/situations.ts';
import { withAim as withRetriesAim } from './scenarios/retries/aimed-plans.ts';
import { withDefaultPolicy } from './scenarios/retries/default-plans.ts';
import { promises as retriesPromises } from './scenarios/retries/guarantees.ts';
import { withHazards } from './scenarios/retries/handler-faults.ts';
import { planOf as retriesPlanOf } from './scenarios/retries/plan.ts';
import { simulate as simulateRetries } from './scenarios/retries/run.ts';
import { sharedRatePromise, withSharedRate } from './scenarios/retries/shared-rate.ts';
import { situations as retriesSituations } from './scenarios/retries/situations.ts';
import { rolloutPromise } from './scenarios/rollout/guarantees.ts';
import { pullPlanOf, pushPlanOf } from './scenarios/rollout/plan.ts';
import { pullSituations, pushSituations } from './scenarios/rollout/situations.ts';
import { promises as serverlessPromises } from './scenarios/serverless/guarantees.ts';
import { planOf as serverlessPlanOf, withoutWakeUps } from './scenarios/serverless/plan.ts';
import { simulate as simulateServerless } from './scenarios/serverless/run.ts';
import { situations as serverlessSituations } from './scenarios/serverless/situations.ts';
import { promises as servicesPromises } from './scenarios/services/guarantees.ts';
import { planOf as servicesPlanOf } from './scenarios/services/plan.ts';
import { simulate as simulateServices } from './scenarios/services/run.ts';
import {
  rareSituations,
  situations as servicesSituations,
} from './scenarios/services/situations.ts';
import {
  promises as statusPromises,
  situations as statusSituations,
} from './scenarios/status/guarantees.ts';
import { planOf as statusPlanOf } from './scenarios/status/plan.ts';
import { simulate as simulateStatus } from './scenarios/status/run.ts';
import { promises as teamsPromises } from './scenarios/teams/guarantees.ts';
import { planOf as teamsPlanOf } from './scenarios/teams/plan.ts';
import { simulate as simulateTeams } from './scenarios/teams/run.ts';
import { situations } from './scenarios/teams/situations.ts';

/** The results of one run. */
export type Report = {
  readonly messages: number;
  readonly kills: number;
  readonly faults: number;
  readonly checks: readonly (Checked & {
    readonly row: string;
    /** How many violations each exception has excused. */
    readonly applied?: Readonly<Partial<Record<ExceptionName, number>>>;
  })[];
  /** How often each situation occurred. */
  readonly situations: Readonly<Record<string, number>>;
  readonly story: readonly string[];
};

export type Scenario = {
  /** The guarantees that the scenario checks. */
  readonly rows: readonly string[];
  run(seed: number, isTold?: boolean, release?: MixedRelease): Promise<Report>;
  /** The timeline of the shortest run that violates the same guarantee as this seed. */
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
        // Checks cache their results by outcome, so each repeat gets a copy.
        checks: parts.promises.map(({ row, check }) => ({
          row,
          ...withExceptionCounts(() => check({ ...outcome })),
        })),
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
  basic: scenario({
    planOf,
    simulate: simulateBasic,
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
    planOf: (seed, release) =>
      withRetriesAim(
        withSharedRate(withDefaultPolicy(withHazards(retriesPlanOf(seed))), release !== undefined),
      ),
    simulate: simulateRetries,
    promises: [...retriesPromises, sharedRatePromise],
    situations: retriesSituations,
    lists: ['items', 'disasters', 'pauses'],
    leastPlaces: 1,
  }),
  serverless: scenario({
    planOf: (seed) => withoutWakeUps(withDefaultPolicy(withHazards(serverlessPlanOf(seed)))),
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
    situations: { ...servicesSituations, ...rareSituations },
    lists: ['items', 'disasters'],
    leastPlaces: 3,
  }),
  outage: scenario({
    planOf: (seed, release) => withOutageAim(outagePlanOf(seed), release !== undefined),
    simulate: simulateOutage,
    promises: outagePromises,
    situations: outageSituations,
    lists: ['items', 'disasters'],
    leastPlaces: 1,
  }),
  recovery: scenario({
    planOf: (seed, release) => withRecoveryAim({ ...recoveryPlanOf(seed), release }),
    simulate: simulateRecovery,
    promises: recoveryPromises,
    situations: recoverySituations,
    lists: ['acts', 'items', 'disasters'],
    leastPlaces: 1,
  }),
  isolation: scenario({
    planOf: isolationPlanOf,
    simulate: simulateIsolation,
    promises: isolationPromises,
    situations: isolationSituations,
    lists: ['disasters', 'outages', 'joinsAtMs'],
    leastPlaces: 2,
  }),
  cancellation: scenario({
    planOf: cancellationPlanOf,
    simulate: simulateCancellation,
    promises: cancellationPromises,
    situations: cancellationSituations,
    lists: ['items', 'disasters'],
    leastPlaces: 1,
  }),
  status: scenario({
    planOf: statusPlanOf,
    simulate: simulateStatus,
    promises: statusPromises,
    situations: statusSituations,
    lists: ['disasters'],
    leastPlaces: 1,
  }),
  upgrade: scenario({
    planOf: upgradePlanOf,
    simulate: simulateOutage,
    promises: outagePromises,
    lists: ['items', 'disasters'],
    leastPlaces: 1,
  }),
};

export const scenarioOf = (seed: number): Scenario => scenarios[scenarioNameOf(seed)];
