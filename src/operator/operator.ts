import type { PubSub } from '@google-cloud/pubsub';
import { withRegistryReadOnce } from '../runtime/context/context.ts';
import type { DelayCommands, RuntimeDelays } from '../runtime/delays/delays.ts';
import type { ConsumerStream } from '../shared/backends/store/inspection.ts';
import type { Message } from '../shared/core/message.ts';
import type { GaugeValue, Stored } from '../shared/core/ports.ts';
import type { CheckedDelays } from '../shared/delay/client.ts';
import { keyAsIdText } from '../shared/delay/decide-ids.ts';
import type { DeadLetterSelection } from '../shared/failures/dead-letters/filter.ts';
import type { DeadLetterRow } from '../shared/failures/dead-letters/inspection.ts';
import type { DeadLetterInfo } from '../shared/failures/redrive/parse.ts';
import type {
  DeadLetterSubscription,
  SubscriptionSetup,
} from '../shared/failures/redrive/subscription.ts';
import type { RetryNowRequest, RetryNowResult } from '../shared/failures/retries/decide-now.ts';
import { type Cursor, cursorKeyOf, type StartAt } from '../shared/fifo/cursor.ts';
import { decodingCursors } from '../shared/fifo/decode.ts';
import type { RegisteredSubscription, Registry } from '../shared/registry/registry.ts';
import { readDeadLetterBody } from './dead-letters/body.ts';
import { checkDeadLetterProject } from './dead-letters/check-project.ts';
import type {
  DeadLetterAction,
  DeadLetterCommandWork,
  StoredDeadLetter,
} from './dead-letters/commands.ts';
import { resolveDeadLetters } from './dead-letters/copy-cleanup.ts';
import {
  type DeadLetterGroups,
  type GroupOptions,
  readDeadLetterGroups,
} from './dead-letters/groups.ts';
import { type RedriveRequest, runRedrive } from './dead-letters/run-redrive.ts';
import { deadLetterCommandsOf } from './dead-letters/runtime-commands.ts';
import { type DeadLetterSearch, searchOf } from './dead-letters/search.ts';
import {
  checkDeadLetterTopics,
  defaultDeadLetterSubscription,
  hasDeadLetterStore,
  type Peek,
  prepareImport,
  type RunImport,
  readableSubscription,
  type TopicCheck,
  withStoredIfAny,
} from './dead-letters/topics.ts';
import type { BlockedSelection, BlockedStream } from './diagnosis/decide-blocked.ts';
import { listBlocked } from './diagnosis/read-blocked.ts';
import { isOutdatedLetter } from './diagnosis/read-handled.ts';
import { sourcesOf } from './diagnosis/runtime-sources.ts';
import { queueMismatch } from './diagnosis/stored-delays.ts';
import type { RecordLocation } from './erase/pass.ts';
import { openRemovals, type Removals } from './erase/run-erase.ts';
import type { NameKind } from './names/decide-consumers.ts';
import { findConsumer, findConsumers } from './names/find-consumer.ts';
import {
  type NameFilter,
  refuseEmptyDatabase,
  type UnknownName,
  unknownInFilter,
} from './names/known-names.ts';
import { resolveName } from './names/resolve-name.ts';
import { unknownDelay, unknownStream } from './names/unknown-ids.ts';
import { statsOf } from './overview/runtime-stats.ts';
import { gaugesOf, publicStatsOf, type Stats } from './overview/stats.ts';
import type { RedriveCounts } from './redrive/redrive.ts';
import { forEachDeadLetter, type RedriveSelection } from './redrive/scan.ts';
import { type Attention, type Narrowing, readAttention } from './reports/attention.ts';
import { type Body, readBody } from './reports/body.ts';
import { type DelayFilter, scanDelayed } from './reports/delayed.ts';
import { openReports, type Reports } from './reports/reports.ts';
import { type ResumedStreams, resumeAfterRestore } from './restore/restored.ts';
import {
  planSeek,
  refuseTimeAfterBackup,
  type Seek,
  seekToBackup,
  subscriptionsToSeek,
} from './restore/seek-to-backup.ts';
import { type RetryGroupResult, retryGroup } from './retries/retry-group.ts';
import { retryNow } from './retries/retry-now.ts';
import type { BulkOutcome, RunOptions } from './streams/blocked-streams.ts';
import type { FifoCommands } from './streams/commands.ts';
import type { FifoCommandParts } from './streams/context.ts';
import type { BulkPlan, BulkVerb } from './streams/decide-bulk.ts';
import { streamCommandsOf } from './streams/runtime-commands.ts';
import { startingFrom } from './streams/seen-cursor.ts';
import { listingBlockedOnce } from './streams/shared-listing.ts';
import {
  createSubscriptionCommands,
  type PauseChange,
  type SkipLostChange,
  type SkipLostRequest,
} from './subscriptions/commands.ts';
import { countHandledSince, type HandledCounts } from './subscriptions/count-handled.ts';
import { findTarget, type Target } from './subscriptions/find-target.ts';
import { checkProject, pubsubNameOf } from './subscriptions/projects.ts';
import type { ReplayCancellation, ReplayRequest } from './subscriptions/replay-commands.ts';
import type { DryRun, SubscriptionChange } from './subscriptions/steps.ts';
import type { WakingRuntime } from './subscriptions/wake-subscription.ts';

