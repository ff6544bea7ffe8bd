import { previousRelease } from '../toolkit/git-history.ts';

/**
 * `basic`: one consumer, in every way of deploying it. `teams`: two services on one database, which
 * use all of `connect`. `retries`: handlers that fail and wait, with streams, ordering keys and
 * batches. `serverless`: the same by push, on instances that have CPU only during requests.
 * `pull-rollout`, `push-rollout`: workers are replaced one by one while their streams are busy.
 * `services`: services with separate databases, which are restored, wiped or left idle.
 * `outage`: an incident hits a whole subscription, and an operator recovers from it.
 * `recovery`: after a bad deployment, an operator gives commands in any order, or follows the advice.
 * `isolation`: healthy messages arrive beside slow, failing and crashing ones, under flow control.
 * `cancellation`: publishers send the delay function messages, cancellations and repeats of both.
 * `status`: an operator runs `status` during backfills and deployments, with one fault or none.
 * `upgrade`: the incidents of `outage`, on the data that the workers of an earlier release have left.
 */
export const scenarioNames = [
  'basic',
  'teams',
  'retries',
  'serverless',
  'pull-rollout',
  'push-rollout',
  'services',
  'outage',
  'recovery',
  'isolation',
  'cancellation',
  'status',
  'upgrade',
] as const;
export type ScenarioName = (typeof scenarioNames)[number];

const byRemainder: readonly ScenarioName[] = [
  'basic',
  'retries',
  'teams',
  'basic',
  'serverless',
  'retries',
  'teams',
  'basic',
];

/**
 * These scenarios have their own ranges of seeds, so that all other seeds keep their scenarios.
 * Each adds one run per `every` seeds.
 */
const ownRanges = [
  { name: 'recovery', from: 6_000_000_000, every: 8 },
  { name: 'services', from: 7_000_000_000, every: 4 },
  { name: 'outage', from: 8_000_000_000, every: 8 },
  { name: 'isolation', from: 9_000_000_000, every: 16 },
  { name: 'cancellation', from: 5_000_000_000, every: 16 },
  { name: 'status', from: 4_000_000_000, every: 32 },
  { name: 'upgrade', from: 10_000_000_000, every: 32 },
] as const;
const rangeSize = 1_000_000_000;

const ownRangeOf = (seed: number) =>
  ownRanges.find(({ from }) => seed >= from && seed < from + rangeSize);

export const isInOwnRange = (seed: number): boolean => ownRangeOf(seed) !== undefined;

/**
 * Kept separate from the scenarios, so that a thread can choose seeds before it loads the toolkit.
 */
export function scenarioNameOf(seed: number): ScenarioName {
  const own = ownRangeOf(seed);
  if (own) return own.name;
  if (seed % 16 === 15) return 'pull-rollout';
  if (seed % 32 === 0) return 'push-rollout';
  return byRemainder[seed % byRemainder.length] ?? 'basic';
}

/** The seeds to run for a range: the range itself, and the seeds that `ownRanges` adds. */
export const runsOf = (first: number, count: number): number[] =>
  Array.from({ length: count }, (_, index) => first + index).flatMap((seed) => [
    seed,
    ...ownRanges
      .filter(({ every }) => seed % every === 0 && !isInOwnRange(seed))
      .map(({ from, every }) => from + ((seed / every) % rangeSize)),
  ]);

/** Only the previous release runs beside the current code. */
export const mixedReleases = [previousRelease] as const;
export type MixedRelease = (typeof mixedReleases)[number];

/** The seeds that select a scenario, or all seeds if no scenario is given. */
export const seedsOf = (scenario: ScenarioName | undefined, seeds: number[]): number[] =>
  seeds.filter((seed) => scenario === undefined || scenarioNameOf(seed) === scenario);
