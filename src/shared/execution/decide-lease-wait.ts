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

/** The time since the last write of the lease, by the database's clock. */
const silentMs = ({ leaseMs, leftMs }: OtherLease): number => leaseMs - leftMs;

/** Whether the message is stored as a retry, if its consumer can store it. */
export const isStoredDuring = (lease: OtherLease): boolean =>
  lease.leftMs > shortLeaseMs && silentMs(lease) >= shortRunMs;

/**
 * For how long a message that was not stored stays in memory, until it asks for its key again.
 * @param waitedMs how long it has waited for a lease already
 * @returns `undefined` if the lease has been renewed, so that its run is alive. The message is then nacked
 */
export function leaseCheckInMs(lease: OtherLease, waitedMs: number): number | undefined {
  if (waitedMs >= lease.leaseMs) return undefined;
  const backOffMs = Math.min(Math.max(waitedMs, firstCheckMs), shortRunMs);
  const untilStoredMs = shortRunMs - silentMs(lease);
  return Math.ceil(
    Math.min(backOffMs, lease.leftMs, untilStoredMs > 0 ? untilStoredMs : backOffMs),
  );
}

/**
 * The longest back-off of a stored message that has met this lease. The message may be the only copy
 * that survives a crash, so it runs when the lease ends.
 * @returns `undefined` for a short lease, which a long Postgres transaction seems to renew constantly
 */
export const leaseBackOffLimitMs = ({ leaseMs, leftMs }: OtherLease): number | undefined =>
  leaseMs < shortLeaseMs ? undefined : leftMs;
