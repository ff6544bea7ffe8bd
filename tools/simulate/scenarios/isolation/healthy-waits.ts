import { retrySlotsOf } from '../../../../src/shared/execution/decide-slots.ts';
import { excused } from '../../checks/exceptions.ts';
import { type Checked, each } from '../../checks/guarantee.ts';
import { currentLibrary } from '../../toolkit/library.ts';
import { backlogWaitMs, behindSpreadBacklog, isInBacklog } from './backlog-waits.ts';
import {
  hadDelivery,
  killsOf,
  lifeOf,
  meetsOutage,
  neverMs,
  occupiedBy,
  runsOf,
  spanOf,
  wasStored,
} from './history.ts';
import type { Call, Outcome } from './outcome.ts';
import { delayMs, type Item, leaseMs, slotsOf, timeoutMs } from './plan.ts';
import { intersectionOf, type Span, uncoveredMs } from './spans.ts';

// Each term and exception here is a sentence of `docs/reference/isolation.md`.

const boundMs = 10_000;

/**
 * The calls whose messages are not known to have failed. The calls for a stream's backlog are left
 * out, because streams take turns.
 */
function firstAttemptsOf(outcome: Outcome): Call[] {
  const { plan, runs, calls } = outcome;
  // A failure is not recorded during an outage, or if its worker is killed directly after it.
  const isRecorded = (call: Call) => {
    const span = spanOf(outcome, call);
    const endedAtMs = lifeOf(outcome, call.machine)?.endedAtMs ?? neverMs;
    return span.untilMs < endedAtMs && !meetsOutage(outcome, span);
  };
  // A batch of several messages counts as a first attempt, and so does each call that splits it.
  const ofBatches = new Set(
    [...Map.groupBy(runs, ({ id }) => id).values()].flatMap((ofMessage) =>
      ofMessage
        .filter((run, at) => [run, ofMessage[at - 1]].some((one) => one && one.call.ids.length > 1))
        .map(({ call }) => call),
    ),
  );
  const streams = new Set(plan.items.filter(isInBacklog).map(({ stream }) => stream));
  const backlog = new Set(
    plan.items.flatMap(({ id, stream }) => (streams.has(stream) ? [id] : [])),
  );
  const failures = Map.groupBy(
    runs.filter(({ result, call }) => result === 'failed' && isRecorded(call)),
    ({ id }) => id,
  );
  const isKnownToFail = (id: string, { beganAtMs }: Call) =>
    failures.get(id)?.some(({ call }) => call.beganAtMs < beganAtMs);
  const inStreams = new Set(plan.items.flatMap(({ id, stream }) => (stream ? [id] : [])));
  // Without `retry`, the previous release nacks a failed message, and only that worker knows of it.
  const isKnownElsewhere = (id: string, { machine, beganAtMs }: Call) =>
    !plan.setup.hasRetryOption &&
    !inStreams.has(id) &&
    (failures.get(id) ?? []).every(
      ({ call }) =>
        call.beganAtMs >= beganAtMs ||
        (call.machine.library !== currentLibrary && call.machine !== machine),
    );
  const isFirstAttempt = (id: string, call: Call) =>
    ofBatches.has(call) ||
    !isKnownToFail(id, call) ||
    excused('failureInPreviousRelease', isKnownElsewhere(id, call));
  return calls.filter((call) =>
    call.ids.some((id) => !backlog.has(id) && isFirstAttempt(id, call)),
  );
}

/** The times at which first attempts occupy every slot of a worker that retries leave free. */
function behindFirstAttempts(outcome: Outcome): Span[] {
  const slots = slotsOf(outcome.plan.setup);
  const reserved = Math.max(slots - retrySlotsOf(slots), 1);
  return intersectionOf(
    occupiedBy(outcome, outcome.calls, slots),
    occupiedBy(outcome, firstAttemptsOf(outcome), reserved),
  );
}

/** The times at which Pub/Sub still withholds a message after the lease of its killed worker. */
const untilRedeliveries = (outcome: Outcome, item: Item): Span[] =>
  killsOf(outcome).flatMap((kill) => {
    const next = outcome.deliveries.get(item.id)?.find(({ beganAtMs }) => beganAtMs > kill.atMs);
    const fromMs = kill.atMs + leaseMs;
    return next && next.beganAtMs > fromMs && hadDelivery(outcome, item, kill)
      ? [{ fromMs, untilMs: next.beganAtMs }]
      : [];
  });

