import type { PubSub } from '@google-cloud/pubsub';
import { withRegistryReadOnce } from '../runtime/context/context.ts';
import type { RuntimeDelays } from '../runtime/delays/delays.ts';
import type { ConsumerStream } from '../shared/backends/store/inspection.ts';
import type { Stored } from '../shared/core/ports.ts';
import { keyAsIdText } from '../shared/delay/decide-ids.ts';
import type { DeadLetterSelection } from '../shared/failures/dead-letters/filter.ts';
import type { DeadLetterInfo } from '../shared/failures/redrive/parse.ts';
import { type Cursor, cursorKeyOf } from '../shared/fifo/cursor.ts';
import { decodingCursors } from '../shared/fifo/decode.ts';
import { readDeadLetterBody } from './dead-letters/body.ts';
import { checkDeadLetterProject } from './dead-letters/check-project.ts';
import type { DeadLetterAction } from './dead-letters/commands.ts';
import { resolveDeadLetters } from './dead-letters/copy-cleanup.ts';
import { type GroupOptions, readDeadLetterGroups } from './dead-letters/groups.ts';
import { runRedrive } from './dead-letters/run-redrive.ts';
import { deadLetterCommandsOf } from './dead-letters/runtime-commands.ts';
import { searchOf } from './dead-letters/search.ts';
import {
  checkDeadLetterTopics,
  defaultDeadLetterSubscription,
  hasDeadLetterStore,
  prepareImport,
  readableSubscription,
  withStoredIfAny,
} from './dead-letters/topics.ts';
import { listBlocked } from './diagnosis/read-blocked.ts';
import { isOutdatedLetter } from './diagnosis/read-handled.ts';
import { sourcesOf } from './diagnosis/runtime-sources.ts';
import { queueMismatch } from './diagnosis/stored-delays.ts';
import { openRemovals } from './erase/run-erase.ts';
import { findConsumer, findConsumers } from './names/find-consumer.ts';
import { refuseEmptyDatabase, unknownInFilter } from './names/known-names.ts';
import { resolveName } from './names/resolve-name.ts';
import { unknownDelay, unknownStream } from './names/unknown-ids.ts';
import { statsOf } from './overview/runtime-stats.ts';
import { gaugesOf, publicStatsOf } from './overview/stats.ts';
import { forEachDeadLetter, type RedriveSelection } from './redrive/scan.ts';
import { type Narrowing, readAttention } from './reports/attention.ts';
import { readBody } from './reports/body.ts';
import { type DelayFilter, scanDelayed } from './reports/delayed.ts';
import { openReports } from './reports/reports.ts';
import { resumeAfterRestore } from './restore/restored.ts';
import {
  planSeek,
  refuseTimeAfterBackup,
  seekToBackup,
  subscriptionsToSeek,
} from './restore/seek-to-backup.ts';
import { retryGroup } from './retries/retry-group.ts';
import { retryNow } from './retries/retry-now.ts';
import type { FifoCommandParts } from './streams/context.ts';
import { streamCommandsOf } from './streams/runtime-commands.ts';
import { startingFrom } from './streams/seen-cursor.ts';
import { listingBlockedOnce } from './streams/shared-listing.ts';
import { createSubscriptionCommands } from './subscriptions/commands.ts';
import { countHandledSince } from './subscriptions/count-handled.ts';
import { findTarget } from './subscriptions/find-target.ts';
import { checkProject, pubsubNameOf } from './subscriptions/projects.ts';
import type { WakingRuntime } from './subscriptions/wake-subscription.ts';

/**
 * Everything that an operator can ask or order. The API, the CLI and the console use nothing else of
 * this folder, apart from types and pure functions. A call that needs the database may reject with
 * STORE_UNAVAILABLE.
 */
export type Operator = ReturnType<typeof callsOf> & {
  /** An operator for the calls of one command, which share a single read of the registry. */
  forOneCommand(): Operator;
};

/** What an operator uses of a runtime. Only the commands that list or pull call `pubsub`. */
export type OperatorParts = WakingRuntime & {
  readonly delays: Pick<RuntimeDelays<unknown>, 'commands' | 'entries'>;
  pubsub(): Promise<PubSub>;
};

/** The operator of a runtime. Nothing is opened or sent before its first call. */
export function operatorOf(runtime: OperatorParts): Operator {
  const forOneCommand = () => operatorOf(withRegistryReadOnce(runtime));
  return Object.assign(callsOf(runtime), { forOneCommand });
}

