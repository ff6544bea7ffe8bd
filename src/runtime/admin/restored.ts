import { isReadable } from '../../shared/core/records.ts';
import { forEachConcurrently } from '../../shared/core/time.ts';
import type { ConsumerStream } from '../../shared/store/inspection.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { createOperations } from './operations.ts';

type Parts = Pick<RuntimeContext, 'store'> &
  Pick<ReturnType<typeof createOperations>, 'streamCommands' | 'redeliver'>;

export type ResumedStreams = {
  readonly resumed: readonly ConsumerStream[];
  readonly refused: readonly (ConsumerStream & { readonly reason: string })[];
};

const consumersAtOnce = 100;
const streamsAtOnce = 16;

/**
 * Resumes every stream in this database that a restore of its publisher has blocked (protocol 4.15).
 * @throws STORE_UNAVAILABLE, after which the call is safe to repeat
 */
export async function resumeAfterRestore(parts: Parts): Promise<ResumedStreams> {
  const store = await parts.store();
  const queries = store.inspect.begin();
  const resumed: ConsumerStream[] = [];
  const refused: ResumedStreams['refused'][number][] = [];

  const resumeAll = async (consumer: string): Promise<void> => {
    const blocked = (await store.cursors.blockedStreams(consumer)).filter(
      ({ cursor: { record } }) => isReadable(record) && record.blocked?.isRestore,
    );
    if (blocked.length === 0) return;
    const commands = await parts.streamCommands(consumer, { bring: parts.redeliver });
    await forEachConcurrently(streamsAtOnce, blocked, async ({ stream }) => {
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
