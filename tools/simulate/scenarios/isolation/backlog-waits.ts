import { neverMs, occupiedBy } from './history.ts';
import type { Outcome } from './outcome.ts';
import { defaultCallMs, type Item, type Plan, type Setup, slotsOf } from './plan.ts';
import type { Span } from './spans.ts';

// Each term here is a sentence of `docs/reference/isolation.md`.

/** A pull settles at least 200 messages a second, or parks them. */
const settlingMs = 5;
/** A pulled message may need a slot for one read before it is parked. */
const readMs = 15;
/** The calls that park a pushed message in its slot, at the simulator's latency. */
const parkingMs = 60;
/** A stream gives up its slot after this time, once its current handler call has ended. */
const turnMs = 1_000;

export const isInBacklog = ({ behaviour, stream }: Item): boolean =>
  behaviour === 'slow' && stream !== undefined;

/**
 * How many turns every busy stream may have before a message behind those streams starts. The
 * backlog of a batch handler queues for slots, so the flow-control window first doubles once per
 * round, and then one window of messages is parked per round.
 */
function roundsOf(setup: Setup, streams: number, length: number): number {
  const { concurrency, flowControl } = setup;
  if (streams < slotsOf(setup)) return 0;
  if (streams < concurrency) return 1;
  if (!setup.batch) return 2;
  const doublings = Math.ceil(Math.log2(flowControl / (2 * concurrency + 4)));
  return doublings + Math.ceil(length / flowControl);
}

function msPerMessage({ delivery, concurrency }: Setup, streams: number): number {
  if (delivery === 'push') return parkingMs / Math.max(concurrency - 1, 1);
  const freeSlots = concurrency - streams;
  return freeSlots > 0 ? Math.max(settlingMs, readMs / freeSlots) : settlingMs;
}

/** How much longer a healthy message may wait because streams have a backlog. */
export function backlogWaitMs({ items, setup }: Plan): number {
  const backlog = items.filter(isInBacklog);
  if (backlog.length === 0) return 0;
  const streams = new Set(backlog.map(({ stream }) => stream)).size;
  const callMs = Math.max(...backlog.map(({ takesMs = defaultCallMs }) => takesMs));
  const roundMs = Math.ceil(streams / slotsOf(setup)) * (turnMs + callMs);
  return (
    backlog.length * msPerMessage(setup, streams) +
    roundsOf(setup, streams, backlog.length) * roundMs
  );
}

/**
 * A backlog that is spread over many streams brings a worker at most three messages of each. These
 * need not wait for their streams, so they are first attempts like messages without a stream.
 * @returns the times at which they occupy every slot of a worker
 */
export function behindSpreadBacklog(outcome: Outcome): Span[] {
  const { plan, calls, deliveries } = outcome;
  const streams = Map.groupBy(plan.items.filter(isInBacklog), ({ stream }) => stream);
  if (streams.size < 2) return [];
  const arrivalOf = (item?: Item) => (item && deliveries.get(item.id)?.[0]?.beganAtMs) ?? neverMs;
  const fourthAtMs = new Map(
    [...streams.values()].flatMap((items) =>
      items.map(({ id }, index) => [id, arrivalOf(items[index + 3])] as const),
    ),
  );
  const spread = calls.filter(({ ids, beganAtMs }) =>
    ids.every((id) => (fourthAtMs.get(id) ?? 0) > beganAtMs),
  );
  return occupiedBy(outcome, spread, slotsOf(plan.setup));
}
