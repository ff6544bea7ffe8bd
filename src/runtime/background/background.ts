import { codeOf, grpcCode } from '../../shared/backends/google/grpc.ts';
import { errorCodeOf, ToolkitError, textOf } from '../../shared/core/errors.ts';
import { lazy } from '../../shared/core/lazy.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { readOptions } from '../../shared/core/options.ts';
import type { Clock } from '../../shared/core/ports.ts';
import { taskCheckTimeOf } from '../../shared/delay/decide-due.ts';
import { recheckTimeOf } from '../../shared/delay/decide-wake-ups.ts';
import { resolveDelayParts } from '../../shared/delay/entries.ts';
import {
  type DueResult,
  type DueSource,
  startSources,
} from '../../shared/execution/scheduling/due-source.ts';
import {
  allEnded,
  runSources,
  settleSources,
} from '../../shared/execution/scheduling/request-driver.ts';
import { createOutboxFlush } from '../../shared/outbox/flush.ts';
import { withCurrentSources } from '../../shared/outbox/late-sources.ts';
import { outboxOptions } from '../../shared/outbox/options.ts';
import { convertRejected } from '../../shared/outbox/rejected.ts';
import {
  createRuntimeRelay,
  type RelayPass,
  type RuntimeRelay,
  startRuntimeRelay,
} from '../../shared/outbox/relay.ts';
import { sharedPublisher } from '../../shared/outbox/shared-publisher.ts';
import { asRelayLeases, type PendingEntry, type StreamStore } from '../../shared/outbox/store.ts';
import { takesProductionPaths } from '../config/emulation.ts';
import type { RunningSubscription } from '../consume/subscription.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { OwnWrites, WrittenDelay } from '../context/own-writes.ts';
import type { RuntimeDelays } from '../delays/delays.ts';
import { finishTasks, taskNotCreated } from '../publish/own-tasks.ts';
import { keepRejectedOf } from '../publish/rejected.ts';
import { expirySource } from './expiry.ts';
import { streamExpirySource } from './stream-expiry.ts';

/** A program without timers may make only one pass a minute. */
const expiryBatchesInPass = 100;
/** Listeners report new work, so polling only covers a listener that has stopped responding. */
const idlePollMs = 900_000;
/** Longer than the lease of a relay that has died. */
const flushStallMs = 45_000;
/** Cloud Run kills a process 10 s after SIGTERM, and the warning should be logged before that. */
const closeStallMs = 8_000;

/** Longer than any lease or back-off of the outbox. */
const horizonMs = 3_600_000;

/**
 * Work that no request waits for: the outbox relay, the release of delayed messages, and the
 * deletion of expired rows and streams.
 */
