import { keyOfStoredRetry } from '../../shared/backends/store/run-rows.ts';
import type { Stored } from '../../shared/core/ports.ts';
import { isReadable } from '../../shared/core/records.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import { isGivenUp } from '../../shared/dedup/record.ts';
import { isRetrying } from '../../shared/dedup/retrying.ts';
import { dedupIdOf } from '../../shared/dedup/run.ts';
import { retryIdOf } from '../../shared/failures/retries/decide.ts';
import type { OrderingQueueFacts } from './facts.ts';
import type { Reading } from './reading.ts';

/** A message is queued without an attempt, so its dedup record expects none. */
const mayBeQueued = (run: Stored<DedupRecord>): boolean =>
  run.record.state === 'failed' && !run.record.seqRef && !isGivenUp(run.record) && !isRetrying(run);

/**
 * The place of a message among the stored messages of its ordering key. It costs one read for each
 * subscription of the consumer, and three more for a message that waits for another.
 * @returns `undefined` if it is not among them
 * @throws STORE_UNAVAILABLE
 */
export async function readOrderingQueue(
  reading: Reading,
  consumer: string,
  run: Stored<DedupRecord>,
): Promise<OrderingQueueFacts | undefined> {
  if (!mayBeQueued(run)) return undefined;
  const { store, registered } = reading.sources;
  const names = ((await registered?.()) ?? []).flatMap((one) =>
    one.consumer === consumer ? one.name : [],
  );
  for (const subscription of names.length > 0 ? names : [consumer]) {
    const id = retryIdOf({ consumer, subscription }, run.record);
    const own = (await store.retries.get(id))?.record;
    reading.countReads(1);
    if (!own || !isReadable(own) || own.queue === '') continue;
    const first = await store.retries.endOf(own.queue, 'first');
    reading.countReads(1);
    const key = first && first.id !== id ? keyOfStoredRetry(first.record) : undefined;
    if (!first?.record.message || key === undefined) return { retry: own };
    const [firstRun] = await reading.records([dedupIdOf({ consumer, key })]);
    const { messageId } = first.record.message;
    return { retry: own, first: { key, messageId, retry: first.record, run: firstRun } };
  }
  return undefined;
}
