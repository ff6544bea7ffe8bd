import { each, type SimulatedPromise } from '../../checks/guarantee.ts';
import { choicesOf } from '../../engine/fault-plan.ts';
import type { Outcome, Run } from './outcome.ts';
import type { Item, Plan } from './plan.ts';

const windowMs = 10_000;
/** A backlog keeps the rate saturated for this long. */
const backlogSeconds = 30;

/**
 * In one of 25 plans with several workers, the only subscription has a shared rate and gets a
 * backlog. Released versions do not know `shared`, so a mixed run keeps its plan.
 */
export function withSharedRate(plan: Plan, isMixed: boolean): Plan {
  const { pick, isBelow, below } = choicesOf(plan.seed, 'shared rate');
  const [first] = plan.setup.subscribers;
  if (!first || isMixed || plan.skewsMs.length < 2 || !isBelow(0.04)) return plan;
  const perSecond = pick(0.5, 1, 2);
  // Larger batches would need more messages, and so more real time.
  const batch = first.batch && { ...first.batch, size: 2 };
  const subscriber = { ...first, ...(batch && { batch }), perSecond, sharesRate: true };
  // The backlog begins shortly before a disaster or a pause, if the plan has one.
  const events = [...plan.disasters, ...plan.pauses];
  const eventAtMs = events[below(events.length)]?.atMs ?? below(plan.troubledMs * 0.8);
  const atMs = Math.max(eventAtMs - below(2 * windowMs), 0);
  const backlog = Array.from(
    { length: backlogSeconds * perSecond * (batch?.size ?? 1) },
    (_, index): Item => ({ id: `r${index + 1}`, atMs: atMs + index * 20, steps: {} }),
  );
  return {
    ...plan,
    setup: { ...plan.setup, subscribers: [subscriber] },
    items: [...plan.items, ...backlog],
  };
}

type Window = { readonly first: Run; readonly perSecond: number; readonly calls: readonly Run[] };

/** The ten seconds from each call under a shared rate. A batch is represented by its first run. */
function windowsIn({ runs }: Outcome): Window[] {
  const starts = runs.filter((run) => run.subscriber.sharesRate && run === run.call[0]);
  return starts.map((first, index) => ({
    first,
    perSecond: first.subscriber.perSecond ?? 0,
    calls: starts
      .slice(index)
      .filter(
        ({ subscriber, beganAtMs }) =>
          subscriber === first.subscriber && beganAtMs < first.beganAtMs + windowMs,
      ),
  }));
}

const workersIn = ({ calls }: Window) => [...new Set(calls.map(({ machine }) => machine.name))];

/** How many windows are nearly full with the calls of several workers. */
export const saturatedWindowsIn = (outcome: Outcome): number =>
  windowsIn(outcome).filter(
    (window) => window.calls.length >= window.perSecond * 9 && workersIn(window).length > 1,
  ).length;

export const sharedRatePromise: SimulatedPromise<Outcome> = {
  row: 'With `rate.shared`, all workers together start at most `rate.perSecond` calls a second',
  check: (outcome) =>
    each(windowsIn(outcome), (window) => {
      const { first, perSecond, calls } = window;
      // The starts of ten seconds, and a tenth more.
      const most = Math.ceil(perSecond * 11);
      return (
        calls.length > most &&
        `${workersIn(window).join(', ')} began ${calls.length} calls in the ten seconds from ${first.beganAtMs} ms; the limit is ${most}`
      );
    }),
};