export function createBackground<Transaction>(
  context: RuntimeContext<Transaction>,
  delays: RuntimeDelays<Transaction>,
  subscriptions: ReadonlySet<RunningSubscription>,
  gauges: DueSource,
) {
  const { config, ownWrites, projectGuard, system, log } = context;

  const relayParts = async (tuning = config.tuning) => {
    const options = readOptions(outboxOptions, {}, tuning);
    const store = await context.store();
    // Shared last, so that a failed look-up for one stream fails no other.
    const shared = sharedPublisher(context.publisher, system.clock);
    const publisher = withCurrentSources(shared, store, system);
    return {
      streams: store.streams,
      leases: asRelayLeases(store.relayLeases),
      publisher,
      system,
      log,
      options,
      keepRejected: keepRejectedOf(context),
    };
  };

  /** Entries that a relay has claimed are not visible anywhere else until they are published. */
  let relayCalls = 0;
  const counted = <T>(call: Promise<T>): Promise<T> => {
    relayCalls += 1;
    return call.finally(() => (relayCalls -= 1));
  };

  /** The running relay, if it may stand by and so must be told about commits. */
  let ownRelay: RuntimeRelay | undefined;

  const expiry = expirySource(context, expiryBatchesInPass);
  const { streamRetentionDays: days } = config;
  const streamExpiry = days === undefined ? [] : [streamExpirySource(context, days, subscriptions)];

  const openSources = async (onPass?: (pass: RelayPass) => void): Promise<DueSource[]> => {
    const [parts, store, { ledger, leftovers }] = await Promise.all([
      relayParts(),
      context.store(),
      delays.sources(),
    ]);
    const { streams, retries } = store;
    const relayPass = createRuntimeRelay(parts);
    const isHeld = ({ entry }: PendingEntry) => projectGuard.heldFor(entry.topic) !== undefined;
    const areUnorderedHeld = async () =>
      (await streams.dueUnordered(system.clock.nowMs(), 1, (one) => !isHeld(one))).length === 0;
    const relay: DueSource = {
      counts: 'published',
      runDue: () =>
        relayPass().then(({ published, failed }) => ({ done: published, failed, more: false })),
      nextDueAtMs: () => nextRelayAtMs(streams, retries.nowMs()),
      start() {
        // An in-process emulator is free to query, and its clock may be frozen.
        const fleet =
          context.emulator && !takesProductionPaths(context)
            ? undefined
            : { alwaysListens: !config.relays, watchLease: store.watchRelayLease };
        const started = startRuntimeRelay(
          {
            ...parts,
            ...(config.emulators.pubsub && {
              streams: {
                ...parts.streams,
                claimUnordered: (...call) => counted(parts.streams.claimUnordered(...call)),
              },
              publisher: { publish: (...call) => counted(parts.publisher.publish(...call)) },
            }),
            ...(onPass && { onPass }),
            ...(!config.tuning[outboxOptions.relayPollMs.env] && { idlePollMs }),
            // An emulator has no permissions, and `pubsub-toolkit relay` writes no entries.
            ...(config.relays && !config.takesShortcuts && { own: ownWrites }),
            // Other processes may use compact numbering even if this one does not.
            watchesCounters: true,
          },
          fleet,
        );
        if (fleet) ownRelay = started;
        return {
          stop() {
            if (ownRelay === started) ownRelay = undefined;
            return started.stop();
          },
        };
      },
      async settle() {
        await relayPass();
        for await (const stream of streams.dueStreams(system.clock.nowMs())) {
          // An entry in back-off blocks the later entries of its stream.
          const [lowest] = stream === '' ? [] : await streams.pending(stream, 1);
          if (lowest ? isHeld(lowest) : projectGuard.hasHeld() && (await areUnorderedHeld()))
            continue;
          if (!lowest || lowest.entry.nextAttemptAtMs <= system.clock.nowMs()) return true;
        }
        return relayCalls > 0;
      },
    };
    const tasks: DueSource = {
      counts: 'tasksCreated',
      async runDue() {
        const { created, errors } = await createTasks(ownWrites.delays());
        return { done: created, failed: errors.length, more: false };
      },
    };
    const releases: DueSource = {
      ...ledger,
      // Protection: a pass schedules a wake-up for a delayed message that may have no task.
      async nextDueAtMs() {
        const atMs = await ledger.nextDueAtMs();
        return atMs === undefined || config.delays.needsNoTask
          ? atMs
          : taskCheckTimeOf(atMs, store.waitingDelays.nowMs());
      },
    };
    // Protection: a process releases delayed messages even if it uses no delays.
    return [relay, tasks, releases, leftovers, expiry, ...streamExpiry, gauges];
  };
  const sources = lazy(openSources);

  /** Starts all timers. @param onPass called after each pass of the relay that did something */
  const run = async (onPass?: (pass: RelayPass) => void) => {
    // Only `pubsub-toolkit relay` runs the timers without `config.relays`.
    if (!config.relays) context.roster.markLongLived();
    return startSources(await (onPass ? openSources(onPass) : sources()));
  };
  let running = lazy(run);
  /** Without timers the work is done within requests. */
  let hasTimers = config.platform.cpu !== 'requests';

  const flushes = new Set<Promise<unknown>>();

  /** When any flush last made progress. */
  let anyProgressAtMs = Number.NEGATIVE_INFINITY;

  const finishOwnWrites = (ownWrites: OwnWrites, signal: AbortSignal, onProgress: () => void) =>
    allEnded<unknown>([
      // Protection: flush publishes what its process committed.
      !ownWrites.entries.isEmpty() &&
        relayParts().then((parts) =>
          createOutboxFlush(parts, ownWrites.entries).all(signal, onProgress),
        ),
      // Protection: flush creates the tasks of its process.
      createTasks(ownWrites.delays(), signal, onProgress).then(({ errors }) => {
        if (errors.length > 0) throw errors[0];
      }),
    ]);

  /**
   * Gives up after `stallMs` without progress.
   * @param before work that must finish first; it counts towards the time limit
   * @param progressBeforeAtMs when `before` last made progress
   */
  const flush = async (
    stallMs: number,
    before: Promise<unknown>,
    progressBeforeAtMs = () => Number.NEGATIVE_INFINITY,
    writes: OwnWrites = ownWrites,
  ): Promise<void> => {
    const ended = new AbortController();
    let progressAtMs = system.clock.monotonicMs();
    const onProgress = () => {
      progressAtMs = system.clock.monotonicMs();
      anyProgressAtMs = progressAtMs;
    };
    const work = before.then(() => finishOwnWrites(writes, ended.signal, onProgress));
    const bounded = unlessStalled(
      system.clock,
      stallMs,
      () => Math.max(progressAtMs, progressBeforeAtMs()),
      work,
    );
    flushes.add(bounded);
    try {
      await bounded;
    } finally {
      flushes.delete(bounded);
      ended.abort();
    }
  };

  /** Never rejects. A task that cannot be created is left to the next flush or tick. */
  const createTasks = async (
    written: readonly WrittenDelay[],
    signal?: AbortSignal,
    onProgress?: () => void,
  ) => {
    if (written.length === 0) return { created: 0, errors: [] };
    const pass = await finishTasks(
      resolveDelayParts(await delays.services()),
      written,
      signal,
      onProgress,
    );
    if (pass.errors.length > 0) log.warn({ reason: textOf(pass.errors[0]) }, taskNotCreated);
    return pass;
  };

  /** Releases what is due. Without a signal, it stops at the time limit of a request. */
  const releaseDue = async (signal?: AbortSignal): Promise<DueResult> => {
    const { ledger, leftovers } = await delays.sources();
    const total = { done: 0, failed: 0, more: false };
    do {
      const { done, failed, more } = await ledger.runDue();
      Object.assign(total, { done: total.done + done, failed: total.failed + failed, more });
    } while (total.more && signal?.aborted === false);
    await leftovers.runDue();
    return total;
  };

  /**
   * The operator's relay command, which has its own settings, time limit and report.
   * @returns a function that makes one pass of the relay, releases the delayed messages that are
   * due, deletes expired rows, and turns rejected entries that still have their bodies into dead
   * letters
   */
  const relayOnce = async (tuning?: typeof config.tuning) => {
    const parts = await relayParts(tuning);
    const relay = createRuntimeRelay(parts);
    return async (how?: { readonly signal?: AbortSignal }): Promise<RelayPass> => {
      const [relaying, releasing] = [relay(how), releaseDue(how?.signal)];
      await allEnded<unknown>([relaying, releasing]);
      const [pass, { done, failed }] = [await relaying, await releasing];
      await Promise.all([expiry.runDue(), convertRejected(parts, how?.signal)]);
      return { ...pass, published: pass.published + done, failed: pass.failed + failed };
    };
  };

  return {
    run,
    ownRelay: () => ownRelay,
    /**
     * For `settled`: runs the timers' work immediately. A message that cannot be published backs
     * off, and is then no longer due.
     * @param flushes whether to finish this process's writes even if it runs no relay
     * @returns whether any due work remains
     */
    async runDue(flushes: boolean): Promise<boolean> {
      const isRelaying = hasTimers
        ? (await running.opened()) !== undefined
        : config.relays && context.store.current() !== undefined;
      if (isRelaying || flushes)
        await flush(flushStallMs, Promise.resolve()).catch((error: unknown) => {
          if (errorCodeOf(error) === 'STORE_UNAVAILABLE') throw error;
        });
      return isRelaying && settleSources(await sources());
    },
    createTasks,
    releaseDue,
    /** Runs the timers until `stop`, if this process relays. */
    async start(): Promise<void> {
      if (!config.relays) return;
      delays.standBy();
      // The store observes commits only after it has been opened.
      await (hasTimers ? running() : context.store());
    },
    /**
     * Timers that lose their CPU would hold the leases of streams, which other instances then wait
     * for.
     */
    async setTimers(areOn: boolean): Promise<void> {
      hasTimers = areOn;
      if (areOn) return;
      const stopping = running;
      running = lazy(run);
      await (await stopping.opened())?.stop();
    },
    sources,
    pass: async () =>
      config.hasDatabase || (await context.storeSetup.exists()) ? runSources(await sources()) : [],
    /** Finishes the writes of one transaction. */
    finish: async (writes: OwnWrites, stallMs: number) =>
      writes.isEmpty() ? undefined : flush(stallMs, Promise.resolve(), undefined, writes),
    /**
     * Publishes the outbox entries that this process wrote, and creates the tasks of its delayed
     * messages.
     */
    flush: (before: Promise<unknown>) => flush(flushStallMs, before),
    /**
     * Stops the timers, and flushes; only its tasks, if this process leaves the outbox to others. What cannot be
     * finished in time is logged.
     */
    async stop(): Promise<void> {
      const pending = Promise.allSettled([...flushes]);
      const { entries } = ownWrites;
      const writes = {
        ...ownWrites,
        entries: config.relays ? entries : { ...entries, isEmpty: () => true },
      };
      // Protection: close flushes what its process wrote.
      const flushed = flush(closeStallMs, pending, () => anyProgressAtMs, writes).catch(
        logFailure(
          log,
          'warn',
          'closed with unfinished messages; they are stored, and the next process or relay finishes them',
        ),
      );
      await Promise.all([flushed, running.opened().then((work) => work?.stop())]);
    },
    relayOnce,
  };
}

