/**
 * `shop`: one consumer, in every way of deploying it. `teams`: two services on one database, which
 * use all of `connect`. `retries`: handlers that fail and wait, with streams, ordering keys and
 * batches. `serverless`: the same by push, on instances that have CPU only during requests.
 * `pull-rollout`, `push-rollout`: workers are replaced one by one while their streams are busy.
 * `services`: services with separate databases, which are restored, wiped or left idle.
 */
export const scenarioNames = [
  'shop',
  'teams',
  'retries',
  'serverless',
  'pull-rollout',
  'push-rollout',
  'services',
] as const;
export type ScenarioName = (typeof scenarioNames)[number];

const byRemainder: readonly ScenarioName[] = [
  'shop',
  'retries',
  'teams',
  'shop',
  'serverless',
  'retries',
  'teams',
  'shop',
];

/** `services` has its own range of seeds, so that all other seeds keep their scenarios. */
const servicesSeeds = { from: 7_000_000_000, count: 1_000_000_000 };

/**
 * Apart from the scenarios themselves, so that a thread can choose seeds before it loads the
 * toolkit.
 */
export function scenarioNameOf(seed: number): ScenarioName {
  if (seed >= servicesSeeds.from && seed < servicesSeeds.from + servicesSeeds.count)
    return 'services';
  if (seed % 16 === 15) return 'pull-rollout';
  if (seed % 32 === 0) return 'push-rollout';
  return byRemainder[seed % byRemainder.length] ?? 'shop';
}

/** The runs for a range of seeds: each of them, and a `services` run after every fourth. */
export const runsOf = (from: number, count: number): number[] =>
  Array.from({ length: count }, (_, index) => from + index).flatMap((seed) =>
    seed % 4 === 0 && scenarioNameOf(seed) !== 'services'
      ? [seed, servicesSeeds.from + ((seed / 4) % servicesSeeds.count)]
      : [seed],
  );
