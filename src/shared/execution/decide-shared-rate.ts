import type { Revised } from '../core/ports.ts';

// How the workers of a subscription share a rate (protocol 13). Starts lie evenly spaced on one
// timeline, and a worker reserves some of them with one conditional write.

/** The timeline of one subscription, by the database's clock (**wire**). */
export type RateRecord = Revised & {
  readonly v: 1;
  /** When the record was read for this write. */
  readonly atMs: number;
  /** The first start that no worker has reserved. */
  readonly freeAtMs: number;
};

/**
 * A reserved start may be used this much later. With `uncertainMs` that is under a second, and so
 * adds less than a tenth to any ten seconds.
 */
export const lateStartMs = 800;
/** By this much a worker may misjudge the database's clock without paying for it. */
const uncertainMs = 150;

export interface ReservationFacts {
  /** With `expired`: what the worker has done with its starts since it last reserved some. */
  readonly used: number;
  readonly expired: number;
  /** How many calls wait for a start now. */
  readonly waiting: number;
  readonly perSecond: number;
  readonly record: RateRecord;
  /** The database's time at the read. */
  readonly nowMs: number;
  /** How long that read took. */
  readonly readMs: number;
  /** How long the worker's last write took. */
  readonly writeMs: number;
}

/**
 * A worker that is alone, and has used its last starts, takes a second of them. Otherwise it takes
 * what it is likely to use, and less the more is reserved already, so that turns stay short.
 * @returns with `inMs`, the time from the answer to the read until the first start
 */
export function decideReservation(facts: ReservationFacts) {
  const { perSecond, record, nowMs, used, expired, waiting, readMs, writeMs } = facts;
  // The database's clock may have been set back.
  // Protection: a worker reserves its starts after those of the others.
  const reservedMs = Math.max(record.freeAtMs - Math.max(nowMs, record.atMs), 0);
  const wanted = expired > 0 ? used + waiting : used * 1.5 + waiting;
  const most = (perSecond * 1_000) / Math.max(reservedMs, 1_000);
  const count = Math.max(
    Math.ceil(reservedMs > 0 || expired > 0 ? Math.min(wanted, most) : most),
    1,
  );
  // The starts must not expire during a slow write.
  const inMs = Math.max(reservedMs, writeMs - lateStartMs / 2);
  const lastsMs = (count * 1_000) / perSecond + Math.max(readMs - uncertainMs, 0);
  return { count, inMs, freeAtMs: nowMs + inMs + lastsMs };
}
