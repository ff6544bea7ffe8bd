import type { DeliveryContext } from '../core/delivery.ts';
import type { Message } from '../core/message.ts';
import { firstRev } from '../core/records.ts';
import type { Claim, DedupRecord } from './decide.ts';

// A transaction locks its key, so its claim only counts crashes. A busy worker therefore holds one
// lease for all its new messages, and runs them in units, without claims. If that lease expires, every
// earlier message may have caused the crash, and is claimed first (protocol 9.5).
//
// Firestore always uses a claim. A read in its place would cost less, but would not keep a
// duplicate from running at the same time.

/** A worker that runs units, and the end of its lease by the store's clock (**wire**). */
export type WorkerLease = { readonly id: string; readonly untilMs: number };

export const renewEveryMs = 1_000;
/** A lease that expires by accident only costs writes until its renewal. */
export const workerLeaseMs = 3_000;
/** With fewer commits between two renewals, the lease saves too little. */
export const busyCommits = 30;
/** More than the latest expired lease is kept, because its worker may only have been slow. */
const mostExpired = 10;

/** @param own without a time, the worker gives up its lease */
export function withWorkerLease(
  leases: readonly WorkerLease[],
  own: { readonly id: string; readonly untilMs: number | undefined },
  nowMs: number,
): WorkerLease[] {
  const others = leases.filter(({ id }) => id !== own.id).sort((a, b) => b.untilMs - a.untilMs);
  const kept = others.slice(
    0,
    others.filter(({ untilMs }) => untilMs > nowMs).length + mostExpired,
  );
  return own.untilMs === undefined ? kept : [{ id: own.id, untilMs: own.untilMs }, ...kept];
}

/** The end of the latest lease that has expired; 0 if there is none. */
export const crashedAtMs = (leases: readonly WorkerLease[], nowMs: number): number =>
  Math.max(0, ...leases.map(({ untilMs }) => (untilMs <= nowMs ? untilMs : 0)));

/** How far the store's clock may be behind Pub/Sub's. */
const clockSkewMs = 60_000;

export const mayHaveCrashed = ({ publishTimeMs = 0 }: Message, crashedAtMs: number): boolean =>
  publishTimeMs <= crashedAtMs + clockSkewMs;

/** A stored retry, a dead letter and a parked message already have a record. */
export const isFirstPull = (
  { deliveryAttempt = 1 }: Message,
  { deliverySource, checkOnly }: Partial<DeliveryContext> = { deliverySource: 'pull' },
): boolean => deliveryAttempt === 1 && deliverySource === 'pull' && !checkOnly;

/** Whether a run's first crash may go uncounted. */
export const mayGoUncounted = ({ maxAttempts, execution }: Claim): boolean =>
  maxAttempts !== 1 && execution?.phase !== 'waiting';

/** The revision tells a commit from the claim that replaces it after a failure. */
export const doneInUnit = (claim: DedupRecord): DedupRecord => ({
  ...claim,
  rev: claim.rev + 1,
  state: 'done',
});

/** Longer than a claim takes from its reading of the clock to its write. */
const fenceMarginMs = 3_600_000;

/**
 * The fence of a unit, once its transaction has locked the key. A crash leaves no record of that
 * fence, and the next run may have read the clock for its claim before the unit began. So the fence
 * lags behind the clock, but by less than the age of an expired record of the same key.
 * @param claimed the revision of the run's own claim, which a later claim exceeds
 * @param cursorRev in a stream, the revision that the cursor had before the unit. It lies between the
 * fences of earlier messages and that of the next claim
 */
export const unitFenceOf = (
  claimed: number,
  { ttlMs }: Claim,
  nowMs: number,
  cursorRev = 0,
): number =>
  Math.max(cursorRev, Math.min(claimed, firstRev(nowMs - Math.min(fenceMarginMs, ttlMs / 2))));
