import { retrySlotsOf } from '../../../../src/shared/execution/decide-slots.ts';
import { excused } from '../../checks/exceptions.ts';
import { type Checked, each, pairsOf } from '../../checks/guarantee.ts';
import {
  hadDelivery,
  type Kill,
  killsOf,
  meetsOutage,
  occupiedBy,
  runsOf,
  wasStored,
  withoutWorker,
} from './history.ts';
import type { Outcome } from './outcome.ts';
import { type Item, leaseMs, slotsOf } from './plan.ts';
import { type Span, uncoveredMs } from './spans.ts';

// Each term and exception here is a sentence of `docs/reference/isolation.md`.

const beyondLeaseMs = 5_000;

/** A message that a worker held when it was killed, and the time until its next start. */
export interface Recovery extends Span {
  readonly item: Item;
  /** How many kills have hit this message, including this one. */
  readonly crashes: number;
}

/** Whether the worker had a delivery of the message, or was running it. */
function wasHeld(outcome: Outcome, item: Item, kill: Kill): boolean {
  const { machine, atMs } = kill;
  const runs = runsOf(outcome, item).filter(({ call }) => call.beganAtMs <= atMs);
  // A message that has failed also waits for its retry back-off.
  if (runs.some(({ result }) => result !== undefined)) return false;
  return (
    runs.some(({ call }) => call.machine === machine && call.endedAtMs === undefined) ||
    hadDelivery(outcome, item, kill)
  );
}

/** A message that never starts again is left to the checks of dead letters and of the backlog. */
export function recoveriesOf(outcome: Outcome): Recovery[] {
  const kills = killsOf(outcome);
  return outcome.plan.items.flatMap((item) =>
    kills
      .filter((kill) => wasHeld(outcome, item, kill))
      .flatMap(({ atMs }, index) => {
        const next = runsOf(outcome, item).find(({ call }) => call.beganAtMs > atMs);
        return next
          ? [{ item, crashes: index + 1, fromMs: atMs, untilMs: next.call.beganAtMs }]
          : [];
      }),
  );
}

/** Whether an earlier message of its stream or ordering key was still unfinished. */
function hadPredecessor({ plan, runs }: Outcome, { item, fromMs }: Recovery): boolean {
  const orderOf = ({ stream, orderingKey }: Item) => stream ?? orderingKey;
  if (orderOf(item) === undefined) return false;
  const before = plan.items
    .slice(0, plan.items.indexOf(item))
    .findLast((one) => orderOf(one) === orderOf(item));
  return (
    before !== undefined &&
    !runs.some(
      ({ id, result, call }) => id === before.id && result === 'done' && call.beganAtMs < fromMs,
    )
  );
}

/**
 * The time from each delivery that was lost with its worker until the redelivery: the ack deadline
 * and one back-off.
 */
const untilRedelivered = ({ deliveries }: Outcome, { id }: Item): Span[] =>
  pairsOf(deliveries.get(id) ?? [])
    .filter(([{ end }]) => end?.kind === 'expiry')
    .map(([lost, next]) => ({ fromMs: lost.beganAtMs, untilMs: next.beganAtMs }));

/**
 * Messages that were in several crashes run one at a time. A worker may also have held a stored
 * message that it had not started, so each kill counts while it is stored or recovering.
 */
function followsSuspect(outcome: Outcome, all: readonly Recovery[], own: Recovery): boolean {
  const kills = killsOf(outcome);
  const isSuspect = ({ item, crashes, fromMs, untilMs }: Recovery) =>
    crashes > 1 ||
    kills.some(({ atMs }) =>
      atMs < fromMs ? wasStored(outcome, item, atMs) : atMs > fromMs && atMs < untilMs,
    );
  const lastKillMs = kills.findLast(({ atMs }) => atMs < own.untilMs)?.atMs ?? own.fromMs;
  return (
    isSuspect(own) &&
    all.some((one) => one.untilMs > lastKillMs && one.untilMs < own.untilMs && isSuspect(one))
  );
}

export function checkCrashCosts(outcome: Outcome): Checked {
  const busy = [
    // A later kill may hit the worker that has taken the message over, and has its own cost.
    ...killsOf(outcome).map(({ atMs }) => ({ fromMs: atMs, untilMs: atMs + leaseMs })),
    ...withoutWorker(outcome),
    ...excused(
      'crashWithoutSlot',
      occupiedBy(outcome, outcome.calls, retrySlotsOf(slotsOf(outcome.plan.setup))),
    ),
  ];
  const all = recoveriesOf(outcome);
  const recoveries = all.filter(
    (one) =>
      !excused('crashBehindPredecessor', hadPredecessor(outcome, one)) &&
      !excused('waitInOutage', meetsOutage(outcome, one)) &&
      !excused('crashBehindSuspect', followsSuspect(outcome, all, one)),
  );
  return each(recoveries, (recovery) => {
    const { item, crashes, fromMs, untilMs } = recovery;
    const lastKill = killsOf(outcome).findLast(({ atMs }) => atMs < untilMs);
    const sinceLastKill = { fromMs: lastKill?.atMs ?? fromMs, untilMs };
    return (
      uncoveredMs(sinceLastKill, [
        ...busy,
        ...excused('redeliveryBackOff', untilRedelivered(outcome, item)),
      ]) > beyondLeaseMs &&
      `crash ${crashes} of ${item.id}, at ${fromMs} ms, cost it ${untilMs - fromMs} ms`
    );
  });
}
