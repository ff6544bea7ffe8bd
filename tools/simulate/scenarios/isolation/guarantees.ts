import { each, pairsOf, type SimulatedPromise, together } from '../../checks/guarantee.ts';
import { currentLibrary } from '../../toolkit/library.ts';
import { startMs } from '../basic/plan.ts';
import type { Outcome } from './outcome.ts';
import { delayMs, type Item, leaseMs, timeoutMs } from './plan.ts';

// Each term of a bound here is a sentence of "Isolation" in `docs/guarantees.md`.

const boundMs = 10_000;
/** The calls that park a message, at the simulator's latency. */
const parkingMs = 60;
/** A stream gives up its slot after a second, or after its current handler call. */
const turnMs = 2_000;
/** With few slots, the flow control doubles once for each turn of a busy stream. */
const doublings = 5;

const runsOf = ({ runs }: Outcome, { id }: Item) => runs.filter((run) => run.id === id);

/** Earlier versions do not keep these promises. */
const isCurrent = ({ machines }: Outcome): boolean =>
  machines.every(({ library }) => library === currentLibrary);

/** How long a healthy message may have waited between these times. */
function allowedWaitMs({ plan, machines }: Outcome, fromMs: number, untilMs: number): number {
  const { concurrency, aim } = plan.setup;
  const ahead = plan.items.filter(({ behaviour }) => behaviour === 'slow').length;
  const hangs = plan.items.some(({ behaviour }) => /hangs/i.test(behaviour));
  const isOnlySlot = concurrency === 1;
  const kills = machines
    .flatMap(({ stops }) => (aim === 'standby' ? [] : stops))
    .filter((atMs) => atMs - startMs > fromMs - leaseMs && atMs - startMs < untilMs).length;
  return (
    boundMs +
    (ahead * parkingMs) / Math.max(concurrency - 1, 1) +
    (isOnlySlot && ahead > 0 ? doublings * turnMs : 0) +
    (isOnlySlot && hangs ? timeoutMs : 0) +
    kills * leaseMs
  );
}

function faultOfStart(outcome: Outcome, item: Item): string | false {
  const [first, second] = runsOf(outcome, item);
  const waits = [[item.atMs, first?.beganAtMs]];
  // With one slot, stored messages run in the order of their due times.
  if (item.behaviour === 'waits' && first && outcome.plan.setup.concurrency > 1)
    waits.push([first.beganAtMs + delayMs, second?.beganAtMs]);
  for (const [fromMs = 0, untilMs] of waits) {
    if (untilMs === undefined) return `${item.id} never started`;
    if (untilMs - fromMs > allowedWaitMs(outcome, fromMs, untilMs))
      return `${item.id} waited ${untilMs - fromMs} ms for its handler`;
  }
  return false;
}

/** A blocked stream waits for an operator, and so does a stream whose message Pub/Sub has taken. */
const waitsForOperator = ({ plan, deadLetters }: Outcome, { stream }: Item): boolean =>
  stream !== undefined &&
  plan.items.some(
    (one) =>
      one.stream === stream &&
      (deadLetters.has(one.id) || (one.behaviour === 'fails' && plan.setup.onPoison === 'block')),
  );

function faultOfEnd(outcome: Outcome, item: Item): string | false {
  const done = runsOf(outcome, item).filter(({ isDone }) => isDone);
  if (done.slice(0, -1).some(({ machine }) => machine.isAlive()))
    return `${item.id} was handled ${done.length} times`;
  const isElsewhere = outcome.deadLetters.has(item.id) || outcome.diverted.has(item.id);
  return (
    done.length === 0 &&
    !isElsewhere &&
    !waitsForOperator(outcome, item) &&
    `${item.id} was never handled`
  );
}

function inOrder({ plan, runs }: Outcome) {
  const ordered = plan.items.filter(({ stream, orderingKey }) => stream ?? orderingKey);
  const groups = Map.groupBy(ordered, ({ stream, orderingKey }) => stream ?? orderingKey);
  const lastDone = new Map(runs.flatMap(({ id, isDone }, index) => (isDone ? [[id, index]] : [])));
  return each(
    [...groups.values()].flatMap(pairsOf),
    ([before, after]) =>
      (lastDone.get(after.id) ?? Infinity) < (lastDone.get(before.id) ?? -1) &&
      `${after.id} was handled before ${before.id}`,
  );
}

export const promises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'A healthy message starts within seconds beside slow, failing and crashing messages',
    check: (outcome) =>
      each(
        outcome.plan.items.filter(
          ({ behaviour }) => isCurrent(outcome) && ['healthy', 'waits'].includes(behaviour),
        ),
        (item) => faultOfStart(outcome, item),
      ),
  },
  {
    row: 'A failed stream gets its retry beside hanging retries',
    check: (outcome) =>
      each(
        // With fewer slots, the hanging retries ahead of it take longer than the incident.
        outcome.plan.items.filter(
          ({ behaviour }) =>
            isCurrent(outcome) && behaviour === 'failsOnce' && outcome.plan.setup.concurrency > 2,
        ),
        (item) =>
          (runsOf(outcome, item)[1]?.beganAtMs ?? Infinity) >= outcome.plan.troubledMs &&
          `${item.id} was not retried while other retries hung`,
      ),
  },
  {
    row: 'A message that no handler was given does not become a dead letter',
    check: (outcome) =>
      each(
        isCurrent(outcome) ? outcome.plan.items : [],
        (item) =>
          outcome.deadLetters.has(item.id) &&
          runsOf(outcome, item).length === 0 &&
          `${item.id} is a dead letter, and no handler was given it`,
      ),
  },
  {
    row: 'A backlog that has waited is handled once and in order',
    check: (outcome) =>
      together(
        each(outcome.plan.items, (item) => faultOfEnd(outcome, item)),
        inOrder(outcome),
      ),
  },
];
