import { resolveSettings } from '../../runtime/config/resolve-settings.ts';
import type { RuntimeContext } from '../../runtime/context/context.ts';
import type {
  Count,
  EntryRow,
  LimitedRows,
  ParkedRow,
  RetryingRow,
} from '../../shared/backends/store/inspection.ts';
import type { Diagnosis, Problem } from '../../shared/core/diagnosis.ts';
import type { CauseRange } from '../../shared/failures/dead-letters/causes.ts';
import type { GroupKey, GroupRange } from '../../shared/failures/dead-letters/inspection.ts';
import type { DeadLetterQuery } from '../../shared/failures/dead-letters/store.ts';
import type { Registry } from '../../shared/registry/registry.ts';
import type { DeadLetterGroups } from '../dead-letters/groups.ts';
import type { BlockedStream } from '../diagnosis/decide-blocked.ts';
import { type MessageOptions, type MessageReport, readMessage } from '../diagnosis/read-message.ts';
import {
  type Depth,
  type ProblemsReport,
  quick,
  readProblems,
} from '../diagnosis/read-problems.ts';
import { listRetrying } from '../diagnosis/read-retrying.ts';
import { readStream, type StreamReport } from '../diagnosis/read-stream.ts';
import { readStreamHistory, type StreamHistory } from '../diagnosis/read-stream-history.ts';
import { type ListedStream, readListedStream } from '../diagnosis/read-stream-messages.ts';
import { readUnowned, type UnownedReport } from '../diagnosis/read-unowned.ts';
import { type SourceParts, sourcesOf } from '../diagnosis/runtime-sources.ts';
import type { Page, ReadResult } from '../diagnosis/sources.ts';
import type { Overview } from '../overview/overview.ts';
import { type OverviewOptions, readOverview } from '../overview/read.ts';
import { retentionReaderOf } from '../subscriptions/projects.ts';
import { readEmulatorSubscriptions } from '../subscriptions/read-emulator.ts';
import { readStanding, type Standing } from '../subscriptions/standing.ts';
import { type Badges, readBadges } from './badges.ts';
import {
  type BatchCounts,
  type LetterAnswer,
  type LetterList,
  readBatch,
  readFirstGroups,
  readGroups,
  readLetter,
  readLetters,
} from './dead-letters.ts';
import {
  type Bar,
  type DiagnosedDelay,
  readDelay,
  readDelayed,
  readDueTimes,
  readLateness,
} from './delayed.ts';
import { type DuplicatesHour, readDuplicates } from './duplicates.ts';
import { type OutboxList, readOutbox } from './outbox.ts';
import { type Retrying, readRetrying, readRunning } from './runs.ts';
import { type StoppedWorkers, withStoppedWorkers } from './stopped-workers.ts';
import {
  type BlockedGroups,
  readBlocked,
  readBlockedGroups,
  readConsumers,
  readStreams,
  readWaiting,
  type StreamsPage,
} from './streams.ts';

type Read<Result> = Promise<ReadResult & Result>;

/**
 * What a database says about its messages. No report changes anything, and each tells how many reads
 * it cost. `after` is the `next` of the previous page.
 */
export interface Reports {
  /** The subscriptions with their counts. */
  overview(options?: OverviewOptions): Promise<Overview>;
  /** The counts of all subscriptions together, at about 15 reads. */
  badges(): Promise<Badges>;
  /** What needs an operator, each with its diagnosis. */
  problems(depth?: Depth): Promise<ProblemsReport>;
  /** The subscriptions that are retired, paused or replaying, and on the emulator their pulls. */
  standing(): Read<Standing>;
  /** A sample of the stored work that no subscription will run. */
  unowned(): Promise<UnownedReport>;
  /** The consumers that are registered or have records. */
  consumers(): Read<{ readonly consumers: readonly string[] }>;

  /** The history and diagnosis of a key, for each consumer. */
  message(
    key: string,
    stream?: string,
    options?: MessageOptions,
  ): Promise<MessageReport & StoppedWorkers>;
  /** The first messages that wait for another attempt, each with its diagnosis. */
  retrying(consumer?: string, skipped?: number): Read<Page<Retrying> & { readonly letters: Count }>;
  /** More of those messages, without diagnoses. */
  retryingRows(limit: number): Read<LimitedRows<RetryingRow>>;
  /** The long runs, and those whose process has died. */
  running(consumer?: string, skipped?: number): Read<Page<Problem>>;
  /** The duplicates of the last 24 hours. */
  duplicates(): Read<LimitedRows<DuplicatesHour>>;

