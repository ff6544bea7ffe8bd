import type { WatchRecord } from '../core/coordination.ts';
import { createDenials, deniedMs } from '../core/denials.ts';
import { textOf } from '../core/errors.ts';
import { readOptions } from '../core/options.ts';
import type { Clock } from '../core/ports.ts';
import { requestRunMs, waitAtMost, withStoreClock } from '../core/time.ts';
import {
  type DueWork,
  type RunningWork,
  startDueWork,
} from '../execution/scheduling/timer-driver.ts';
import { createUnloading } from './carrying.ts';
import { createCommittedEntries, type EntryRef } from './committed-entries.ts';
import { standbyRules } from './decide.ts';
import { createHeadStart, type OwnOutbox } from './head-start.ts';
import { outboxOptions } from './options.ts';
import { slowMs } from './publishing.ts';
import {
  createStreamRelay,
  emptyTurn,
  type RelayParts,
  type RelayTurn,
  relayUnordered,
  resolveRelayParts,
} from './relay-turns.ts';
import { startStandby } from './standby.ts';
import { forEachStream } from './turn-slots.ts';

/**
 * The counts of one relay pass. `failed`: requests that will be retried. `dead`: permanently
 * rejected messages. `streams`: streams processed, excluding those that another relay holds or that
 * are in back-off.
 */
export type RelayPass = {
  readonly published: number;
  readonly failed: number;
  readonly dead: number;
  readonly streams: number;
};

/** A watch of the counters that has failed is not opened again for this long. */
const counterRetryMs = 30_000;

/** Returns a function that runs one pass of a relay. `createRelay` is its public form. */
export function createRuntimeRelay(
  parts: RelayParts,
): (how?: { readonly signal?: AbortSignal }) => Promise<RelayPass> {
  const { round } = createRounds(parts);
  return async ({ signal } = {}) => {
    const late = new AbortController();
    const cancel = parts.system.clock.after(requestRunMs, () => late.abort());
    const over = signal ?? late.signal;
    const pass = { published: 0, failed: 0, dead: 0, streams: 0 };
    try {
      for (;;) {
        const { isLeft, streams, ...counts } = await round(over, 'whole');
        add(pass, counts);
        pass.streams = Math.max(pass.streams, streams);
        if (!isLeft || over.aborted) return pass;
      }
    } finally {
      cancel();
    }
  };
}

/** A running relay. `stop` also releases its stream leases. */
export type RunningRelay = RunningWork;

/** A running relay that is told about the transactions of its process. */
export type RuntimeRelay = RunningRelay & {
  /** Publishes entries that this process has committed. */
  publish(entries: readonly EntryRef[]): void;
  /** For a transaction whose commit cannot be observed. */
  keepListening(): void;
};

type RunningRelayOptions = {
  /** Called after each pass that did any work. */
  readonly onPass?: (pass: RelayPass) => void;
  /** The poll interval while nothing is due; by default `relayPollMs`. */
  readonly idlePollMs?: number;
  /** Also wakes the relay for compact streams. */
  readonly watchesCounters?: boolean;
  /** What this process has written. Entries for other topics are left to their writer for 2 s. */
  readonly own?: OwnOutbox;
};

/**
 * Starts a relay that runs until it is stopped. `startRelay` is its public form.
 * @param fleet makes the relay share its work with the other relays of the database
 */
