/** `shop`: one consumer, in every way of deploying it. `teams`: two services on one database, which use all of `connect`. */
export const scenarioNames = ['shop', 'teams'] as const;
export type ScenarioName = (typeof scenarioNames)[number];

/** Apart from the scenarios themselves, so that a thread can choose seeds before it loads the toolkit. */
export const scenarioNameOf = (seed: number): ScenarioName => (seed % 4 === 2 ? 'teams' : 'shop');
