import { logFailure } from '../core/log-failure.ts';
import type { Log } from '../core/ports.ts';
import type { StoreParts } from '../core/records.ts';
import { withTimeout } from '../core/time.ts';
import { readOwnRecord } from './accepted.ts';
import type { Content, DedupRecord } from './decide.ts';
import { dedupOptions } from './options.ts';
import { markedGivenUp } from './retrying.ts';

/**
 * As long as any call of the store may take: dead letters come in bursts, when the store is busy.
 */
const markTimeoutMs = dedupOptions.storeTimeoutMs.default;

/**
 * Stores a dead letter, and then marks the dedup record of its message as given up. The record is
 * read first, so a retry that runs in between keeps its own state. A mark that cannot be written is
 * only logged.
 * @param find finds the id of the key's record, and the content of the message
 */
export async function markingGivenUp<T>(
  given: Omit<StoreParts<DedupRecord>, 'storeTimeoutMs'> & { readonly log: Log },
  find: () => Promise<{ readonly id: string; readonly content: Content | undefined }>,
  storeDeadLetter: () => Promise<T>,
): Promise<T> {
  const { store, system, log } = given;
  const bounded = <R>(work: Promise<R>) =>
    withTimeout(system.clock, markTimeoutMs, 'the dedup record', work).catch(
      logFailure(
        log,
        'warn',
        'dead letter not marked in its dedup record; tools may list it as retrying for a while',
      ),
    );
  const read = async () => {
    const { id: ofKey, content } = await find();
    const { id, current } = await readOwnRecord(
      { ...given, storeTimeoutMs: markTimeoutMs },
      ofKey,
      content,
    );
    return current && { id, current };
  };
  const found = await bounded(read());
  const result = await storeDeadLetter();
  const marked = found && markedGivenUp(found.current);
  if (found && marked)
    await bounded(store.put(found.id, marked, found.current.version, marked.ttlMs));
  return result;
}
