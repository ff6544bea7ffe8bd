import { nameOf } from '../../checks/exactly-once.ts';
import { each, pairsOf, type SimulatedPromise } from '../../checks/guarantee.ts';
import { hasNoCopies } from '../../engine/fault-plan.ts';
import { deliveriesIn, isOf, type Outcome, type Run } from '../retries/outcome.ts';
import type { Plan } from '../retries/plan.ts';

/** Shorter than the hold of an early message, a lease, a back-off and the interval of sweeps. */
const maxStallMs = 3_000;

export const hasOnlyRestarts = (plan: Plan): boolean =>
  hasNoCopies(plan) && plan.broker.detour === 0 && plan.handler.slow === 0;

/** How long a message waited after it was in the topic and its predecessor was done. */
function stallMsOf({ runs, effects, publishedAtMs }: Outcome, run: Run): number {
  const before = effects.find(({ stream, seq }) => stream === run.stream && seq === run.seq - 1);
  const readyAtMs = Math.max(publishedAtMs.get(run.id) ?? 0, before?.atMs ?? 0);
  // Under a concurrency limit, the message may wait while other handlers keep starting.
  const starts = (run.subscriber.concurrency ? runs : [])
    .map(({ beganAtMs }) => beganAtMs)
    .filter((atMs) => atMs > readyAtMs && atMs < run.beganAtMs);
  return Math.max(...pairsOf([readyAtMs, ...starts, run.beganAtMs]).map(([from, to]) => to - from));
}

export const rolloutPromise: SimulatedPromise<Outcome> = {
  row: 'Replacing workers one by one stalls no stream and uses no attempt',
  check: (outcome) =>
    each(hasOnlyRestarts(outcome.plan) ? deliveriesIn(outcome) : [], (delivery) => {
      const run = outcome.effects.find(isOf(delivery));
      if (!run) return `${nameOf(delivery)} was not handled`;
      if (run.attempt > 1) return `${nameOf(run)} was handled in attempt ${run.attempt}`;
      const stallMs = stallMsOf(outcome, run);
      return stallMs > maxStallMs && `stream ${run.stream} stalled for ${stallMs} ms at ${run.id}`;
    }),
};
