import { logFailure } from '../../shared/core/log-failure.ts';
import { isReadable } from '../../shared/core/records.ts';
import {
  createEntryTask,
  type EntryParts,
  getEntry,
  publishPendingTombstones,
  taskNamesOf,
} from '../../shared/delay/entries.ts';
import type { WrittenDelay } from '../context/own-writes.ts';

export type TasksPass = { readonly created: number; readonly errors: readonly unknown[] };

export const taskNotCreated =
  'could not create the task of a delayed message; a worker or a tick releases it, up to a minute late';

const tasksAtOnce = 100;
/** A write that has not appeared after this time was most likely rolled back. */
const commitMs = 60_000;

/**
 * Creates the tasks of entries that this process has written, and deletes those of cancelled ones.
 * An entry is read first, because its transaction may not have committed. Never rejects.
 */
export async function finishTasks(
  parts: EntryParts,
  written: readonly WrittenDelay[],
  signal?: AbortSignal,
  onProgress?: () => void,
): Promise<TasksPass> {
  const { scheduler, queues, system, log } = parts;
  let created = 0;

  const finish = async (own: WrittenDelay): Promise<void> => {
    const { record } = (await getEntry(parts, own.id)) ?? {};
    const isCommitted = record?.incarnation === own.incarnation && record.rev >= own.rev;
    if (!isCommitted && system.clock.monotonicMs() - own.writtenAtMs < commitMs) return;
    // A later generation gets its task from its own writer, which may have another release service.
    if (isCommitted && isReadable(record) && record.generation === own.generation) {
      if (record.state === 'pending') {
        await createEntryTask(scheduler, record);
        created += 1;
      } else if (record.state === 'cancelled' && queues.includes(record.queue))
        await Promise.all(
          taskNamesOf(record, record.instr.publishTimeMs).map((name) => scheduler.remove(name)),
        ).catch(logFailure(log, 'debug', 'task of a cancelled message not deleted'));
      await publishPendingTombstones(parts, record.owed);
    }
    own.finish();
    onProgress?.();
  };

  const errors: unknown[] = [];
  for (let from = 0; from < written.length && !signal?.aborted; from += tasksAtOnce)
    await Promise.all(
      written
        .slice(from, from + tasksAtOnce)
        .map((own) => finish(own).catch((error) => errors.push(error))),
    );
  return { created, errors };
}