/**
 * When a request should check the remaining outbox entries and counters; `undefined` if there are
 * none.
 */
export async function nextRelayAtMs(
  streams: Pick<StreamStore, 'dueCounters' | 'dueStreams'>,
  nowMs: number,
): Promise<number | undefined> {
  // Counters first: between the two reads a relay may turn what a counter carries into entries.
  try {
    // Protection: a pass schedules a wake-up while a counter holds messages.
    for await (const _ of streams.dueCounters?.(nowMs + horizonMs) ?? [])
      return recheckTimeOf(nowMs);
  } catch (error) {
    // A database without the index for this query has no messages in its counters.
    if (codeOf(Object(error).cause) !== grpcCode.failedPrecondition) throw error;
  }
  // Protection: a pass schedules a wake-up while the outbox has entries.
  for await (const _ of streams.dueStreams(nowMs + horizonMs)) return recheckTimeOf(nowMs);
  return undefined;
}

/**
 * @param progressAtMs monotonic
 * @throws SERVICE_UNAVAILABLE once the last progress is `stallMs` ago
 */
function unlessStalled(
  clock: Clock,
  stallMs: number,
  progressAtMs: () => number,
  work: Promise<unknown>,
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const checkAfter = (delayMs: number, sinceMs: number): (() => void) =>
      clock.after(delayMs, () => {
        const lastMs = progressAtMs();
        if (lastMs > sinceMs)
          cancel = checkAfter(Math.max(lastMs + stallMs - clock.monotonicMs(), 0), lastMs);
        else
          reject(
            new ToolkitError('SERVICE_UNAVAILABLE', `flush made no progress for ${stallMs} ms`),
          );
      });
    let cancel = checkAfter(stallMs, progressAtMs());
    work.finally(() => cancel()).then(resolve, reject);
  });
}