/**
 * Everything that an operator can ask or order. The API, the CLI and the console use nothing else of
 * this folder, apart from types and pure functions. A call that needs the database may reject with
 * STORE_UNAVAILABLE.
 */
export interface Operator {
  /** An operator for the calls of one command, which share a single read of the registry. */
  forOneCommand(): Operator;
  /** What the database says about messages, with the registry as given or else as it is now. */
  reports(registry?: Registry): Promise<Reports>;
  /** Everything that `status` and `doctor` may have to report. */
  attention(narrowing?: Narrowing): Promise<Attention>;
  /** The result of `ptk.stats`. */
  stats(): Promise<Stats>;
  /** The same counts as values for a meter. */
  gauges(): Promise<readonly GaugeValue[]>;
  /** The stored message or result that a row of a report names. */
  body(name: string): Promise<Body | undefined>;
  /** Begins `erase` or `consumer remove`. */
  removals(onProgress?: (place: RecordLocation, read: number) => void): Promise<Removals>;

  readonly names: {
    /** The consumers that a name stands for, the latest first; none if it is unknown. */
    resolve(name: string, kind: NameKind): Promise<string[]>;
    /** The one consumer on which a call of the API acts: that of this process, or else the latest. */
    target(name: string, kind: NameKind): Promise<Target>;
    /** The consumer in `CONSUMER`, or else all that are registered or have streams. */
    selectedConsumers(): Promise<readonly string[]>;
    /** The only one of those consumers that has a stream. @throws INVALID_SETTINGS */
    consumerOfStream(stream: string): Promise<string>;
    /** The subscription or consumer that the database does not know, if there is one. */
    unknown(names: NameFilter): Promise<UnknownName | undefined>;
    /** The same for a stream. */
    unknownStream(stream: string): Promise<UnknownName | undefined>;
    /** The same for the id of a delayed message. */
    unknownDelay(id: string): Promise<UnknownName | undefined>;
    /** @throws INVALID_SETTINGS if no service has used the database */
    refuseEmptyDatabase(): Promise<void>;
  };

  /** These commands act on all consumers of a subscription. */
  readonly subscriptions: {
    /** The consumers that a command would reach. */
    consumersOf(name: string): Promise<readonly string[]>;
    /** Stops delivery in every worker. */
    pause(name: string): Promise<PauseChange>;
    /** Ends a pause, and wakes the workers. */
    resume(name: string): Promise<SubscriptionChange>;
    /** Lets streams continue past missing messages that were published before a time. */
    skipLost(name: string, how: SkipLostRequest): Promise<SkipLostChange>;
    /** Handles the messages from a time on again. */
    replay(name: string, how: ReplayRequest): Promise<SubscriptionChange>;
    /** Ends a replay, whose remaining messages are then duplicates again. */
    cancelReplay(name: string, how?: DryRun): Promise<ReplayCancellation>;
    /** Estimates what a replay would handle again. */
    countHandledSince(consumers: readonly string[], fromMs: number): Promise<HandledCounts>;
    /** @throws INVALID_SETTINGS for the full name of a subscription that uses another database */
    checkProject(name: string): Promise<unknown>;
    /** The name by which Pub/Sub knows a registered subscription. */
    pubsubNameOf(registered: RegisteredSubscription): Promise<string>;
  };

