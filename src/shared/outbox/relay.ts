import { createDenials, deniedMs } from '../core/denials.ts';
import { type DueWork, type RunningWork, startDueWork } from '../core/due-work.ts';
import { textOf } from '../core/errors.ts';
import { checkParts } from '../core/guards.ts';
import { readOptions } from '../core/options.ts';
import type { Clock } from '../core/ports.ts';
import { atOnce, inTimeOf, requestRunMs, timed, within } from '../core/time.ts';
import { createUnloading } from './carrying.ts';
import { standbyRules } from './decide.ts';
import { createHeadStart, type OwnOutbox } from './head-start.ts';
import { outboxOptions } from './options.ts';
import { createMarker, patientPublisher, slowMs } from './publishing.ts';
import { createStreamRelay, createUnorderedRelay, type RelayParts, type RelayTurn } from './relay-turns.ts';
import type { Standby } from './standby.ts';

/**
 * What a pass did. `failed` are requests that will be tried again, `dead` messages that were refused for good. `streams` were worked on; those that
 * another relay holds or that back off do not count.
 */
export type RelayPass = { readonly published: number; readonly failed: number; readonly dead: number; readonly streams: number };

/** Streams that one pass works on at a time. */
const streamsAtOnce = 16;
/** A watch of the counters that has failed is not opened again for this long. */
const counterRetryMs = 30_000;

/**
 * Publishes what dead publishers and transactions left: one pass over the streams with due entries, several at a time, each in order of
 * number (protocol 3.6), until nothing is left. Any number of relays may run.
 *
 * @returns a pass; once its signal aborts it ends what is in flight and begins nothing more, and without one after half a minute, as a request does
 *   @throws STORE_UNAVAILABLE when what is due cannot be read
 * @example
 * const leases = firestoreRecordStore<RelayLease>(db, system.clock, 'ptk-relays');
 * const relay = createRelay({ streams: firestoreStreamStore(db, system.clock), leases, publisher: pubsubPublisher(pubsub), system, log });
 * const { published, failed } = await relay();
 */
export function createRelay(parts: RelayParts): (how?: { readonly signal?: AbortSignal }) => Promise<RelayPass> {
  const { round } = createRounds(parts);
  return async ({ signal } = {}) => {
    const late = new AbortController();
    const cancel = parts.system.clock.after(requestRunMs, () => late.abort());
    const over = signal ?? late.signal;
    const pass = { published: 0, failed: 0, dead: 0, streams: 0 };
    try {
      for (;;) {
        const { isLeft, streams, ...counts } = await round(over, true);
        add(pass, counts);
        pass.streams = Math.max(pass.streams, streams);
        if (!isLeft || over.aborted) return pass;
      }
    } finally {
      cancel();
    }
  };
}

/** Its `stop` also gives its streams free. */
export type RunningRelay = RunningWork;

/**
 * A relay that runs until it is stopped. It makes round after round while it publishes something. Then it rests until the store tells that the next
 * entry is due (`StreamStore.watch`), and at most for `relayPollMs`. It leaves the entries of a topic that it is denied to other relays.
 *
 * @param parts with `onPass`, which hears of each pass that did something; `idlePollMs`, the longest rest while nothing is due (by default
 *   `relayPollMs`); `watchesCounters`, with which the store also wakes it for compact streams; and `own`, what this process has written: with it, an
 *   entry for a topic that this process has never used is left to its writer for 2 s
 * @example
 * const relay = startRelay({ streams, leases, publisher: pubsubPublisher(pubsub), system, log });
 * process.once('SIGTERM', () => void relay.stop());
 */
export function startRelay(
  parts: RelayParts & {
    readonly onPass?: (pass: RelayPass) => void;
    readonly idlePollMs?: number;
    readonly watchesCounters?: boolean;
    readonly own?: OwnOutbox;
    /** Set by `connect`. */
    readonly standby?: Standby;
  },
): RunningRelay {
  const { streams, system, log, onPass } = parts;
  const { relayPollMs } = readOptions(outboxOptions, parts.options);
  const { idlePollMs = relayPollMs, watchesCounters, standby } = parts;
  const { round, hasAbandoned, atWork, denials } = createRounds(parts, parts.own);
  const { clock } = inTimeOf(streams, system);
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
      if (standby?.isOn()) {
        hasUnfinished = false;
        if (!(await hasAbandoned(signal))) return false;
        standby.needed();
      }
      const { isLeft: _, held, ...done } = await round(signal);
      standby?.passed({ ...done, held });
      hasUnfinished = held + done.failed > 0;
      const moved = done.published + done.dead;
      if (moved + done.failed > 0) onPass?.(done);
      return moved > 0;
    },
    watch: standby?.watching(watch, () => clock.nowMs()) ?? watch,
    pollMs,
    recheckMs: relayPollMs,
    clock,
    log,
  });
  return {
    async stop() {
      await work.stop();
      counters?.stop();
      await Promise.all(atWork.values());
    },
  };
}

