import type { TaskState } from '../../shared/backends/google/admin.ts';
import { grpcCode } from '../../shared/backends/google/grpc.ts';
import type { TaskName } from '../../shared/core/ports.ts';
import { type DelayRecord, hasTask } from '../../shared/delay/ledger.ts';
import { ledgerTaskId, taskQueueOf } from '../../shared/delay/tasks.ts';
import { told } from './ask.ts';
import type { Live } from './live-context.ts';

/** Reads a task's state. The value is `undefined` once the task has ended. */
export const readTask = ({ place, admin }: Live, task: string) =>
  told<TaskState | undefined>(place, () => admin.task(task), [
    [grpcCode.notFound, undefined],
    [grpcCode.failedPrecondition, undefined],
  ]);

/** The delay of a test message that no process may find due while doctor runs. */
export const farDelayMs = 3 * 3_600_000;

/** The minimum time between the replacement tasks of a delayed message (see `followUpsOf`). */
const intervalMs = 60_000;
/** The most replacement tasks to look for. They span more time than the longest step takes. */
const mostFollowUps = 100;

/**
 * Lists the tasks that may have replaced a delayed message's first task. After
 * `DELAY_MAX_ATTEMPTS`, the service that publishes due messages ends a task, and creates a later
 * task whose name is not stored in the database.
 * @param queues that service's queues
 * @returns every name that a replacement task may have by now, oldest first
 */
export function followUpsOf(
  record: DelayRecord,
  queues: readonly string[],
  nowMs: number,
): TaskName[] {
  if (!hasTask(record)) return [];
  // The first task may run before the due time. Its replacement does not.
  const lateMs = Math.max(nowMs - record.dueAtMs, 0);
  const length = Math.min(Math.floor(lateMs / intervalMs) + 2, mostFollowUps);
  const ids = Array.from({ length }, (_, index) => ledgerTaskId(record, index + 2));
  return ids.map((id) => ({
    id,
    queue: queues.length > 0 ? taskQueueOf(id, queues) : record.queue,
  }));
}
