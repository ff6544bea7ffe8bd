import { hash } from '../../../src/shared/core/message.ts';
import { recordIdOf } from '../../../src/shared/dedup/run.ts';
import { cursorKeyOf } from '../../../src/shared/fifo/cursor.ts';
import type { Machine } from '../engine/machine.ts';
import { startMs } from '../scenarios/basic/plan.ts';
import { excused } from './exceptions.ts';

/** A message in one consumer. */
export interface Claim {
  readonly consumer: string;
  readonly key: string;
  readonly stream: string | undefined;
}

interface Outcome {
  readonly machines: readonly Machine[];
  readonly plan: { readonly setup: { readonly leaseMs: number } };
}

/**
 * How often a claim of a message may have counted as an attempt without a failed handler run, within
 * a time span: a write of its dedup record or cursor went wrong, or a process stopped within a lease
 * of such a write.
 */
export function unreleasedClaimsOf(
  { machines, plan }: Outcome,
  { consumer, key, stream }: Claim,
  fromMs: number,
  untilMs: number,
): number {
  const ids = [recordIdOf(consumer, hash(key)), ...(stream ? [cursorKeyOf(consumer, stream)] : [])];
  const isWithin = (atMs: number) => atMs - startMs >= fromMs && atMs - startMs <= untilMs;
  const counts = machines.map(({ writes, badCalls, stops }) => {
    const own = writes.filter(
      ({ what, atMs }) => isWithin(atMs) && what.split(/[ ,/]/).some((word) => ids.includes(word)),
    );
    const wasHolding = (stopMs: number) =>
      own.some(({ atMs }) => atMs <= stopMs && stopMs <= atMs + plan.setup.leaseMs);
    return (
      excused('claimNotWritten', own.filter((write) => badCalls.includes(write)).length) +
      excused('claimOfStoppedProcess', stops.filter(isWithin).filter(wasHolding).length)
    );
  });
  return counts.reduce((sum, count) => sum + count, 0);
}
