import type { Stage } from '../engine/environment.ts';
import { isCalm, type TroubledPlan } from '../engine/fault-plan.ts';
import type { Machine } from '../engine/machine.ts';
import { mayRepeat } from './allowed-repeats.ts';
import { each, pairsOf, type SimulatedPromise } from './guarantee.ts';

/** A message in one subscription. */
type Delivery = {
  readonly id: string;
  readonly subscriber: { readonly name: string; readonly transaction: boolean };
};
type Effect = Delivery & {
  readonly machine: Machine;
  readonly beganAtMs: number;
  readonly atMs: number;
};
type Outcome = {
  readonly plan: TroubledPlan & { readonly setup: { readonly leaseMs: number } };
  readonly effects: readonly Effect[];
};

export const nameOf = ({ id, subscriber }: Delivery): string => `${id} in ${subscriber.name}`;

/** Groups runs or effects by subscription and message. */
export const byDelivery = <T extends Delivery>(all: readonly T[]): T[][] => [
  ...Map.groupBy(all, nameOf).values(),
];

/**
 * The collection in which a transactional handler writes its effect: a document with the index of
 * the handler run.
 */
export const effectsCollection = 'effects';

/** Adds the effects of transactions to `effects` as they commit. */
export function watchEffects<Run>(
  { documents, all, sinceMs }: Stage,
  {
    runs,
    effects,
  }: { readonly runs: readonly Run[]; readonly effects: (Run & { readonly atMs: number })[] },
): void {
  let known = 0;
  documents.onCommit(effectsCollection, () => {
    const committed = all<{ index: number }>(effectsCollection).slice(known);
    known += committed.length;
    for (const run of committed.flatMap(({ index }) => runs[index] ?? []))
      effects.push({ ...run, atMs: sinceMs() });
  });
}

export const oncePromises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'The handler of a finished message has run once',
    check: ({ effects, plan }) =>
      each(byDelivery(effects.filter(({ subscriber }) => !subscriber.transaction)), (same) => {
        const [repeated] =
          pairsOf(same).find(([before]) => isCalm(plan) || !mayRepeat(before, plan)) ?? [];
        return repeated !== undefined && `${nameOf(repeated)} was handled ${same.length} times`;
      }),
  },
  {
    row: 'With `transaction: true`, the effect and its record commit together, once',
    check: ({ effects }) =>
      each(
        byDelivery(effects.filter(({ subscriber }) => subscriber.transaction)),
        ({ 1: again, length }) =>
          again !== undefined && `${nameOf(again)} was handled ${length} times`,
      ),
  },
];
