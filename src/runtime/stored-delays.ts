import { isStoredQueue } from '../shared/retries/stored-tasks.ts';
import type { Context } from './context.ts';

const sampleSize = 50;

/**
 * An operator who forgets TASK_QUEUES would move tasks from their queue into the database, where a deployed release does not look.
 * @param id the delayed message that is to get a task; without it, any may
 * @returns why no task may be created, or `undefined`
 */
export async function queueMismatch({ config, store }: Pick<Context, 'config' | 'store'>, id?: string): Promise<string | undefined> {
  if (config.delays.hasQueue) return undefined;
  const queries = (await store()).inspect.begin();
  const rows = id === undefined ? (await queries.pendingDelays(sampleSize)).rows : [await queries.delayById(id)];
  const queued = rows.find((row) => row?.state === 'pending' && !isStoredQueue(row.queue));
  return (
    queued && `a delayed message waits in the Cloud Tasks queue ${queued.queue}, and TASK_QUEUES is not set: set it as its publisher has it`
  );
}
