import { defaultCallMs, type Item, type Plan, type Setup, slotsOf } from './plan.ts';

// Each term here is a sentence of "Isolation" in `docs/guarantees.md`.

/** A pull settles at least 200 messages a second, or parks them. */
const settlingMs = 5;
/** The calls that park a pushed message in its slot, at the simulator's latency. */
const parkingMs = 60;
/** A stream gives up its slot after this time, once its current handler call has ended. */
const turnMs = 1_000;

export const isInBacklog = ({ behaviour, stream }: Item): boolean =>
  behaviour === 'slow' && stream !== undefined;

/**
 * How often every busy stream may have a turn before a message behind them starts. While they occupy
 * every slot, the window doubles once in each round, and then one window is parked in each.
 */
function roundsOf(setup: Setup, streams: number, length: number): number {
  const { concurrency, flowControl } = setup;
  if (streams < slotsOf(setup)) return 0;
  if (streams < concurrency) return 1;
  const doublings = Math.ceil(Math.log2(flowControl / (2 * concurrency + 4)));
  return doublings + Math.ceil(length / flowControl);
}

/** How much longer a healthy message may wait because streams have a backlog. */
export function backlogWaitMs({ items, setup }: Plan): number {
  const backlog = items.filter(isInBacklog);
  if (backlog.length === 0) return 0;
  const streams = new Set(backlog.map(({ stream }) => stream)).size;
  const callMs = Math.max(...backlog.map(({ takesMs = defaultCallMs }) => takesMs));
  const roundMs = Math.ceil(streams / slotsOf(setup)) * (turnMs + callMs);
  const eachMs =
    setup.delivery === 'push' ? parkingMs / Math.max(setup.concurrency - 1, 1) : settlingMs;
  return backlog.length * eachMs + roundsOf(setup, streams, backlog.length) * roundMs;
}
