import { resolveSettings } from '../../runtime/config/resolve-settings.ts';
import type { RuntimeContext } from '../../runtime/context/context.ts';
import type { Registry } from '../../shared/registry/registry.ts';
import { type MessageOptions, readMessage } from '../diagnosis/read-message.ts';
import { quick, readProblems } from '../diagnosis/read-problems.ts';
import { listRetrying } from '../diagnosis/read-retrying.ts';
import { readStream } from '../diagnosis/read-stream.ts';
import { readStreamHistory } from '../diagnosis/read-stream-history.ts';
import { readListedStream } from '../diagnosis/read-stream-messages.ts';
import { readUnowned } from '../diagnosis/read-unowned.ts';
import { type SourceParts, sourcesOf } from '../diagnosis/runtime-sources.ts';
import { type OverviewOptions, readOverview } from '../overview/read.ts';
import { retentionReaderOf } from '../subscriptions/projects.ts';
import { readEmulatorSubscriptions } from '../subscriptions/read-emulator.ts';
import { readStanding } from '../subscriptions/standing.ts';
import { readBadges } from './badges.ts';
import { readBatch, readFirstGroups, readGroups, readLetter, readLetters } from './dead-letters.ts';
import { readDelay, readDelayed, readDueTimes, readLateness } from './delayed.ts';
import { readDuplicates } from './duplicates.ts';
import { readOutbox } from './outbox.ts';
import { readRetrying, readRunning } from './runs.ts';
import { withStoppedWorkers } from './stopped-workers.ts';
import {
  readBlocked,
  readBlockedGroups,
  readConsumers,
  readStreams,
  readWaiting,
} from './streams.ts';

/**
 * What a database says about its messages. No report changes anything, and each tells how many reads
 * it cost. `after` is the `next` of the previous page.
 */
export type Reports = Awaited<ReturnType<typeof openReports>>;

/**
 * @param given the registry, if the caller has read it
 * @throws STORE_UNAVAILABLE
 */
export async function openReports(runtime: RuntimeContext & SourceParts, given?: Registry) {
  const registry = given ?? (await runtime.registry());
  const registered = registry.subscriptions;
  const sources = await sourcesOf({
    ...runtime,
    resolvedSettings: async () => resolveSettings(runtime.config, registry),
  });
  return {
    /** The subscriptions with their counts. */
    overview: (options?: OverviewOptions) => readOverview(sources, { registry, ...options }),
    /** The counts of all subscriptions together, at about 15 reads. */
    badges: readBadges.bind(undefined, sources),
    /** What needs an operator, each with its diagnosis. */
    problems: readProblems.bind(undefined, sources),
    /** The subscriptions that are retired, paused or replaying, and on the emulator their pulls. */
    async standing() {
      const queries = sources.store.inspect.begin();
      const [nowMs, onEmulator] = await Promise.all([
        queries.fetchNowMs(),
        readEmulatorSubscriptions(runtime.config),
      ]);
      return {
        ...(await readStanding(registered, retentionReaderOf(runtime), nowMs, onEmulator)),
        ...queries.summary(),
      };
    },
    /** A sample of the stored work that no subscription will run. */
    unowned: () =>
      readUnowned(sources, {
        registered,
        projectId: runtime.config.projectId,
        isDeleted: runtime.resources.isDeleted,
        most: quick.rows,
        trustsRegistry: true,
      }),
    /** The consumers that are registered or have records. */
    consumers: readConsumers.bind(undefined, sources),

    /** The history and diagnosis of a key, for each consumer. */
    message: async (key: string, stream?: string, options?: MessageOptions) =>
      withStoppedWorkers(
        runtime.config,
        registered,
        await readMessage(sources, key, stream, options),
      ),
    /** The first messages that wait for another attempt, each with its diagnosis. */
    retrying: readRetrying.bind(undefined, sources),
    /** More of those messages, without diagnoses. */
    retryingRows: listRetrying.bind(undefined, sources),
    /** The long runs, and those whose process has died. */
    running: readRunning.bind(undefined, sources),
    /** The duplicates of the last 24 hours. */
    duplicates: readDuplicates.bind(undefined, sources),

    /** A consumer's position in a stream, with its diagnosis. */
    stream: readStream.bind(undefined, sources),
    /** The same with its latest and waiting messages, and `passed` more up to that position. */
    listedStream: readListedStream.bind(undefined, sources),
    /** The stream with a name, if there is one, for all its consumers. */
    streamHistory: readStreamHistory.bind(undefined, sources),
    /** The streams with a prefix, and the positions of one consumer or of a number of consumers. */
    streams: readStreams.bind(undefined, sources),
    /** The streams that have been blocked longest, each with its diagnosis. */
    blocked: readBlocked.bind(undefined, sources),
    /** The blocked streams by cause. Each call compares as many more as fit into `reads`. */
    blockedGroups: readBlockedGroups.bind(undefined, sources),
    /** The lowest parked message of each stream of a consumer. */
    waiting: readWaiting.bind(undefined, sources),

    /** The outbox entries that are not published yet, or that their topic has refused. */
    outbox: readOutbox.bind(undefined, sources),
    /** The delayed messages, by due time. */
    delayed: readDelayed.bind(undefined, sources),
    /** One delayed message, with the state of its queue and its task. */
    delay: readDelay.bind(undefined, sources),
    /** How late delayed messages were published in the last two hours. */
    lateness: readLateness.bind(undefined, sources),
    /** A histogram of the due times, with counts up to `limit`. */
    dueTimes: readDueTimes.bind(undefined, sources),

    /** A page of the groups of dead letters. */
    deadLetterGroups: readGroups.bind(undefined, sources),
    /** The first few of those groups, within `reads`. */
    firstDeadLetterGroups: readFirstGroups.bind(undefined, sources),
    /** The dead letters of a group or a filter. */
    deadLetters: readLetters.bind(undefined, sources),
    /** One dead letter, and the handled message with which it conflicts. */
    deadLetter: readLetter.bind(undefined, sources),
    /** How far the retry or discard of a group has come. */
    deadLetterBatch: readBatch.bind(undefined, sources),
  };
}
