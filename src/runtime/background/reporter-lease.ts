import {
  type CoordinationStore,
  coordinationIds,
  type LeaseFields,
  recordAccessor,
} from '../../shared/core/coordination.ts';
import type { System, Version } from '../../shared/core/ports.ts';
import { versionOrAbsent } from '../../shared/core/records.ts';
import { withTimeout } from '../../shared/core/time.ts';
import { reporterLeaseMs, reporterWaitMs } from './decide-reporter.ts';

const storeTimeoutMs = 5_000;
const reporterLease = recordAccessor<LeaseFields>(coordinationIds.reporterLease, 86_400_000);

/**
 * Chooses the one process that reports a database's gauges. A write whose response is lost is
 * recognized by the next read, and two reporters would only cost reads.
 */
export function createReporterLease(store: CoordinationStore, system: System) {
  const ownId = system.randomId();
  /** This process's last write, while it holds the lease. Renewing it needs no read. */
  let held: { readonly version: Version; readonly rev: number } | undefined;

  const write = async (runId: string, expected: typeof held) => {
    const record = {
      v: 1,
      rev: (expected?.rev ?? 0) + 1,
      runId,
      leaseMs: reporterLeaseMs,
    } as const;
    held = undefined;
    const put = reporterLease.put(store, record, versionOrAbsent(expected));
    const result = await withTimeout(system.clock, storeTimeoutMs, 'put', put);
    if ('version' in result && runId !== '') held = { version: result.version, rev: record.rev };
  };

  return {
    isHeld: () => held !== undefined,
    /**
     * Takes or renews the lease.
     * @returns 0 if this process holds it, otherwise how long to stand by
     * @throws STORE_UNAVAILABLE
     */
    async acquire(isTick: boolean): Promise<number> {
      if (held) await write(ownId, held);
      if (held) return 0;
      const stored = await reporterLease.settledGet({ store, system, storeTimeoutMs });
      const waitMs = reporterWaitMs(stored, ownId, isTick);
      if (waitMs > 0) return isTick ? reporterWaitMs(stored, ownId, false) || waitMs : waitMs;
      await write(ownId, stored && { version: stored.version, rev: stored.record.rev });
      return held ? 0 : reporterLeaseMs;
    },
    /** Never rejects: a lease that is not released expires. */
    async release(): Promise<void> {
      if (held) await write('', held).catch(() => {});
    },
  };
}
