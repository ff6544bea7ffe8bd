import type { LeaseFields } from '../../shared/core/coordination.ts';
import type { Stored } from '../../shared/core/ports.ts';
import { isReadable } from '../../shared/core/records.ts';

/** A process that stands by reads the lease about this often. */
export const reporterLeaseMs = 300_000;
/** A little under a minute, so that each scrape or tick of a one-minute schedule reports. */
export const reportEveryMs = 50_000;
/** Values are withdrawn at this age. It is shorter than the lease, so before a standby takes over. */
export const gaugesValidMs = 180_000;

/**
 * How long a process waits before it reads the lease again; 0 if it takes the lease now.
 * @param isTick a tick reaches any instance, and the holder may have no CPU, so it takes over as
 * soon as a report is due
 */
export function reporterWaitMs(
  stored: Stored<LeaseFields> | undefined,
  ownId: string,
  isTick: boolean,
): number {
  if (!stored) return 0;
  const { record, writtenAtMs, nowMs } = stored;
  if (!isReadable(record)) return reporterLeaseMs;
  if (record.runId === '' || record.runId === ownId) return 0;
  const heldMs = isTick ? reportEveryMs : record.leaseMs;
  return Math.min(Math.max(writtenAtMs + heldMs - nowMs, 0), heldMs);
}
