import type { RecordStore, System, Version } from '../../shared/core/ports.ts';
import { settledGet, versionOrAbsent } from '../../shared/core/records.ts';
import { withTimeout } from '../../shared/core/time.ts';
import type { RelayLease } from '../../shared/outbox/decide.ts';
import { reporterKey, reporterLeaseMs, reporterWaitMs } from './decide-reporter.ts';

const storeTimeoutMs = 5_000;
const keepMs = 86_400_000;

/**
 * Chooses the one process that reports a database's gauges. A write whose response is lost is
 * recognized by the next read, and two reporters would only cost reads.
 */
export function createReporterLease(store: RecordStore<RelayLease>, system: System) {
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
    const put = store.put(reporterKey, record, versionOrAbsent(expected), keepMs);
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
      const stored = await settledGet({ store, system, storeTimeoutMs }, reporterKey);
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