  readonly streams: {
    /**
     * Shows and changes a consumer's position in its streams. `skip` throws `NoDeadLetterTopic` rather
     * than lose a message.
     */
    commands(
      consumer: string,
      parts?: Partial<FifoCommandParts>,
      subscription?: string,
      startAt?: StartAt,
    ): Promise<FifoCommands>;
    /** The `parts` with which the commands of many consumers share one list of blocked streams. */
    sharedListing(): Promise<Partial<FifoCommandParts>>;
    /** A consumer's stored cursor in a stream. */
    cursor(place: ConsumerStream): Promise<Stored<Cursor> | undefined>;
    /** Like `commands`, for one command that decides on the cursor as its caller has seen it. */
    commandsAt(
      consumer: string,
      seen: Stored<Cursor> | undefined,
      parts?: Partial<FifoCommandParts>,
    ): Promise<FifoCommands>;
    /** Publishes a parked message again: its consumer runs it at once, and others see a duplicate. */
    redeliver(message: Message): Promise<void>;
    /** Every stream that needs attention, at one read each. */
    blocked(): Promise<{ readonly streams: readonly BlockedStream[]; readonly nowMs: number }>;
    /** Lists the blocked streams that a resume or skip of many would change. */
    plan(
      verb: BulkVerb,
      selection: BlockedSelection,
      onListed?: (count: number) => void,
    ): Promise<BulkPlan>;
    /** Carries out a plan. A stream's failure is counted, and does not reject the call. */
    run(plan: BulkPlan, options?: RunOptions): Promise<BulkOutcome>;
  };

  readonly retries: {
    /** Runs the next attempt of a message without a stream now. */
    now(request: RetryNowRequest): Promise<RetryNowResult>;
    /** Runs the next attempt of each message of a consumer that retries for one cause. */
    group(of: { readonly consumer: string; readonly cause: string }): Promise<RetryGroupResult>;
  };

  /** The dead letters in the database. */
  readonly deadLetters: {
    /** The selected dead letters with their messages. */
    list(selection: DeadLetterSelection): AsyncGenerator<StoredDeadLetter>;
    count(selection: DeadLetterSelection): Promise<number>;
    /** One dead letter without its message. */
    get(id: string): Promise<DeadLetterRow | undefined>;
    /** Whether it is still open although its message has been handled. A retry then only closes it. */
    isOutdated(id: string): Promise<boolean>;
    /** Its message; `undefined` if that is no longer stored. */
    message(id: string): Promise<Message | undefined>;
    /** The dead letters by source and cause. */
    groups(options: GroupOptions): Promise<DeadLetterGroups>;
    /** Begins the reads with which a command selects dead letters. */
    search(): Promise<DeadLetterSearch>;
    /** Retries or discards dead letters, and returns their number. */
    change(verb: DeadLetterAction, selection: DeadLetterSelection): Promise<number>;
    /** Like `change`, and then acks their copies on the dead-letter subscriptions of functions. */
    resolve(verb: DeadLetterAction, work: DeadLetterCommandWork): Promise<number>;
    /** @throws INVALID_SETTINGS if a full name selects dead letters of another project */
    checkProject(
      subscription: string | undefined,
      selection: DeadLetterSelection,
      purpose: 'read' | 'change',
    ): Promise<void>;
  };

