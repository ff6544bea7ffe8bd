/**
 * `shop`: one consumer, in every way of deploying it. `teams`: two services on one database, which
 * use all of `connect`. `retries`: handlers that fail and wait, with streams, ordering keys and
 * batches. `serverless`: the same by push, on instances that have CPU only during requests.
 * `pull-rollout`, `push-rollout`: workers are replaced one by one while their streams are busy.
 */
export const scenarioNames = [
  'shop',
  'teams',
  'retries',
  'serverless',
  'pull-rollout',
  'push-rollout',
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

/**
 * Apart from the scenarios themselves, so that a thread can choose seeds before it loads the
 * toolkit.
 */
export function scenarioNameOf(seed: number): ScenarioName {
  if (seed % 16 === 15) return 'pull-rollout';
  if (seed % 32 === 0) return 'push-rollout';
  return byRemainder[seed % byRemainder.length] ?? 'shop';
}
