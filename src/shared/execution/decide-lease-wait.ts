import type { OtherLease } from '../core/delivery.ts';

// Where a pulled message waits while another run holds its key or stream (protocol 1.6). That run's
// worker may be dead, and each nack would use a delivery attempt and double Pub/Sub's back-off.

/** A duplicate of a run that ends within this time costs no write. */
const shortRunMs = 5_000;
/**
 * A lease that ends within this time is awaited in memory. That includes the lease of a Postgres
 * transaction, which restarts sooner from Pub/Sub than a stored retry would.
 */
const shortLeaseMs = 10_000;
const firstCheckMs = 1_000;
/** A stream's run claims its key just after its stream, so the key's lease ends a little later. */
const afterLeaseMs = 500;

/** The time since the last write of the lease, by the database's clock. */
const silentMs = ({ leaseMs, leftMs }: OtherLease): number => leaseMs - leftMs;

const untilEndMs = ({ leftMs }: OtherLease): number => leftMs + afterLeaseMs;

/** Whether the message is stored as a retry, if its consumer can store it. */
export const isStoredDuring = (lease: OtherLease): boolean =>
  lease.leftMs > shortLeaseMs && silentMs(lease) >= shortRunMs;

/**
 * For how long a message that was not stored stays in memory, until it asks for its key again.
 * @param waitedMs how long it has waited for a lease already
 * @returns `undefined` if a short lease has been renewed, and so shows nothing about the end of its run. The message is then nacked
 */
export function leaseCheckInMs(lease: OtherLease, waitedMs: number): number | undefined {
  if (lease.leaseMs < shortLeaseMs && waitedMs >= lease.leaseMs) return undefined;
  const backOffMs = Math.min(Math.max(waitedMs, firstCheckMs), shortRunMs);
  const untilStoredMs = shortRunMs - silentMs(lease);
  return Math.ceil(
    Math.min(backOffMs, untilEndMs(lease), untilStoredMs > 0 ? untilStoredMs : backOffMs),
  );
}

/**
 * The longest back-off of a stored message that has met this lease. The message may be the only copy
 * that survives a crash, so it runs when the lease ends.
 * @returns `undefined` for a short lease, which a long Postgres transaction seems to renew constantly
 */
export const leaseBackOffLimitMs = (lease: OtherLease): number | undefined =>
  lease.leaseMs < shortLeaseMs ? undefined : untilEndMs(lease);

/**
 * A run renews its lease after each third, so a run that has been silent for half of it is dead.
 * @returns the wait of a stored message for the end of such a lease; `undefined` if its run may be alive
 */
export const deadLeaseWaitMs = (lease: OtherLease): number | undefined =>
  silentMs(lease) > lease.leaseMs / 2 ? untilEndMs(lease) : undefined;
