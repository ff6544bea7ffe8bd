/**
 * `shop`: one consumer, in every way of deploying it. `teams`: two services on one database, which
 * use all of `connect`. `retries`: handlers that fail and wait, with streams, ordering keys and
 * batches. `serverless`: the same by push, on instances that have CPU only during requests.
 */
export const scenarioNames = ['shop', 'teams', 'retries', 'serverless'] as const;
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
export const scenarioNameOf = (seed: number): ScenarioName =>
  byRemainder[seed % byRemainder.length] ?? 'shop';
