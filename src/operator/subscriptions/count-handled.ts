import type { RuntimeContext } from '../../runtime/context/context.ts';
import { withStoreTimeouts } from '../../shared/core/time.ts';
import { consumerScope } from '../../shared/dedup/run.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';

const maxRead = 2_000;

/**
 * Counts the messages that consumers have finished since a time, and the streams that have moved.
 * Both are estimates: it reads a limited number of records, and none in Redis.
 * @throws STORE_UNAVAILABLE
 */
export async function countHandledSince(
  context: RuntimeContext,
  consumers: readonly string[],
  fromMs: number,
) {
  const { scans, streamRecords } = await context.store();
  const timed = <S extends object>(port: S) =>
    withStoreTimeouts(port, context.system.clock, fifoOptions.storeTimeoutMs.default);
  const messages = new Set<string>();
  let streams = 0;
  let isMore = false;
  for (const consumer of consumers) {
    const prefix = `${consumerScope(consumer)}~`;
    const records = await timed(scans.dedup).list(prefix, maxRead);
    for (const { record } of records)
      if (
        record.messageId &&
        record.firstSeenAtMs >= fromMs &&
        (record.state === 'done' || record.givenUp)
      )
        messages.add(record.messageId);
    const cursors = await timed(streamRecords.cursors).list(prefix, maxRead);
    streams += cursors.filter(({ writtenAtMs }) => writtenAtMs >= fromMs).length;
    isMore ||= Math.max(records.length, cursors.length) === maxRead;
  }
  return { messages: messages.size, streams, isMore };
}
