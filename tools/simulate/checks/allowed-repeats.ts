import type { Machine } from '../engine/machine.ts';
import { startMs } from '../scenarios/basic/plan.ts';
import { excused } from './exceptions.ts';

type Effect = { readonly beganAtMs: number; readonly atMs: number; readonly machine: Machine };
type Disasters = readonly {
  readonly kind: string;
  readonly atMs: number;
  readonly forMs: number;
}[];
type Plan = { readonly setup: { readonly leaseMs: number }; readonly disasters: Disasters };

/** A running process tries to record a message as done for this long, plus one lease. */
const recordedMs = 15_000;

/**
 * Whether an effect may be repeated: before the effect could be recorded, its process was stopped,
 * or the store was down for long enough to end the lease.
 */
export function mayRepeat(
  { beganAtMs, atMs, machine }: Effect,
  { setup: { leaseMs }, disasters }: Plan,
): boolean {
  const untilMs = atMs + leaseMs + recordedMs;
  const isStopped = (fromMs: number) =>
    machine.stops.some((stopMs) => stopMs - startMs >= fromMs && stopMs - startMs < untilMs);
  const awayMs = outageMs(disasters, beganAtMs, untilMs);
  // A lease is renewed when a third of it is over. A freeze before the effect may have used up the
  // rest.
  return (
    excused('stopBeforeRecord', isStopped(atMs)) ||
    excused('outageEndsLease', awayMs >= (leaseMs * 2) / 3) ||
    excused('freezeAndOutage', awayMs > 0 && isStopped(beganAtMs))
  );
}

/** The total duration of the outages that overlap a time span. */
const outageMs = (disasters: Disasters, fromMs: number, untilMs: number): number =>
  disasters.reduce(
    (sum, { kind, atMs, forMs }) =>
      sum + (kind === 'outage' && atMs <= untilMs && atMs + forMs >= fromMs ? forMs : 0),
    0,
  );
