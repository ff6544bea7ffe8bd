import { lacksRole } from '../../core/denials.ts';
import { isReadable, settledGet } from '../../core/records.ts';
import { requestTimeLimit } from '../../core/time.ts';
import { isNeededByOldRelease, type OldTask } from '../../delay/decide-due.ts';
import { type DelayServices, publishPendingTombstones } from '../../delay/entries.ts';
import { ledgerKeyOf } from '../../delay/ledger.ts';
import { readTask, releaseConsumer } from '../../delay/tasks.ts';
import type { DueSource } from '../../execution/scheduling/due-source.ts';
import { startDueWork } from '../../execution/scheduling/timer-driver.ts';
import { loadMessage } from '../dead-letters/messages.ts';
import type { RetryStore } from './store.ts';

/** The marks in `ptk-untasked`. */
export interface TaskMarks {
  /** Up to `limit` marks that were due by a time. @throws STORE_UNAVAILABLE */
  due(atMs: number, limit: number): Promise<readonly { id: string; entryKey: string }[]>;
  /** @throws STORE_UNAVAILABLE */
  remove(id: string): Promise<void>;
}

type Parts = Pick<DelayServices, 'ledger' | 'payloads' | 'publisher' | 'system' | 'log'> & {
  readonly marks: TaskMarks;
  readonly retries: RetryStore;
  readonly storeTimeoutMs: number;
};

const owner = { consumer: releaseConsumer, subscription: '' };
const pageSize = 100;
/** A process of an earlier release may need a record until it has been due for this long. */
const abandonedMs = 5_000;
const minuteMs = 60_000;

/**
 * Deletes the marks and the stored tasks that releases up to 0.7.0 wrote, once they are overdue
 * (protocol 5.11). This version needs neither, except to have an entry's tombstones published.
 */
export function leftoversSource(parts: Parts): DueSource {
  const { ledger, marks, retries, payloads, system, log } = parts;
  const { clock } = system;
  let nextAtMs = Number.NEGATIVE_INFINITY;
  let everyMs = minuteMs;

  /** @returns false if the record is still needed, or this process may not publish the tombstones */
  const end = async (
    entryKey: string | undefined,
    remove: () => Promise<unknown>,
    task?: OldTask,
  ) => {
    const stored = entryKey && (await settledGet({ ...parts, store: ledger }, entryKey));
    if (stored && isNeededByOldRelease(stored, task)) return false;
    try {
      if (stored && isReadable(stored.record))
        await publishPendingTombstones(parts, stored.record.owed);
    } catch (error) {
      if (lacksRole(error)) return false;
      throw error;
    }
    await remove();
    return true;
  };

  const endTask = async (id: string) => {
    const stored = await settledGet({ ...parts, store: retries }, id);
    if (!stored?.record.message || !isReadable(stored.record)) return false;
    const { record, version, nowMs } = stored;
    if (record.dueAtMs > nowMs - abandonedMs) return false;
    const { message } = await loadMessage(payloads, stored.record.message);
    const entry = readTask(Buffer.from(message.data).toString()).body?.ledger;
    return end(entry && ledgerKeyOf(entry.id), () => retries.remove(id, version, record.message), {
      generation: entry?.generation,
      dueAtMs: record.dueAtMs,
    });
  };

  const pass = async (): Promise<void> => {
    const hasTime = requestTimeLimit(clock);
    let hasEnded = false;
    const kept = new Set<string>();
    const once = async (id: string, ending: () => Promise<boolean>) => {
      if (kept.has(id)) return;
      if (await ending()) hasEnded = true;
      else kept.add(id);
    };
    nextAtMs = clock.monotonicMs() + minuteMs;
    for (let isLeft = true; isLeft && hasTime();) {
      // Those that stay hide no others.
      const limit = pageSize + kept.size;
      const taskIds = await retries.due(owner, limit);
      const due = await marks.due(retries.nowMs() - abandonedMs, limit);
      await Promise.all([
        ...taskIds.map((id) => once(`task ${id}`, () => endTask(id))),
        ...due.map(({ id, entryKey }) => once(id, () => end(entryKey, () => marks.remove(id)))),
      ]);
      isLeft = Math.max(taskIds.length, due.length) >= limit;
    }
    everyMs = hasEnded ? minuteMs : Math.min(kept.size > 0 ? 2 * everyMs : Infinity, 60 * minuteMs);
    nextAtMs = clock.monotonicMs() + everyMs;
  };

  const passIfDue = async () => {
    if (clock.monotonicMs() >= nextAtMs) await pass();
    return false;
  };
  return {
    runDue: () => passIfDue().then(() => ({ done: 0, failed: 0, more: false })),
    start: () =>
      startDueWork({ name: 'the cleanup', pass: passIfDue, pollMs: () => everyMs, clock, log }),
  };
}
