import { type Checked, each } from '../../checks/guarantee.ts';
import { killsOf, lifeOf, meetsOutage, neverMs, runsOf } from './history.ts';
import type { Outcome } from './outcome.ts';
import type { Item } from './plan.ts';

// Each exception here is a sentence of "Isolation" in `docs/guarantees.md`.

/** How long a worker needs to store a message. */
const storingMs = 2_000;

/** Whether the worker that had the last delivery could neither store nor keep it. */
function couldNotBeKept(outcome: Outcome, { id, stream }: Item): boolean {
  const last = outcome.deliveries.get(id)?.at(-1);
  if (!last?.end || last.end.kind === 'ack') return false;
  const kill = killsOf(outcome).find(({ machine }) => machine === last.machine);
  const held = { fromMs: last.beganAtMs, untilMs: Math.min(last.end.atMs, kill?.atMs ?? neverMs) };
  const isKilled = kill !== undefined && kill.atMs <= last.end.atMs;
  if (isKilled && kill.atMs - last.beganAtMs < storingMs) return true;
  const isClosed = (lifeOf(outcome, last.machine)?.closingAtMs ?? neverMs) <= last.end.atMs;
  // Without its database, only a pull that keeps running can hold a message, and no stream runs.
  const needsDatabase =
    isKilled || isClosed || stream !== undefined || outcome.plan.setup.delivery === 'push';
  return needsDatabase && meetsOutage(outcome, held);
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