export function startRuntimeRelay(
  parts: RelayParts & RunningRelayOptions,
  fleet?: { readonly alwaysListens: boolean; readonly watchLease: WatchRecord },
): RuntimeRelay {
  const { streams, leases, log, onPass } = parts;
  const { relayPollMs } = readOptions(outboxOptions, parts.options);
  const { idlePollMs = relayPollMs, watchesCounters } = parts;
  const { round, committed, atWork, denials, headStart, system } = createRounds(
    parts,
    parts.own,
    ({ failed }) => failed > 0 && standby?.ownEntryFailed(),
  );
  const { clock } = system;
  const onHandover = (): void => headStart?.suspend();
  const standby: ReturnType<typeof startStandby> | undefined =
    fleet && startStandby({ ...fleet, leases, system, log, onHandover });
  let roundAtMs = clock.monotonicMs();
  const counters = watchesCounters ? createCounterWatch(streams, clock) : undefined;
  let hasUnfinished = false;
  const pollMs = () => {
    if (atWork.size > 0) return Math.min(relayPollMs, slowMs);
    if (hasUnfinished) return relayPollMs;
    return denials.hasAny() ? Math.min(deniedMs, idlePollMs) : idlePollMs;
  };
  const watch: DueWork['watch'] = (...call) => (counters ?? streams).watch(...call);
  const work = startDueWork({
    name: 'the relay',
    async pass(signal) {
      const isSweep = standby?.isOn() === true;
      const isScheduled = isSweep && standby.isSweepDue();
      // Protection: a relay on standby sweeps for abandoned entries.
      if (isSweep && !isScheduled && clock.monotonicMs() - roundAtMs < idlePollMs) return false;
      roundAtMs = clock.monotonicMs();
      if (isScheduled) await standby.scheduleNextSweep();
      const { isLeft: _, held, own, ...done } = await round(signal, isSweep ? 'sweep' : 'due');
      standby?.passed({ ...done, held, own }, isSweep);
      const isDenied = isSweep && done.streams > 0 && done.published === 0 && denials.hasAny();
      if (done.failed > 0 || isDenied) standby?.failed();
      hasUnfinished = held + done.failed > 0;
      const moved = done.published + done.dead;
      if (moved + done.failed > 0) onPass?.(done);
      return moved > 0;
    },
    watch: standby?.watching(watch) ?? watch,
    pollMs,
    recheckMs: relayPollMs,
    clock,
    log,
  });
  return {
    publish: committed.add,
    keepListening: () => standby?.keepListening(),
    async stop() {
      await Promise.all([work.stop(), committed.stop()]);
      counters?.stop();
      await Promise.all(atWork.values());
      await standby?.stop();
    },
  };
}

/**
 * Watches entries and carried groups. The watch of the counters stays open between rests, because
 * opening it costs a read. Its first report of a group ends it: every further change of a busy
 * counter would cost one too.
 */
function createCounterWatch(
  streams: RelayParts['streams'],
  clock: Clock,
): { readonly watch: DueWork['watch']; stop(): void } {
  let stopCounters: (() => void) | undefined;
  let onGroup: ((atMs: number) => void) | undefined;
  let retryAtMs = Number.NEGATIVE_INFINITY;
  const stop = () => {
    stopCounters?.();
    stopCounters = undefined;
  };
  const onCounter = (atMs: number | undefined) => {
    if (atMs === undefined) return;
    stop();
    onGroup?.(atMs);
  };
  // A pass reports a missing index. Without the index no group is carried.
  const onCounterError = () => {
    stop();
    retryAtMs = clock.monotonicMs() + counterRetryMs;
  };
  return {
    stop,
    watch(fromMs, onNext, onError) {
      const dueAtMs = { entry: Number.POSITIVE_INFINITY, group: Number.POSITIVE_INFINITY };
      const report = (kind: keyof typeof dueAtMs, atMs = Number.POSITIVE_INFINITY) => {
        dueAtMs[kind] = atMs;
        const earliestMs = Math.min(dueAtMs.entry, dueAtMs.group);
        onNext(Number.isFinite(earliestMs) ? earliestMs : undefined);
      };
      onGroup = (atMs) => report('group', atMs);
      const stopEntries = streams.watch(fromMs, (atMs) => report('entry', atMs), onError);
      if (clock.monotonicMs() >= retryAtMs)
        stopCounters ??= streams.watchCounters?.(fromMs, onCounter, onCounterError);
      return () => {
        onGroup = undefined;
        stopEntries();
      };
    },
  };
}

