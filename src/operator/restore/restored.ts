import type { RuntimeContext } from '../../runtime/context/context.ts';
import type { ConsumerStream } from '../../shared/backends/store/inspection.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { isReadable } from '../../shared/core/records.ts';
import { forEachConcurrently } from '../../shared/core/time.ts';
import { timedCursors } from '../../shared/fifo/decode.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import { confirmNewEpoch } from '../../shared/fifo/restore/epochs.ts';
import type { StreamCommands } from '../streams/runtime-commands.ts';
import { listingBlockedOnce } from '../streams/shared-listing.ts';

type Parts = Pick<RuntimeContext, 'store' | 'system' | 'log'>;

export type ResumedStreams = {
  readonly resumed: readonly ConsumerStream[];
  readonly refused: readonly (ConsumerStream & { readonly reason: string })[];
};

const consumersAtOnce = 100;
const streamsAtOnce = 16;
const storeTimeoutMs = fifoOptions.storeTimeoutMs.default;

/**
 * Resumes every stream in this database that a restore of its publisher has blocked (protocol 4.15).
 * @throws STORE_UNAVAILABLE, after which the call is safe to repeat
 */
export async function resumeAfterRestore(
  parts: Parts,
  streams: StreamCommands,
): Promise<ResumedStreams> {
  const store = await parts.store();
  const queries = store.inspect.begin();
  const listing = listingBlockedOnce(store.cursors);
  const resumed: ConsumerStream[] = [];
  const refused: ResumedStreams['refused'][number][] = [];

  const continueIn = async (epoch: number, name: ConsumerStream): Promise<void> => {
    const { system, log } = parts;
    const cursors = timedCursors(store.cursors, system.clock, storeTimeoutMs);
    const first = await confirmNewEpoch({ store: cursors, system, storeTimeoutMs }, name, epoch);
    if (first === 'later')
      refused.push({
        ...name,
        reason: 'a message from before the restore is running or will be retried',
      });
    if (typeof first !== 'object') return;
    resumed.push(name);
    await streams.redeliver(first).catch(logFailure(log, 'warn', 'left to the next sweep', name));
  };

  const resumeAll = async (consumer: string): Promise<void> => {
    const blocked = (await listing.blockedStreams(consumer)).filter(
      ({ cursor: { record } }) =>
        isReadable(record) && (record.blocked?.isRestore || record.blocked?.untilMs),
    );
    if (blocked.length === 0) return;
    const commands = await streams.commands(consumer, { bring: streams.redeliver });
    await forEachConcurrently(streamsAtOnce, blocked, async ({ stream, cursor }) => {
      const epoch = cursor.record.blocked?.epoch;
      if (epoch !== undefined) return continueIn(epoch, { consumer, stream });
      const outcome = await commands.resume(stream);
      if (outcome.kind === 'done') resumed.push({ consumer, stream });
      else refused.push({ consumer, stream, reason: outcome.reason });
    });
  };

  let after: string | undefined;
  do {
    const consumers = await queries.cursorConsumers(consumersAtOnce, after);
    for (const consumer of consumers) await resumeAll(consumer);
    after = consumers.at(-1);
  } while (after !== undefined);
  return { resumed, refused };
}