  /** The dead letters on Pub/Sub topics, which are read through a subscription. */
  readonly deadLetterTopics: {
    /** Looks for dead letters that exist only on a topic. It never rejects. */
    check(peek?: Peek, registry?: Registry): Promise<readonly TopicCheck[]>;
    /** The subscription of a command that names none. @throws INVALID_SETTINGS */
    defaultSubscription(): Promise<string>;
    /** A subscription's settings. @throws INVALID_SETTINGS if reading would harm its messages */
    checkReadable(subscription: string, force?: boolean): Promise<SubscriptionSetup | undefined>;
    /** Whether there is a database that may hold imported dead letters. */
    hasStore(): Promise<boolean>;
    /** For a listing: omits resolved dead letters, and adds the imported ones of `topic`. */
    withStored(
      subscription: DeadLetterSubscription,
      topic?: string,
    ): Promise<DeadLetterSubscription>;
    /**
     * Visits the selected dead letters, and leaves them in place.
     * @returns how many it has pulled, whether selected or not
     */
    scan(selection: RedriveSelection, visit: (info: DeadLetterInfo) => void): Promise<number>;
    /** Runs the selected dead letters again, or drops them. */
    redrive(request: RedriveRequest): Promise<RedriveCounts>;
    /** Checks that a subscription's dead letters may move into the database. */
    prepareImport(subscription: string, waitMs?: number): Promise<RunImport>;
  };

  readonly delays: {
    /** The commands for the delayed messages of all services, with the registry as it is now. */
    commands(): Promise<DelayCommands>;
    /** The messages in a state, topic and stream, page by page. */
    scan(filter: DelayFilter): ReturnType<typeof scanDelayed>;
    /** Reading and cancelling, which need no registry. */
    entries(): Promise<CheckedDelays>;
    /** Why no task may be created for a delayed message, or without `id` for the earliest ones. */
    queueMismatch(id?: string): Promise<string | undefined>;
    /** The ids to use instead of an unknown id that is the key of waiting messages, as a sentence. */
    keyAsId(id: string): Promise<string | undefined>;
  };

  /** The steps after a restore of the database. Each is safe to repeat. */
  readonly restore: {
    /** The latest registration of each subscription, by its name in Pub/Sub. */
    subscriptions(): Promise<ReadonlyMap<string, RegisteredSubscription>>;
    /** @throws INVALID_SETTINGS if a seek to that time would lose messages */
    refuseTimeAfterBackup(subscriptions: readonly string[], atMs: number): Promise<void>;
    /** Records the restore, for the publishers of this database. */
    record(): Promise<{ readonly id: string; readonly restoredAtMs?: number | undefined }>;
    /** Resumes the streams that a restore has blocked. */
    resumeStreams(): Promise<ResumedStreams>;
    /** Decides how far to seek a subscription, and changes nothing. */
    planSeek(
      subscription: readonly [string, RegisteredSubscription],
      givenMs: number | undefined,
    ): Promise<Seek>;
    /** Has Pub/Sub deliver again what the database has forgotten. */
    seek(planned: Seek): Promise<Seek>;
  };
}

/** What an operator uses of a runtime. Only the commands that list or pull call `pubsub`. */
export type OperatorParts = WakingRuntime & {
  readonly delays: Pick<RuntimeDelays<unknown>, 'commands' | 'entries'>;
  pubsub(): Promise<PubSub>;
};

