import type { Scheduler, Stored } from '../core/ports.ts';
import { isReadable } from '../core/records.ts';
import { awaitsTask } from './decide.ts';
import { taskNamesOf } from './entries.ts';
import { type DelayLedger, type DelayRecord, hasTask, ledgerKeyOf } from './ledger.ts';

export type TaskChecks = ReturnType<typeof createTaskChecks>;

/**
 * Within this time, a new entry may still get its task from its writer, and a late message is not
 * reported.
 */
export const graceMs = 60_000;
const hourMs = 3_600_000;
const samplesAheadMs = [0, 1, 24, 7 * 24, 30 * 24, 180 * 24].map((hours) => hours * hourMs);

/**
 * Finds delayed messages without a task. Both calls throw STORE_UNAVAILABLE and
 * SERVICE_UNAVAILABLE.
 */
export function createTaskChecks(ledger: DelayLedger, exists: Scheduler['exists']) {
  const lacksTask = async (key: string, stored: Stored<DelayRecord>) => {
    if (!hasTask(stored.record)) return false;
    for (const name of taskNamesOf(stored.record, stored.nowMs))
      if (await exists(name)) return false;
    // The task may have done its work since the first read.
    return awaitsTask(stored, 0) && (await ledger.get(key))?.version === stored.version;
  };
  return {
    async isMissing(id: string): Promise<boolean> {
      const stored = await ledger.get(ledgerKeyOf(id));
      return (
        stored !== undefined &&
        isReadable(stored.record) &&
        awaitsTask(stored, graceMs) &&
        lacksTask(ledgerKeyOf(id), stored)
      );
    },
    /**
     * Checks `size` messages at each of six due times, with one request each. A purge removes all
     * tasks, so a small sample detects it.
     * @returns as `tooNew`, how many have no task but may still get one. They are not `missing`
     */
    async sample(nowMs: number, size: number) {
      // The first sample has no lower bound, so it starts with the overdue entries.
      const pages = samplesAheadMs.map((aheadMs) =>
        ledger.inState(
          'pending',
          size,
          aheadMs === 0 ? undefined : { dueAtMs: nowMs + aheadMs, key: '0' },
        ),
      );
      const entries = new Map(
        (await Promise.all(pages)).flat().map((entry) => [entry.key, entry.stored]),
      );
      const sampled = [...entries].filter(([, { record }]) => isReadable(record));
      const found = await Promise.all(
        sampled.map(async ([key, stored]) => ((await lacksTask(key, stored)) ? [stored] : [])),
      );
      const missing = found.flat().filter((stored) => awaitsTask(stored, graceMs));
      return { lookedFor: sampled.length, missing, tooNew: found.flat().length - missing.length };
    },
  };
}
