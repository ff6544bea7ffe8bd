import { type Case, cuts, type Fault, titleOf } from './case.ts';
import { diceOf } from './dice.ts';

function faultKindsAt(step: string, { store }: Case): Fault['kind'][] {
  const kinds: Fault['kind'][] = ['kill', 'freeze'];
  if (step.startsWith('before')) kinds.push('partition');
  if (store === 'redis' || store === 'two-tier') kinds.push('kill and flush Redis');
  if (step.endsWith('COMMIT')) kinds.push('server kill');
  if (step === 'before COMMIT') kinds.push(...cuts);
  // Outside a transaction, such a statement commits by itself, so losing its response matters.
  if (/^before (INSERT|UPDATE|DELETE)/.test(step)) kinds.push('cut after', 'silent after');
  return kinds;
}

/**
 * One test case for each possible fault at each injection point (step) that the given case passed
 * in a run without faults.
 */
export function withEveryFault(given: Case, steps: readonly string[]): Case[] {
  // Concurrent steps are recorded in varying order. Sorting makes a seeded sample reproducible.
  return steps.toSorted().flatMap((step, index, sorted) => {
    const count = index - sorted.indexOf(step) + 1;
    return faultKindsAt(step, given).map((kind) => ({ ...given, fault: { kind, step, count } }));
  });
}

/**
 * Picks random test cases, spread evenly over scenarios, then over kinds of fault, then over
 * injection points.
 */
export function sample(cases: readonly Case[], size: number, seed: number): Case[] {
  if (size >= cases.length) return [...cases];
  // A case's rank does not depend on the other cases, whose number can vary from run to run.
  const ranked = cases.map((given) => ({
    given,
    rank: diceOf(seed, titleOf(given)).between(0, 2 ** 31),
  }));
  const left = new Set(ranked.sort((a, b) => a.rank - b.rank).map(({ given }) => given));
  const taken = new Map<string, number>();
  const traitsOf = ({ scenario, store, fault }: Case) => [
    `${scenario.name} on ${store}`,
    `${fault?.kind}`,
    `${fault?.step}`,
  ];
  const costOf = (given: Case) =>
    traitsOf(given).reduce((cost, trait) => cost * size + (taken.get(trait) ?? 0), 0);
  return Array.from({ length: size }, () => {
    const next = [...left].reduce((best, other) => (costOf(other) < costOf(best) ? other : best));
    left.delete(next);
    for (const trait of traitsOf(next)) taken.set(trait, (taken.get(trait) ?? 0) + 1);
    return next;
  });
}
