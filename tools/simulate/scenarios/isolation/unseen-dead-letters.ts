import { excused } from '../../checks/exceptions.ts';
import { type Checked, each } from '../../checks/guarantee.ts';
import type { Machine } from '../../engine/machine.ts';
import { killsOf, lifeOf, meetsOutage, neverMs, runsOf } from './history.ts';
import type { Outcome } from './outcome.ts';
import type { Item } from './plan.ts';
import { overlap, type Span } from './spans.ts';

// Each exception here is a sentence of `docs/reference/isolation.md`.

/** How long a worker needs to store a message. */
const storingMs = 2_000;

/** A pull decides on a nack up to this long before it sends it. */
const nackDelayMs = 1_000;
/** The share of the flow-control limit that a worker may keep: 750 messages by default. */
const keptShare = 0.75;

/** How many messages a worker held at their last delivery attempt during this time. */
function keptBy({ plan, deliveries }: Outcome, machine: Machine, span: Span): number {
  const { maxDeliveryAttempts = Number.POSITIVE_INFINITY } = plan.setup;
  return [...deliveries.values()]
    .flatMap((ofMessage) => ofMessage.slice(maxDeliveryAttempts - 1))
    .filter(
      (one) =>
        one.machine === machine &&
        overlap({ fromMs: one.beganAtMs, untilMs: one.end?.atMs ?? neverMs }, span),
    ).length;
}

/** Whether the worker that had the last delivery could neither store nor keep it. */
function couldNotBeKept(outcome: Outcome, { id }: Item): boolean {
  const last = outcome.deliveries.get(id)?.at(-1);
  if (!last?.end || last.end.kind === 'ack') return false;
  const kill = killsOf(outcome).find(({ machine }) => machine === last.machine);
  const held = { fromMs: last.beganAtMs, untilMs: Math.min(last.end.atMs, kill?.atMs ?? neverMs) };
  const isKilled = kill !== undefined && kill.atMs <= last.end.atMs;
  if (excused('killBeforeStoring', isKilled && kill.atMs - last.beganAtMs < storingMs)) return true;
  const isClosed = (lifeOf(outcome, last.machine)?.closingAtMs ?? neverMs) <= last.end.atMs;
  const isPushed = outcome.plan.setup.delivery === 'push';
  const decidedFromMs = last.end.atMs - nackDelayMs;
  const mostKept = keptShare * outcome.plan.setup.flowControl;
  const isFull = keptBy(outcome, last.machine, { ...held, fromMs: decidedFromMs }) >= mostKept;
  return excused(
    'lastDeliveryInOutage',
    (isKilled || isClosed || isPushed || isFull) && meetsOutage(outcome, held),
  );
}

export const checkUnseenDeadLetters = (outcome: Outcome): Checked =>
  each(
    outcome.plan.items,
    (item) =>
      outcome.deadLetters.has(item.id) &&
      runsOf(outcome, item).length === 0 &&
      !couldNotBeKept(outcome, item) &&
      `${item.id} is a dead letter, and no handler was given it`,
  );