/** The operator of a runtime. Nothing is opened or sent before its first call. */
export function operatorOf(runtime: OperatorParts): Operator {
  const { delays, subscriptions: running, store } = runtime;
  const streams = streamCommandsOf(runtime, delays, running);
  const letterCommands = deadLetterCommandsOf(runtime, running);
  const beginQueries = async () => (await store()).inspect.begin();
  return {
    forOneCommand: () => operatorOf(withRegistryReadOnce(runtime)),
    reports: (registry) => openReports(runtime, registry),
    attention: (narrowing) => readAttention(withRegistryReadOnce(runtime), narrowing),
    stats: async () => publicStatsOf(await statsOf(runtime, running)),
    gauges: async () => gaugesOf(await statsOf(runtime, running)),
    body: async (name) => readBody(await sourcesOf(runtime, {}), name),
    removals: (onProgress) => openRemovals(runtime, onProgress),
    names: {
      resolve: (name, kind) => resolveName(runtime, name, kind),
      target: (name, kind) => findTarget(runtime, running, name, kind),
      selectedConsumers: () => findConsumers(runtime),
      consumerOfStream: (stream) => findConsumer(runtime, stream),
      unknown: (names) => unknownInFilter(runtime, names),
      unknownStream: (stream) => unknownStream(runtime, stream),
      unknownDelay: (id) => unknownDelay(runtime, id),
      refuseEmptyDatabase: () => refuseEmptyDatabase(runtime),
    },
    subscriptions: {
      ...createSubscriptionCommands(runtime),
      countHandledSince: (...call) => countHandledSince(runtime, ...call),
      checkProject: (name) => checkProject(runtime, running, name),
      pubsubNameOf: (registered) => pubsubNameOf(runtime, registered),
    },
    streams: {
      ...streams,
      run: (...call) =>
        streamCommandsOf(withRegistryReadOnce(runtime), delays, running).run(...call),
      sharedListing: async () => ({ store: listingBlockedOnce((await store()).cursors) }),
      cursor: async ({ consumer, stream }) =>
        decodingCursors((await store()).cursors).get(cursorKeyOf(consumer, stream)),
      commandsAt: async (consumer, seen, parts) =>
        streams.commands(consumer, {
          ...parts,
          store: startingFrom((await store()).cursors, seen),
        }),
      async blocked() {
        const queries = await beginQueries();
        return { streams: await listBlocked(queries), nowMs: queries.nowMs() };
      },
    },
    retries: {
      now: (request) => retryNow(runtime, request),
      group: (of) => retryGroup(withRegistryReadOnce(runtime), of),
    },
    deadLetters: {
      async *list(selection) {
        yield* (await letterCommands()).list(selection);
      },
      count: async (selection) => (await letterCommands()).count(selection),
      get: async (id) => (await beginQueries()).deadLetter(id),
      isOutdated: (id) => isOutdatedLetter(runtime, id),
      message: async (id) => readDeadLetterBody(await store(), id),
      groups: async (options) => readDeadLetterGroups({ store: await store() }, options),
      search: async () => searchOf(await beginQueries()),
      change: async (verb, of) => (await letterCommands()).work(verb, { of }),
      resolve: (...call) => resolveDeadLetters(runtime, letterCommands, ...call),
      checkProject: (...call) => checkDeadLetterProject(runtime, ...call),
    },
    deadLetterTopics: {
      check: (...call) => checkDeadLetterTopics(runtime, ...call),
      defaultSubscription: () => defaultDeadLetterSubscription(runtime),
      checkReadable: (...call) => readableSubscription(runtime, ...call),
      hasStore: () => hasDeadLetterStore(runtime),
      withStored: (subscription, topic) => withStoredIfAny(runtime, subscription, topic),
      scan: (selection, visit) =>
        forEachDeadLetter(selection, async ({ info }) => {
          visit(info);
          return false;
        }),
      redrive: (request) => runRedrive(runtime, request),
      prepareImport: (...call) => prepareImport(runtime, ...call),
    },
    delays: {
      commands: delays.commands,
      async *scan(filter) {
        yield* scanDelayed(await runtime.store(), filter);
      },
      entries: delays.entries,
      queueMismatch: (id) => queueMismatch(runtime, id),
      keyAsId: async (id) =>
        keyAsIdText((await (await runtime.store()).delays.waitingWithKey?.(id)) ?? []),
    },
    restore: {
      subscriptions: () => subscriptionsToSeek(runtime),
      refuseTimeAfterBackup: (...call) => refuseTimeAfterBackup(runtime, ...call),
      record: async () => (await runtime.origin()).confirmRestore(),
      resumeStreams: () => resumeAfterRestore(runtime, streams),
      planSeek: (...call) => planSeek(runtime, ...call),
      seek: (planned) => seekToBackup(runtime, planned),
    },
  };
}