function callsOf(runtime: OperatorParts) {
  const { delays, subscriptions: running, store } = runtime;
  const streams = streamCommandsOf(runtime, delays, running);
  const letterCommands = deadLetterCommandsOf(runtime, running);
  const beginQueries = async () => (await store()).inspect.begin();
  return {
    /** What the database says about messages, with the registry as given or else as it is now. */
    reports: openReports.bind(undefined, runtime),
    /** Everything that `status` and `doctor` may have to report. */
    attention: (narrowing?: Narrowing) => readAttention(withRegistryReadOnce(runtime), narrowing),
    /** The result of `ptk.stats`. */
    stats: async () => publicStatsOf(await statsOf(runtime, running)),
    /** The same counts as values for a meter. */
    gauges: async () => gaugesOf(await statsOf(runtime, running)),
    /** The stored message or result that a row of a report names. */
    body: async (name: string) => readBody(await sourcesOf(runtime, {}), name),
    /** Begins `erase` or `consumer remove`. */
    removals: openRemovals.bind(undefined, runtime),

    names: {
      /** The consumers that a name stands for, the latest first; none if it is unknown. */
      resolve: resolveName.bind(undefined, runtime),
      /** The one consumer on which a call of the API acts: that of this process, or else the latest. */
      target: findTarget.bind(undefined, runtime, running),
      /** The consumer in `CONSUMER`, or else all that are registered or have streams. */
      selectedConsumers: findConsumers.bind(undefined, runtime),
      /** The only one of those consumers that has a stream. @throws INVALID_SETTINGS */
      consumerOfStream: findConsumer.bind(undefined, runtime),
      /** The subscription or consumer that the database does not know, if there is one. */
      unknown: unknownInFilter.bind(undefined, runtime),
      /** The same for a stream. */
      unknownStream: unknownStream.bind(undefined, runtime),
      /** The same for the id of a delayed message. */
      unknownDelay: unknownDelay.bind(undefined, runtime),
      /** @throws INVALID_SETTINGS if no service has used the database */
      refuseEmptyDatabase: refuseEmptyDatabase.bind(undefined, runtime),
    },

    /** These commands act on all consumers of a subscription. */
    subscriptions: {
      ...createSubscriptionCommands(runtime),
      /** Estimates what a replay would handle again. */
      countHandledSince: countHandledSince.bind(undefined, runtime),
      /** @throws INVALID_SETTINGS for the full name of a subscription that uses another database */
      checkProject: checkProject.bind(undefined, runtime, running),
      /** The name by which Pub/Sub knows a registered subscription. */
      pubsubNameOf: pubsubNameOf.bind(undefined, runtime),
    },

    streams: {
      ...streams,
      /** Carries out a plan. A stream's failure is counted, and does not reject the call. */
      run: (...call: Parameters<typeof streams.run>) =>
        streamCommandsOf(withRegistryReadOnce(runtime), delays, running).run(...call),
      /** The `parts` with which the commands of many consumers share one list of blocked streams. */
      sharedListing: async () => ({ store: listingBlockedOnce((await store()).cursors) }),
      /** A consumer's stored cursor in a stream. */
      cursor: async ({ consumer, stream }: ConsumerStream) =>
        decodingCursors((await store()).cursors).get(cursorKeyOf(consumer, stream)),
      /** Like `commands`, for one command that decides on the cursor as its caller has seen it. */
      async commandsAt(
        consumer: string,
        seen: Stored<Cursor> | undefined,
        parts?: Partial<FifoCommandParts>,
      ) {
        const { cursors } = await store();
        return streams.commands(consumer, { ...parts, store: startingFrom(cursors, seen) });
      },
      /** Every stream that needs attention, at one read each. */
      async blocked() {
        const queries = await beginQueries();
        return { streams: await listBlocked(queries), nowMs: queries.nowMs() };
      },
    },

    retries: {
      /** Runs the next attempt of a message without a stream now. */
      now: retryNow.bind(undefined, runtime),
      /** Runs the next attempt of each message of a consumer that retries for one cause. */
      group: (of: Parameters<typeof retryGroup>[1]) =>
        retryGroup(withRegistryReadOnce(runtime), of),
    },

    /** The dead letters in the database. */
    deadLetters: {
      /** The selected dead letters with their messages. */
      async *list(selection: DeadLetterSelection) {
        yield* (await letterCommands()).list(selection);
      },
      count: async (selection: DeadLetterSelection) => (await letterCommands()).count(selection),
      /** One dead letter without its message. */
      get: async (id: string) => (await beginQueries()).deadLetter(id),
      /** Whether it is still open although its message has been handled. A retry only closes it. */
      isOutdated: isOutdatedLetter.bind(undefined, runtime),
      /** Its message; `undefined` if that is no longer stored. */
      message: async (id: string) => readDeadLetterBody(await store(), id),
      /** The dead letters by source and cause. */
      groups: async (how: GroupOptions) => readDeadLetterGroups({ store: await store() }, how),
      /** Begins the reads with which a command selects dead letters. */
      search: async () => searchOf(await beginQueries()),
      /** Retries or discards dead letters, and returns their number. */
      change: async (verb: DeadLetterAction, of: DeadLetterSelection) =>
        (await letterCommands()).work(verb, { of }),
      /** Like `change`, and then acks their copies on the dead-letter subscriptions of functions. */
      resolve: resolveDeadLetters.bind(undefined, runtime, letterCommands),
      /** @throws INVALID_SETTINGS if a full name selects dead letters of another project */
      checkProject: checkDeadLetterProject.bind(undefined, runtime),
    },

    /** The dead letters on Pub/Sub topics, which are read through a subscription. */
    deadLetterTopics: {
      /** Looks for dead letters that exist only on a topic. It never rejects. */
      check: checkDeadLetterTopics.bind(undefined, runtime),
      /** The subscription of a command that names none. @throws INVALID_SETTINGS */
      defaultSubscription: defaultDeadLetterSubscription.bind(undefined, runtime),
      /** A subscription's settings. @throws INVALID_SETTINGS if reading would harm its messages */
      checkReadable: readableSubscription.bind(undefined, runtime),
      /** Whether there is a database that may hold imported dead letters. */
      hasStore: hasDeadLetterStore.bind(undefined, runtime),
      /** For a listing: omits resolved dead letters, and adds the imported ones of `topic`. */
      withStored: withStoredIfAny.bind(undefined, runtime),
      /**
       * Visits the selected dead letters, and leaves them in place.
       * @returns how many it has pulled, whether selected or not
       */
      scan: (selection: RedriveSelection, visit: (info: DeadLetterInfo) => void) =>
        forEachDeadLetter(selection, async ({ info }) => {
          visit(info);
          return false;
        }),
      /** Runs the selected dead letters again, or drops them. */
      redrive: runRedrive.bind(undefined, runtime),
      /** Checks that a subscription's dead letters may move into the database. */
      prepareImport: prepareImport.bind(undefined, runtime),
    },

    delays: {
      /** The commands for the delayed messages of all services, with the registry as it is now. */
      commands: delays.commands,
      /** The messages in a state, topic and stream, page by page. */
      async *scan(filter: DelayFilter) {
        yield* scanDelayed(await runtime.store(), filter);
      },
      /** Reading and cancelling, which need no registry. */
      entries: delays.entries,
      /** Why no task may be created for a delayed message, or without `id` for the earliest ones. */
      queueMismatch: queueMismatch.bind(undefined, runtime),
      /** As a sentence: the ids to use instead of an unknown id that is the key of waiting messages. */
      keyAsId: async (id: string) =>
        keyAsIdText((await (await runtime.store()).delays.waitingWithKey?.(id)) ?? []),
    },

    /** The steps after a restore of the database. Each is safe to repeat. */
    restore: {
      /** The latest registration of each subscription, by its name in Pub/Sub. */
      subscriptions: subscriptionsToSeek.bind(undefined, runtime),
      /** @throws INVALID_SETTINGS if a seek to that time would lose messages */
      refuseTimeAfterBackup: refuseTimeAfterBackup.bind(undefined, runtime),
      /** Records the restore, for the publishers of this database. */
      record: async () => (await runtime.origin()).confirmRestore(),
      /** Resumes the streams that a restore has blocked. */
      resumeStreams: resumeAfterRestore.bind(undefined, runtime, streams),
      /** Decides how far to seek a subscription, and changes nothing. */
      planSeek: planSeek.bind(undefined, runtime),
      /** Has Pub/Sub deliver again what the database has forgotten. */
      seek: seekToBackup.bind(undefined, runtime),
    },
  };
}
