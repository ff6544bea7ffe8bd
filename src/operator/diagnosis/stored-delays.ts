import type { RuntimeContext } from '../../runtime/context/context.ts';
import { rethrowUnless, textOf } from '../../shared/core/errors.ts';

const sampleSize = 50;

/**
 * Whether this tool knows the queue and the release service for a new task, from its variables or
 * the registry.
 * @param id the delayed message that is to get a task; without it, the earliest ones are checked
 * @returns why no task may be created, or `undefined`
 */
export async function queueMismatch(
  { store, resolvedSettings }: Pick<RuntimeContext, 'store' | 'resolvedSettings'>,
  id?: string,
): Promise<string | undefined> {
  const [queries, { queueOf }] = [(await store()).inspect.begin(), await resolvedSettings()];
  const rows =
    id === undefined
      ? (await queries.pendingDelays(sampleSize)).rows
      : [await queries.delayById(id)];
  try {
    for (const row of rows) if (row?.state === 'pending') queueOf(row);
    return undefined;
  } catch (error) {
    rethrowUnless(error, 'INVALID_SETTINGS');
    return textOf(error);
  }
}