/**
 * Watches entries and carried groups. The watch of the counters stays open between rests, because opening it costs a read. Its first report of a group
 * ends it: every further change of a busy counter would cost one too.
 */
function createCounterWatch(streams: RelayParts['streams'], clock: Clock): { readonly watch: DueWork['watch']; stop(): void } {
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
      if (clock.monotonicMs() >= retryAtMs) stopCounters ??= streams.watchCounters?.(fromMs, onCounter, onCounterError);
      return () => {
        onGroup = undefined;
        stopEntries();
      };
    },
  };
}

/** @returns `round` runs one round, in which each stream with due entries has one turn; `atWork`: turns that are not over */
function createRounds(given: RelayParts, own?: OwnOutbox) {
  checkParts('a relay', given, { streams: 'streams', leases: 'records', publisher: 'publisher', system: 'system', log: 'log' });
  const { log } = given;
  const system = inTimeOf(given.streams, given.system);
  const { handoffMs, storeTimeoutMs, stubTtlSeconds } = readOptions(outboxOptions, given.options);
  const streams = timed(given.streams, system.clock, storeTimeoutMs);
  const mark = createMarker(streams, stubTtlSeconds * 1000);
  const denials = createDenials(system.clock);
  const headStart = own && createHeadStart(own, system.clock);
  const publisher = patientPublisher(headStart?.observing(given.publisher) ?? given.publisher, system);
  const parts = { ...given, streams, system, denials, headStart, publisher };
  const relayStream = createStreamRelay(parts, mark);
  const relayUnordered = createUnorderedRelay(parts, mark);
  const unloadDue = createUnloading({ streams, clock: system.clock, log, handoffMs });

  /** The stream at which the last round was when it was cut off; the next round begins behind it, so that each stream has its turn. */
  let from: string | undefined;
  const atWork = new Map<string | symbol, Promise<void>>();
  /** `held`: streams with due entries that another relay holds, or that back off. */
  const nothing = { published: 0, failed: 0, dead: 0, streams: 0, held: 0, isLeft: false };
  /** Of the turns that ended since the last round did. */
  let done = { ...nothing };

  const takeTurn = async (stream: string, signal: AbortSignal) => {
    // A stream that cannot be worked on now holds up no other.
    const turn = await (stream === '' ? relayUnordered(signal) : relayStream(stream, signal)).catch((error: unknown) => {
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

  /** @param isWhole whether it waits for every turn; else one that takes long goes on beside the next rounds */
  const round = async (signal: AbortSignal, isWhole = false): Promise<typeof nothing> => {
    const after = from;
    const work = async (stream: string) => {
      if (atWork.has(stream)) return;
      from = stream;
      // Entries without a stream are claimed one by one, so that several turns may be at them.
      const name = stream || Symbol();
      const turn = takeTurn(stream, signal).finally(() => atWork.delete(name));
      atWork.set(name, turn);
      await within(system.clock, slowMs, 'SERVICE_UNAVAILABLE', 'a turn', turn).catch(() => {});
    };
    const notUnloaded = await unloadDue(signal, isWhole);
    done.failed += notUnloaded;
    await atOnce(streamsAtOnce, streams.dueStreams(system.clock.nowMs(), after), work, () => !signal.aborted);
    if (!signal.aborted) from = undefined;
    if (isWhole) await Promise.all(atWork.values());
    const ended = { ...done, isLeft: done.isLeft || after !== undefined };
    done = { ...nothing };
    return ended;
  };
  /** Whether an entry has been due for so long that its writer is not publishing it. */
  const hasAbandoned = async (signal: AbortSignal): Promise<boolean> => {
    await unloadDue(signal, false);
    for await (const _ of streams.dueStreams(system.clock.nowMs() - standbyRules.abandonedMs)) return true;
    return false;
  };
  return { round, hasAbandoned, atWork, denials };
}

type Counts = Pick<RelayTurn, 'published' | 'failed' | 'dead'>;

function add(sum: Counts, counts: Counts): void {
  for (const name of ['published', 'failed', 'dead'] as const) sum[name] += counts[name];
}
