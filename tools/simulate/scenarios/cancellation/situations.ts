import { type Expectation, expectationsOf } from './expectations.ts';
import type { Outcome } from './outcome.ts';

type Count = (outcome: Outcome) => number;

const idsWhere =
  (fits: (expectation: Expectation) => boolean): Count =>
  (outcome) =>
    expectationsOf(outcome).filter(fits).length;

/** The situations that this scenario is meant to produce, each with a function that counts it. */
export const situations: Readonly<Record<string, Count>> = {
  'a message is repeated with its cancellation': idsWhere(({ effects }) =>
    effects.includes('ends as a repeat'),
  ),
  'a cancellation is repeated after a replacement': idsWhere(
    ({ fate, effects }) => fate === 'released' && effects.includes('spares'),
  ),
  'the order of deliveries decides about a replacement': idsWhere(({ fate }) => fate === 'open'),
  'a message is due before all instructions of its id are acked': (outcome) =>
    outcome.plan.items.length - expectationsOf(outcome).length,
};
