import { type Checked, each, pairsOf } from '../../checks/guarantee.ts';
import type { Machine } from '../../engine/machine.ts';
import { minute } from '../basic/plan.ts';
import { neverMs, occupiedBy, runsOf, spanOf } from './history.ts';
import type { Call, Life, Outcome } from './outcome.ts';
import { slotsOf } from './plan.ts';
import { bridged, coveredBy, intersectionOf, type Span, without } from './spans.ts';

// Each term and exception here is a sentence of `docs/reference/isolation.md`.

const boundMs = 15_000;
/** A worker that no longer searches for streams finds them in a sweep within this time. */
const sweptWithinMs = 2 * minute;
const leastBacklog = 10;
/** A shorter interruption, such as between two turns, does not end a wait. */
const breakMs = 1_000;

/** A time in which a worker ran no handler, while streams waited for a slot of another worker. */
export interface Idleness extends Span {
  readonly life: Life;
}

/** The wait of a stream for its next call. */
interface StreamWait extends Span {
  /** The machine of the stream's last call. */
  readonly machine: Machine;
}

/**
 * From the turn of each message of a stream until its first call. A retry has a back-off instead.
 * The message that starts a stream waits on the worker that has received it, like one without a stream.
 */
function waitsOf(outcome: Outcome): StreamWait[] {
  const numbered = outcome.plan.items.filter(({ stream }) => stream !== undefined);
  const streams = Map.groupBy(numbered, ({ stream }) => stream);
  return [...streams.values()].flatMap(pairsOf).flatMap(([before, item]) => {
    const done = runsOf(outcome, before).find(({ result }) => result === 'done');
    const [first] = runsOf(outcome, item);
    if (!done || !first) return [];
    const fromMs = Math.max(spanOf(outcome, done.call).untilMs, item.atMs);
    const untilMs = spanOf(outcome, first.call).fromMs;
    return fromMs < untilMs ? [{ fromMs, untilMs, machine: done.call.machine }] : [];
  });
}

/**
 * The times at which a worker could give a waiting stream away. If its streams share connections or
 * batch calls, the worker keeps one stream more than it can run.
 */
function surplusOf({ plan: { setup } }: Outcome, waits: readonly StreamWait[]): Span[] {
  const keepsOneMore = setup.batch !== undefined || slotsOf(setup) < setup.concurrency;
  const byWorker = Map.groupBy(waits, ({ machine }) => machine);
  return [...byWorker.values()].flatMap((own) => coveredBy(own, keepsOneMore ? 2 : 1));
}

/** The platform chooses the instance that gets a push, so only pull workers can look for work. */
export function idlenessesOf(outcome: Outcome): Idleness[] {
  const { plan, calls, lives } = outcome;
  if (plan.setup.delivery === 'push' || lives.length < 2) return [];
  const surplus = surplusOf(outcome, waitsOf(outcome));
  return lives.flatMap((life) => {
    const { machine, readyAtMs = neverMs, closingAtMs, endedAtMs } = life;
    const own = calls.filter((call) => call.machine === machine);
    const others = calls.filter((call) => call.machine !== machine);
    const crowded = intersectionOf(surplus, occupiedBy(outcome, others, slotsOf(plan.setup)));
    const open = { fromMs: readyAtMs, untilMs: closingAtMs ?? endedAtMs ?? neverMs };
    if (open.fromMs >= open.untilMs) return [];
    const busy = own.map((call) => spanOf(outcome, call));
    return intersectionOf(bridged(crowded, breakMs), without(open, busy)).map((span) => ({
      ...span,
      life,
    }));
  });
}

/** Whether the worker's deadline for starting work falls within the first minute of its life. */
export const isOfNewWorker = ({ life, fromMs }: Idleness): boolean =>
  fromMs + boundMs <= life.beganAtMs + minute;

/**
 * Whether the worker received or ran a message of a backlog in the minute before its deadline for
 * starting work.
 */
function mayHaveSharedBacklog(outcome: Outcome, { life, fromMs }: Idleness): boolean {
  const isRecent = ({ machine, beganAtMs }: Pick<Call, 'machine' | 'beganAtMs'>) =>
    machine === life.machine &&
    beganAtMs <= fromMs + boundMs &&
    fromMs + boundMs <= beganAtMs + minute;
  const numbered = outcome.plan.items.filter(({ stream }) => stream !== undefined);
  const backlogs = [...Map.groupBy(numbered, ({ stream }) => stream).values()].filter(
    ({ length }) => length >= leastBacklog,
  );
  return backlogs
    .flat()
    .some(
      (item) =>
        outcome.deliveries.get(item.id)?.some(isRecent) ||
        runsOf(outcome, item).some(({ call }) => isRecent(call)),
    );
}

const checkAll = (idlenesses: readonly Idleness[], boundOf = (_: Idleness) => boundMs): Checked =>
  each(
    idlenesses,
    (one) =>
      one.untilMs - one.fromMs > boundOf(one) &&
      `${one.life.machine.name} was idle for ${one.untilMs - one.fromMs} ms from ${one.fromMs} ms, while streams waited for a slot`,
  );

export const checkNewWorkers = (outcome: Outcome): Checked =>
  checkAll(idlenessesOf(outcome).filter(isOfNewWorker));

export const checkRunningWorkers = (outcome: Outcome): Checked =>
  checkAll(
    idlenessesOf(outcome).filter((one) => !isOfNewWorker(one)),
    (one) => (mayHaveSharedBacklog(outcome, one) ? boundMs : sweptWithinMs),
  );