  /** A consumer's position in a stream, with its diagnosis. */
  stream(consumer: string, stream: string): Promise<StreamReport>;
  /** The same with its latest and waiting messages, and `passed` more up to that position. */
  listedStream(consumer: string, stream: string, passed?: number): Promise<ListedStream>;
  /** The stream with a name, if there is one, for all its consumers. */
  streamHistory(
    name: string,
    options?: MessageOptions,
  ): Read<{ readonly found: StreamHistory | undefined }>;
  /** The streams with a prefix, and the positions of one consumer or of a number of consumers. */
  streams(prefix?: string, after?: string, of?: string | number): Promise<StreamsPage>;
  /** The streams that have been blocked longest, each with its diagnosis. */
  blocked(): Read<LimitedRows<Problem>>;
  /** The blocked streams by cause. Each call compares as many more as fit into `reads`. */
  blockedGroups(
    reads: number,
  ): Read<BlockedGroups & { readonly streams: readonly BlockedStream[] }>;
  /** The lowest parked message of each stream of a consumer. */
  waiting(consumer: string, after?: string): Promise<Page<ParkedRow>>;

  /** The outbox entries that are not published yet, or that their topic has refused. */
  outbox(list?: OutboxList, after?: string): Promise<Page<EntryRow>>;
  /** The delayed messages, by due time. */
  delayed(
    after?: string,
    topic?: string,
  ): Promise<Page<DiagnosedDelay> & Pick<Diagnosis, 'notChecked'>>;
  /** One delayed message, with the state of its queue and its task. */
  delay(id: string): Read<{ readonly found: DiagnosedDelay | undefined }>;
  /** How late delayed messages were published in the last two hours. */
  lateness(): Read<Readonly<Record<'count' | 'p50Ms' | 'p99Ms', number>>>;
  /** A histogram of the due times, with counts up to `limit`. */
  dueTimes(limit?: number): Read<{ readonly bars: readonly Bar[] }>;

  /** A page of the groups of dead letters. */
  deadLetterGroups(
    subscription: string | undefined,
    after: GroupKey | undefined,
  ): Promise<DeadLetterGroups>;
  /** The first few of those groups, within `reads`. */
  firstDeadLetterGroups(reads: number): Promise<DeadLetterGroups>;
  /** The dead letters of a group or a filter. */
  deadLetters(
    of: Omit<CauseRange, 'untilOrderMs'> | DeadLetterQuery,
    after: string | undefined,
  ): Promise<LetterList>;
  /** One dead letter, and the handled message with which it conflicts. */
  deadLetter(id: string): Promise<LetterAnswer>;
  /** How far the retry or discard of a group has come. */
  deadLetterBatch(
    range: GroupRange,
    batch: string,
    selected: number | undefined,
  ): Promise<BatchCounts>;
}

/**
 * @param given the registry, if the caller has read it
 * @throws STORE_UNAVAILABLE
 */
export async function openReports(
  runtime: RuntimeContext & SourceParts,
  given?: Registry,
): Promise<Reports> {
  const registry = given ?? (await runtime.registry());
  const registered = registry.subscriptions;
  const sources = await sourcesOf({
    ...runtime,
    resolvedSettings: async () => resolveSettings(runtime.config, registry),
  });
  return {
    overview: (options) => readOverview(sources, { registry, ...options }),
    badges: () => readBadges(sources),
    problems: (depth) => readProblems(sources, depth),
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
    unowned: () =>
      readUnowned(sources, {
        registered,
        projectId: runtime.config.projectId,
        isDeleted: runtime.resources.isDeleted,
        most: quick.rows,
        trustsRegistry: true,
      }),
    consumers: () => readConsumers(sources),
    message: async (...call) =>
      withStoppedWorkers(runtime.config, registered, await readMessage(sources, ...call)),
    retrying: (...call) => readRetrying(sources, ...call),
    retryingRows: (limit) => listRetrying(sources, limit),
    running: (...call) => readRunning(sources, ...call),
    duplicates: () => readDuplicates(sources),
    stream: (...call) => readStream(sources, ...call),
    listedStream: (...call) => readListedStream(sources, ...call),
    streamHistory: (...call) => readStreamHistory(sources, ...call),
    streams: (...call) => readStreams(sources, ...call),
    blocked: () => readBlocked(sources),
    blockedGroups: (reads) => readBlockedGroups(sources, reads),
    waiting: (...call) => readWaiting(sources, ...call),
    outbox: (...call) => readOutbox(sources, ...call),
    delayed: (...call) => readDelayed(sources, ...call),
    delay: (id) => readDelay(sources, id),
    lateness: () => readLateness(sources),
    dueTimes: (limit) => readDueTimes(sources, limit),
    deadLetterGroups: (...call) => readGroups(sources, ...call),
    firstDeadLetterGroups: (reads) => readFirstGroups(sources, reads),
    deadLetters: (...call) => readLetters(sources, ...call),
    deadLetter: (id) => readLetter(sources, id),
    deadLetterBatch: (...call) => readBatch(sources, ...call),
  };
}
