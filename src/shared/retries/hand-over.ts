import { refuseUnreadable, settledGet, settledPut } from '../core/records.ts';
import type { WaitParts } from './parts.ts';

/**
 * Makes a queued message due whose turn has come in a process that is closing, so that another one starts it at once.
 * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
 */
export async function handOver(parts: WaitParts, id: string): Promise<void> {
  const current = await settledGet(parts, id);
  if (!current) return;
  const { record, version, nowMs } = current;
  refuseUnreadable(record, `the retry ${id}`);
  if (!record.isQueued || record.runId !== '' || record.dueAtMs <= nowMs) return;
  const due = { ...record, rev: record.rev + 1, opId: parts.system.randomId(), dueAtMs: Math.floor(nowMs) };
  await settledPut(parts, id, due, version, 'forever');
}
