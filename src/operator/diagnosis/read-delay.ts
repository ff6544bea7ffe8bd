import type { DelayRow, EntryRow } from '../../shared/backends/store/inspection.ts';
import type { StreamPosition } from '../../shared/fifo/store.ts';
import { delayedKeepMs } from '../../shared/outbox/store.ts';
import type { StreamFacts } from './facts.ts';
import { maxRowsPerKey, type Reading } from './reading.ts';

type Found = { readonly delay: DelayRow | undefined; readonly isDelayUnknown: boolean };

/**
 * The least time for which the outbox keeps the entry of a delayed message. Rescheduling the
 * message does not extend it.
 */
const entryKeepMs = delayedKeepMs(0, 0);

/**
 * Finds a sequence number in the delay ledger: by the key in its outbox entry, or by its topic if
 * that entry may have expired.
 */
export async function readDelayAt(
  reading: Reading,
  { stream, epoch, seq }: Omit<StreamPosition, 'consumer'>,
  entry: EntryRow | undefined,
  { counter, lowest }: StreamFacts,
): Promise<Found> {
  const { queries } = reading;
  const isAtPosition = ({ seqRef }: DelayRow) =>
    seqRef?.stream === stream && seqRef.epoch === epoch && seqRef.sequence === seq;
  if (entry) {
    const delays =
      entry.state === 'published' ? await queries.delaysOfKey(entry.key, maxRowsPerKey) : [];
    const delay = delays.find(isAtPosition);
    return {
      delay,
      isDelayUnknown:
        !delay &&
        entry.dueAtMs !== undefined &&
        (delays.length >= maxRowsPerKey || queries.summary().lacksIndex),
    };
  }
  // An epoch is the time at which its counter was created, so no entry is older.
  if (!counter || queries.nowMs() - epoch < entryKeepMs)
    return { delay: undefined, isDelayUnknown: false };
  const waiting = counter.topic ? await reading.delaysOfTopic(counter.topic) : undefined;
  const delay = waiting?.rows.find(isAtPosition);
  if (delay || !lowest) return { delay, isDelayUnknown: false };
  // A message that has just been released is in no list. In a stream that uses the outbox, a
  // missing entry has expired.
  const isDelayUnknown =
    !waiting ||
    waiting.isMore ||
    queries.summary().lacksIndex ||
    queries.nowMs() - lowest.parkedAtMs >= entryKeepMs ||
    (await queries.entryAt({ stream, epoch: lowest.epoch, seq: lowest.seq })) !== undefined;
  return { delay, isDelayUnknown };
}