/**
 * @returns `round`, which runs one round that gives each stream with due entries one turn, and
 *   `atWork`, the turns that are still running
 */
function createRounds(
  given: RelayParts,
  own?: OwnOutbox,
  onOwnTurn: (turn: RelayTurn) => void = () => {},
) {
  const { clock } = withStoreClock(given.streams, given.system);
  const denials = createDenials(clock);
  const headStart = own && createHeadStart(own, clock);
  const publisher = headStart?.observing(given.publisher) ?? given.publisher;
  const parts = { ...resolveRelayParts({ ...given, publisher }), denials, headStart };
  const { streams, log } = parts;
  const relayStream = createStreamRelay(parts);
  const committed = createCommittedEntries(parts, onOwnTurn);
  const unloadDue = createUnloading({ ...parts, clock });

  /**
   * The stream at which the last round was interrupted. The next round starts after it, so every
   * stream gets a turn.
   */
  let from: string | undefined;
  const atWork = new Map<string | symbol, Promise<void>>();
  const nothing = { ...emptyTurn(), streams: 0, held: 0, own: 0 };
  /** The totals of the turns that finished since the last round ended. */
  let done = { ...nothing };

  const takeTurn = async (stream: string, signal: AbortSignal, fromMs: number | undefined) => {
    // A failing stream must not block the others.
    const relaying =
      stream === ''
        ? relayUnordered(parts, signal, committed.hasUnordered, fromMs)
        : relayStream(stream, signal);
    const turn = await relaying.catch((error: unknown) => {
      log.warn({ stream, reason: textOf(error) }, 'stream not relayed');
      return { ...nothing, failed: 1 };
    });
    if (!turn) {
      done.held += 1;
      return;
    }
    add(done, turn);
    done.streams += 1;
    done.isLeft ||= turn.isLeft;
  };

  /**
   * @param kind a `whole` round waits for every turn; otherwise slow turns continue alongside later
   * rounds. A `sweep` takes only streams with abandoned entries
   */
  const round = async (
    signal: AbortSignal,
    kind: 'whole' | 'due' | 'sweep',
  ): Promise<typeof nothing> => {
    const isWhole = kind === 'whole';
    const after = from;
    const fromMs = kind === 'due' ? streams.searchFromMs?.() : undefined;
    const work = async (stream: string, isNext: boolean) => {
      // Protection: the relay publishes what a publisher left behind.
      if (atWork.has(stream)) return;
      if (isNext) from = stream;
      const ownTurn = committed.turnOf(stream);
      if (ownTurn !== undefined) {
        done.own += 1;
        // Otherwise the watch would report the same entries again.
        await waitAtMost(clock, slowMs, ownTurn);
        // A search would page through this process's whole backlog.
        if (stream !== '' || committed.hasUnorderedBacklog()) return;
      }
      // Entries without a stream are claimed individually, so several turns can process them
      // concurrently.
      const name = stream || Symbol();
      const turn = takeTurn(stream, signal, fromMs).finally(() => atWork.delete(name));
      atWork.set(name, turn);
      await waitAtMost(clock, slowMs, turn);
    };
    // Protection: a relay moves messages from counters to the outbox.
    const notUnloaded = await unloadDue(signal, isWhole);
    done.failed += notUnloaded;
    await forEachStream(
      parts,
      streams.dueStreams(
        clock.nowMs() - (kind === 'sweep' ? standbyRules.abandonedMs : 0),
        after,
        fromMs,
      ),
      work,
      signal,
    );
    if (!signal.aborted) from = undefined;
    if (isWhole) await Promise.all(atWork.values());
    const ended = { ...done, isLeft: done.isLeft || after !== undefined };
    done = { ...nothing };
    return ended;
  };
  return { round, committed, atWork, denials, headStart, system: parts.system };
}

type Counts = Pick<RelayTurn, 'published' | 'failed' | 'dead'>;

function add(sum: Counts, counts: Counts): void {
  for (const name of ['published', 'failed', 'dead'] as const) sum[name] += counts[name];
}