/** How long a healthy message may wait while first attempts leave a slot free. */
function allowedWaitMs(outcome: Outcome, item: Item, { fromMs, untilMs }: Span): number {
  const { items, setup } = outcome.plan;
  const hangs = items.some(({ behaviour }) => /hangs/i.test(behaviour));
  const isOnlySlot = slotsOf(setup) === 1;
  const kills = killsOf(outcome).filter(({ atMs }) => atMs > fromMs - leaseMs && atMs < untilMs);
  // A standby worker must take over a stored message, whichever worker's turn it was to look for
  // that message.
  const leases = kills.filter(
    (kill) => setup.aim !== 'standby' || kill.place === 0 || hadDelivery(outcome, item, kill),
  ).length;
  const handovers = outcome.lives.filter(
    ({ closingAtMs = neverMs }) => closingAtMs >= fromMs && closingAtMs < untilMs,
  ).length;
  const batchesAhead = outcome.calls.filter(
    ({ ids, beganAtMs }) => ids.length > 1 && beganAtMs >= fromMs && beganAtMs < untilMs,
  ).length;
  // The retry of a hanging stream may begin while its backlog is still being parked.
  const hangingTurns = items.some(isInBacklog) ? 2 : 1;
  return (
    boundMs +
    backlogWaitMs(outcome.plan) +
    (excused('hangInOnlySlot', isOnlySlot && hangs)
      ? (hangingTurns + handovers + batchesAhead) * timeoutMs
      : 0) +
    leases * leaseMs
  );
}

function waitsOf(outcome: Outcome, item: Item): Span[] {
  const runs = runsOf(outcome, item);
  const startOf = (index: number) => runs[index]?.call.beganAtMs ?? neverMs;
  const first = { fromMs: item.atMs, untilMs: startOf(0) };
  const postponed = runs.findIndex(({ result }) => result === 'postponed');
  const postponedAtMs = runs[postponed]?.call.endedAtMs;
  if (postponedAtMs === undefined) return [first];
  return [first, { fromMs: postponedAtMs + delayMs, untilMs: startOf(postponed + 1) }];
}

/**
 * No time limit applies while the database is down, or until a lease expires that could not be
 * released during the outage.
 */
const isHitByOutage = (outcome: Outcome, { atMs }: Item, { fromMs, untilMs }: Span): boolean =>
  meetsOutage(outcome, { fromMs: Math.max(fromMs - leaseMs, atMs), untilMs });

export function checkHealthyWaits(outcome: Outcome): Checked {
  const { items, setup } = outcome.plan;
  const busy = [
    ...excused('behindFirstAttempts', behindFirstAttempts(outcome)),
    ...excused('behindSpreadBacklog', behindSpreadBacklog(outcome)),
  ];
  const failing = new Set(
    outcome.runs.filter(({ result }) => result === 'failed').map(({ id }) => id),
  );
  // With one slot, stored messages run in the order of their due times.
  const retrying = occupiedBy(
    outcome,
    outcome.calls.filter(({ ids }) => ids.every((id) => failing.has(id))),
    1,
  );
  const excusedOf = (item: Item, { untilMs }: Span) => [
    ...busy,
    ...excused('redeliveryBackOff', untilRedeliveries(outcome, item)),
    ...(excused('storedInOnlySlot', slotsOf(setup) === 1 && wasStored(outcome, item, untilMs))
      ? retrying
      : []),
  ];
  const waits = items
    .filter(({ behaviour }) => behaviour === 'healthy' || behaviour === 'waits')
    .flatMap((item) => waitsOf(outcome, item).map((wait) => ({ item, wait })))
    .filter(
      ({ item, wait }) =>
        wait.untilMs === neverMs || !excused('waitInOutage', isHitByOutage(outcome, item, wait)),
    )
    // Dead letters have a check of their own.
    .filter(({ item, wait }) => wait.untilMs < neverMs || !outcome.deadLetters.has(item.id));
  return each(waits, ({ item, wait }) =>
    wait.untilMs === neverMs
      ? `${item.id} never started`
      : uncoveredMs(wait, excusedOf(item, wait)) > allowedWaitMs(outcome, item, wait) &&
        `${item.id} waited ${wait.untilMs - wait.fromMs} ms for its handler`,
  );
}
