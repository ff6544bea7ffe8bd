import type { Machine } from '../../engine/machine.ts';
import type { Call, Life, Outcome, Run } from './outcome.ts';
import type { Item } from './plan.ts';
import { coveredBy, overlap, type Span } from './spans.ts';

// What the checks read from an outcome.

/** Later than the end of any run. */
export const neverMs = 1e9;
/** A slot is also taken while a call's keys are claimed and its result is recorded. */
const bookkeepingMs = 100;

export const runsOf = ({ runsById }: Outcome, { id }: Item): readonly Run[] =>
  runsById.get(id) ?? [];

export const lifeOf = ({ lives }: Outcome, machine: Machine): Life | undefined =>
  lives.find((life) => life.machine === machine);

export interface Kill {
  readonly machine: Machine;
  readonly place: number;
  readonly atMs: number;
}

/** In the order of their times. */
export const killsOf = ({ lives }: Outcome): Kill[] =>
  lives
    .flatMap(({ machine, place, closingAtMs, endedAtMs }) =>
      endedAtMs !== undefined && closingAtMs === undefined
        ? [{ machine, place, atMs: endedAtMs }]
        : [],
    )
    .toSorted((one, other) => one.atMs - other.atMs);

export const outagesOf = ({ plan }: Outcome): Span[] =>
  plan.outages.map(({ atMs, forMs }) => ({ fromMs: atMs, untilMs: atMs + forMs }));

export const meetsOutage = (outcome: Outcome, span: Span): boolean =>
  outagesOf(outcome).some((outage) => overlap(outage, span));

export const spanOf = (outcome: Outcome, { machine, beganAtMs, endedAtMs }: Call): Span => ({
  fromMs: beganAtMs - bookkeepingMs,
  untilMs: (endedAtMs ?? lifeOf(outcome, machine)?.endedAtMs ?? neverMs) + bookkeepingMs,
});

/** The times at which these calls occupy the given number of slots on one worker. */
export const occupiedBy = (outcome: Outcome, calls: readonly Call[], slots: number): Span[] =>
  [...Map.groupBy(calls, ({ machine }) => machine).values()].flatMap((ofWorker) =>
    coveredBy(
      ofWorker.map((call) => spanOf(outcome, call)),
      slots,
    ),
  );

/** The times at which no worker accepts messages. */
export function withoutWorker({ lives }: Outcome): Span[] {
  const open = coveredBy(
    lives.map(({ beganAtMs, closingAtMs, endedAtMs }) => ({
      fromMs: beganAtMs,
      untilMs: closingAtMs ?? endedAtMs ?? neverMs,
    })),
  );
  return open.map(({ untilMs }, index) => ({
    fromMs: untilMs,
    untilMs: open[index + 1]?.fromMs ?? neverMs,
  }));
}

/** A blocked stream waits for an operator, and so does a stream whose message Pub/Sub has taken. */
export const waitsForOperator = ({ plan, deadLetters }: Outcome, { stream }: Item): boolean =>
  stream !== undefined &&
  plan.items.some(
    (one) =>
      one.stream === stream &&
      (deadLetters.has(one.id) || (one.behaviour === 'fails' && plan.setup.onPoison === 'block')),
  );

/** Whether the killed worker had a delivery of the message. */
export const hadDelivery = (
  { deliveries }: Outcome,
  { id }: Item,
  { machine, atMs }: Kill,
): boolean =>
  (deliveries.get(id) ?? []).some(
    (one) => one.machine === machine && (one.end?.atMs ?? neverMs) > atMs,
  );

/**
 * Whether Pub/Sub had the message's ack by then, so that an unfinished message is in the database.
 */
export const wasStored = ({ deliveries }: Outcome, { id }: Item, byMs: number): boolean =>
  (deliveries.get(id) ?? []).some(({ end }) => end?.kind === 'ack' && end.atMs < byMs);
