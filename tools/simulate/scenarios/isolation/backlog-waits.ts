import { defaultCallMs, type Item, type Plan, slotsOf } from './plan.ts';

// Each term here is a sentence of "Isolation" in `docs/guarantees.md`.

/** The calls that park a message, at the simulator's latency. */
const parkingMs = 60;
/** How long a pull keeps a message that it will park. */
const inMemoryMs = 5_000;
/** A stream gives up its slot after this time, once its current handler call has ended. */
const turnMs = 1_000;
/** The first window of a pull with one slot. */
const firstWindow = 6;

export const isInBacklog = ({ behaviour, stream }: Item): boolean =>
  behaviour === 'slow' && stream !== undefined;

/** How much longer a healthy message may wait because streams have a backlog. */
export function backlogWaitMs({ items, setup }: Plan): number {
  const backlog = items.filter(isInBacklog);
  if (backlog.length === 0) return 0;
  const slots = slotsOf(setup);
  const streams = new Set(backlog.map(({ stream }) => stream)).size;
  const longestTurnMs = turnMs + Math.max(...backlog.map(({ takesMs = defaultCallMs }) => takesMs));
  // The window doubles at least once in each turn.
  const doublings = slots === 1 ? Math.ceil(Math.log2(setup.flowControl / firstWindow)) : 0;
  const turnsOfOthers = (3 * (streams - 1)) / slots;
  const untilParkedMs =
    setup.delivery === 'push'
      ? (backlog.length * parkingMs) / Math.max(setup.concurrency - 1, 1)
      : Math.ceil(backlog.length / setup.flowControl) * inMemoryMs;
  return untilParkedMs + (doublings + turnsOfOthers) * longestTurnMs;
}
