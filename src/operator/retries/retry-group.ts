import type { Problem } from '../../shared/core/diagnosis.ts';
import { invalid } from '../../shared/core/errors.ts';
import { quoted } from '../../shared/core/quoted.ts';
import { forEachConcurrently } from '../../shared/core/time.ts';
import { retryCauseOf } from '../diagnosis/decide-groups.ts';
import { readProblems } from '../diagnosis/read-problems.ts';
import { mostGroupedRetries } from '../diagnosis/read-retrying.ts';
import { diagnoseStream } from '../diagnosis/read-stream.ts';
import { sourcesOf } from '../diagnosis/runtime-sources.ts';
import { streamCommandsOf } from '../streams/runtime-commands.ts';
import type { WakingRuntime } from '../subscriptions/wake-subscription.ts';
import { retryNow } from './retry-now.ts';

const depth = { rows: mostGroupedRetries, reads: 100_000, tasks: 1 };
const messagesAtOnce = 8;

/**
 * "Retry now" for each message of a consumer that retries for one cause. Each message is changed
 * separately, so an interrupted call can be repeated.
 * @returns `unchanged` counts the messages of the group that cannot run now. With `isMore`, more
 * messages are retrying than were read
 * @throws INVALID_SETTINGS, STORE_UNAVAILABLE
 */
export async function retryGroup(
  runtime: WakingRuntime,
  { consumer, cause }: { readonly consumer: string; readonly cause: string },
) {
  const streams = streamCommandsOf(runtime, runtime.delays, runtime.subscriptions);
  const sources = await sourcesOf(runtime);
  if (!/^[0-9a-f]{12}$/.test(cause))
    throw invalid(
      `the cause is ${quoted(cause.slice(0, 100))}; it must be the 12 hexadecimal digits that status prints`,
    );
  const commands = await streams.commands(consumer, { bring: streams.redeliver });
  const { groups } = await readProblems(sources, depth);
  const selected = groups
    .flatMap(({ problems }) => problems)
    .filter((one) => one.consumer === consumer && retryCauseOf(one.diagnosis)?.id === cause);

  const request = async ({ stream, key = '', diagnosis }: Problem): Promise<boolean> => {
    const { action, attempts, sequence } = diagnosis;
    if (action !== 'retry') return false;
    if (stream === undefined)
      return (await retryNow(runtime, { consumer, key, attempts })).outcome === 'requested';
    // The stream may have been blocked or diverted since it was listed.
    const now = await diagnoseStream(sources, consumer, stream);
    if (retryCauseOf(now)?.id !== cause || now.sequence !== sequence) return false;
    return (await commands.resume(stream)).kind === 'done';
  };
  let requested = 0;
  await forEachConcurrently(messagesAtOnce, selected, async (problem) => {
    if (await request(problem)) requested += 1;
  });

  const unchanged = selected.length - requested;
  const isMore = groups.some((group) => group.isMore && group.cause === 'handler-failed');
  const sentences = [
    selected.length === 0
      ? `No retrying message of consumer ${quoted(consumer)} was found with cause ${cause}.`
      : `Requested the next attempt for ${requested} of ${selected.length} messages.`,
    unchanged > 0 && 'The other messages are running, are paused, wait in Pub/Sub or have changed.',
    isMore && 'More messages are retrying than were read; repeat this when the first are done.',
  ];
  return { requested, unchanged, isMore, text: sentences.filter(Boolean).join(' ') };
}
