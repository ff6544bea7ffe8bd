import { ack, type Verdict } from '../../core/delivery.ts';
import { ToolkitError, textOf } from '../../core/errors.ts';
import { attribute, streamSourceOf } from '../../core/message.ts';
import type { Stored, SweepPlaces } from '../../core/ports.ts';
import { type Formatted, refuseUnreadable } from '../../core/records.ts';
import { forEachConcurrently, requestTimeLimit, untilClose } from '../../core/time.ts';
import { waitFor } from '../../core/wait.ts';
import { limitImmediateRetries } from '../../execution/scheduling/immediate-retries.ts';
import { type Cursor, cursorKeyOf } from '../cursor.ts';
import { arrivalOf, blockedRetryMs, decideSequence, restOfWaitMs } from '../decide.ts';
import { noDirective, outsidePauseMs } from '../directives/decide.ts';
import { createCloseGap, missingMs, reportIfStuck } from '../gaps/gaps.ts';
import { isLateMessage, runParkedLateMessage } from '../gaps/late-messages.ts';
import type { FifoLayer } from '../options.ts';
import { nextAsideCheckMs } from '../restore/decide-restore.ts';
import { createMisplaced, type Redeliver } from '../restore/misplaced.ts';
import { otherNameOf } from '../restore/origins.ts';
import type { Turn } from '../run/run.ts';
import type { Drain, TakeTurn } from '../run/turn.ts';
import type { StreamPosition } from '../store.ts';
import { isAsideName } from '../stream-names.ts';
import { conflictWithPassed, deadLetterOfLost } from './conflicts.ts';
import { createDuplicateCheck } from './parked-duplicates.ts';
import type { Guard } from './waiting.ts';

/**
 * The counts of one sweep: messages run, obsolete parked messages removed, streams with a gap, and
 * blocked streams.
 */
export type Sweep = {
  readonly run: number;
  readonly removed: number;
  readonly gaps: number;
  readonly blocked: number;
};

/** How many streams a sweep checks concurrently. */
const streamsAtOnce = 16;
/** The sweep does not wait for a handler that takes longer. */
const streamMs = 60_000;
/** The shortest delay after a run that ended with a nack. */
const afterNackMs = 1_000;

/** Longer than the interval of the duplicate check. */
const lookAheadMs = 86_400_000;

/** A command may still unblock the stream after its lease has expired. */
const waitsForOperator = (cursor: Stored<Cursor> | undefined): boolean =>
  Boolean(cursor?.record.blocked) &&
  cursor?.record.blocked?.untilMs === undefined &&
  !cursor?.record.runId;

type Listed = StreamPosition & Formatted & { readonly dueAtMs: number };
type Found = { -readonly [Name in keyof Sweep]: Sweep[Name] };

/**
 * Runs parked messages that were left behind because a process crashed after completing their
 * predecessor (protocol 4.10). Parked messages are acked, so Pub/Sub will not redeliver them, and
 * without a sweep their stream would stall.
 *
 * @returns a function that sweeps one stream, or all streams that are due
 */
export function createSweep(
  layer: FifoLayer,
  take: TakeTurn,
  drain: Drain,
  redeliver: Redeliver,
): (stream?: string, slots?: SweepPlaces) => Promise<Sweep> {
  const { consumer, store, clock, gapTimeoutMs, sweepAfterMs, owns } = layer;
  const { log, count } = layer.telemetry;
  const closeGap = createCloseGap(layer);
  const duplicates = createDuplicateCheck(layer);
  const misplaced = createMisplaced(layer, redeliver);
  /** The stream at which the last sweep was interrupted. The next sweep continues after it. */
  let from: string | undefined;
  /** These options may have been deployed to free streams that an earlier process left blocked. */
  let looksAhead = layer.onPoison === 'retry' || layer.onNewEpoch === 'follow';

  async function* dueStreams(): AsyncIterable<Listed> {
    const nowMs = clock.nowMs();
    for await (const lowest of store.due(consumer, nowMs + (looksAhead ? lookAheadMs : 0), from))
      if (lowest.dueAtMs <= nowMs) yield lowest;
      else if (await isResting(lowest)) yield lowest;
  }
  const isResting = async ({ stream, dueAtMs }: Listed): Promise<boolean> =>
    dueAtMs > clock.nowMs() + blockedRetryMs(Number.POSITIVE_INFINITY) &&
    waitsForOperator(await store.get(cursorKeyOf(consumer, stream)));

  const isForeign = async (position: StreamPosition): Promise<boolean> => {
    if (!owns) return false;
    const { parked } = await store.look(cursorKeyOf(consumer, position.stream), position);
    return parked !== undefined && !(await owns(position, parked));
  };

  const limitDelay = limitImmediateRetries(log);
  /** The rest of the back-off of a message that keeps asking for an immediate retry. */
  const extraWaitMs = (
    { stream, seq }: StreamPosition,
    cursor: Stored<Cursor> | undefined,
  ): number => {
    const restMs = restOfWaitMs(cursor);
    if (restMs === undefined || restMs > 0 || cursor?.record.last !== seq - 1) return 0;
    const elapsedMs = cursor.nowMs - cursor.writtenAtMs;
    return limitDelay(`${stream} ${seq}`, cursor.record.rev, restMs + elapsedMs) - elapsedMs;
  };

  /**
   * Sets the stream's timer if it leaves a message that is runnable, or that waits only for time to
   * pass.
   */
  const sweepStream = async (
    stream: string,
    found: Found,
    bounds: Pick<Guard, 'context' | 'mayContinue'>,
    listed?: Listed,
  ): Promise<void> => {
    const wakeIn = async (waitMs: number): Promise<void> => {
      if ((await layer.wake?.(stream, waitFor(waitMs))) === false)
        throw new ToolkitError('STORE_UNAVAILABLE', 'stream timer not stored');
    };
    /**
     * Runs without a guard delivery, since Pub/Sub will not redeliver a parked message. Resolves to
     * false if it has set the timer.
     */
    const run = async (position: StreamPosition, turn?: Turn): Promise<boolean> => {
      const answers: Verdict[] = [];
      const settle = (verdict: Verdict) => void answers.push(verdict);
      const count = await drain(
        { ...bounds, position: { ...position, seq: 0 }, verdict: ack('parked'), settle },
        turn,
      );
      found.run += count;
      const last = answers.at(-1);
      if (last?.kind !== 'nack' || !bounds.mayContinue()) return true;
      const askedMs = last.retryAfterMs ?? 0;
      const waitMs = limitDelay(`${stream} ${position.seq}`, clock.monotonicMs(), askedMs);
      await wakeIn(Math.max(waitMs, afterNackMs));
      return false;
    };
    while (bounds.mayContinue()) {
      const lowest = await store.lowest(consumer, stream);
      // Protection: a sweep runs parked messages that were left behind.
      if (!lowest) return;
      const { parkedAtMs, ...position } = lowest;
      const { cursor, parked } = await store.look(cursorKeyOf(consumer, stream), position);
      // A run has taken it since the first read.
      if (!parked || (owns && !(await owns(position, parked)))) return;
      if (isAsideName(stream) && stream !== parked.attributes[attribute.stream]) {
        const { moved, unmoved } = await misplaced.fromAside(stream, bounds);
        found.run += moved;
        if (!bounds.mayContinue()) break;
        if (unmoved === 0) return;
        const dueAtMs = Math.max(parkedAtMs, streamSourceOf(parked)?.late?.untilMs ?? 0);
        if (clock.nowMs() - dueAtMs >= gapTimeoutMs)
          log.error(
            { stream },
            "messages from after a restore of their publisher's database still wait",
          );
        const ageMs = clock.nowMs() - parkedAtMs;
        const inMs = nextAsideCheckMs({ ageMs, hasProgress: moved > 0 }, sweepAfterMs);
        if (inMs !== undefined) await wakeIn(inMs);
        return;
      }
      // The cursor under the stream's own name may have expired while a further origin began.
      if (!cursor && (await otherNameOf(layer, position, parked, undefined))) {
        if (await misplaced.toOtherName(position, bounds)) continue;
        return;
      }
      const waitingMs = outsidePauseMs(
        missingMs(cursor, clock.nowMs() - parkedAtMs),
        layer.directive?.() ?? noDirective,
        clock.nowMs(),
      );
      const extraMs = extraWaitMs(position, cursor);
      if (extraMs > 0) return await wakeIn(extraMs);
      const taken = await take(position, parked, 0, { cursor, isParked: true, waitingMs });
      const sinceMs = Math.min(parkedAtMs, parked.publishTimeMs ?? parkedAtMs);
      const isListed = listed?.epoch === position.epoch && listed.seq === position.seq;
      const dueAtMs = isListed ? listed.dueAtMs : undefined;
      const takenAtMs = clock.monotonicMs();
      if (taken.kind !== 'turn' && duplicates.isDue(stream, sinceMs, parkedAtMs, dueAtMs))
        await duplicates.run(position, cursor?.record.round, bounds.mayContinue);
      const checkMs = Math.floor(clock.monotonicMs() - takenAtMs);
      /** What is left of a wait that was read before the duplicate check. */
      const leftOf = (waitMs: number) => Math.max(waitMs - checkMs, 0);
      const checkAgainIn = async (waitMs: number): Promise<void> => {
        const inMs = Math.min(leftOf(waitMs), duplicates.nextInMs(stream, sinceMs));
        if (inMs !== sweepAfterMs) await store.postpone(position, clock.nowMs() + inMs);
      };
      const isStopped = ['early', 'blocked', 'newEpoch', 'waiting', 'backOff'].includes(taken.kind);
      // Protection: a stream that waits does not hold up another origin's messages.
      if (isStopped && cursor?.record.source) await misplaced.fromLaterEpochs(position, bounds);
      switch (taken.kind) {
        case 'elsewhere':
          if (await misplaced.toOtherName(position, bounds)) continue;
          return;
        case 'aside':
          if (await misplaced.toAside(position)) continue;
          return;
        case 'turn':
          // The last run has crashed, so this one may not live to report the stream.
          if (cursor?.record.runId) reportIfStuck(layer, stream, cursor);
          if (await run(position, taken.turn)) continue;
          return;
        case 'old':
        case 'lost': {
          if (isLateMessage(layer, taken.cursor, position)) {
            const verdict = await runParkedLateMessage(layer, position, bounds.context);
            if (verdict?.kind !== 'nack') continue;
            await run(position);
            return await wakeIn(Math.max(verdict.retryAfterMs ?? sweepAfterMs, afterNackMs));
          }
          // The cursor may have skipped thousands of parked messages, so the next message does not
          // wait for their cleanup.
          const beside = run({ ...position, epoch: cursor?.record.epoch ?? position.epoch });
          try {
            for (
              let passed: StreamPosition | undefined = position;
              passed && bounds.mayContinue();
              passed = await store.lowest(consumer, stream)
            ) {
              if (!(await clearPassed(layer, passed))) break;
              found.removed += 1;
            }
          } finally {
            await beside;
          }
          if (await beside) continue;
          return;
        }
        case 'early': {
          // The message at the head is too large to be parked, and waits elsewhere.
          const restMs = restOfWaitMs(cursor) ?? 0;
          if (restMs > 0) return await checkAgainIn(restMs);
          found.gaps += 1;
          if (taken.hasPassed) return;
          if (waitingMs < gapTimeoutMs) return reportIfStuck(layer, stream, cursor);
          if (taken.isUndecided)
            return log.warn(
              { stream, waitingMs },
              'a stream waits until the backlog of its subscription is delivered',
            );
          count('ptk.fifo.gaps');
          const gap = await closeGap(
            { ...position, seq: position.seq - taken.delta + 1 },
            position.seq,
            waitingMs,
            streamSourceOf(parked),
          );
          if (gap === 'closed') continue;
          return await checkAgainIn(gap);
        }
        case 'backOff':
          reportIfStuck(layer, stream, cursor);
          await wakeIn(leftOf(taken.retryAfterMs));
          return await checkAgainIn(Math.min(taken.retryAfterMs, gapTimeoutMs));
        case 'waiting':
          await wakeIn(leftOf(taken.retryAfterMs));
          return await checkAgainIn(taken.retryAfterMs);
        case 'renamed':
          found.blocked += 1;
          return log.warn(
            { stream, formerName: taken.formerName },
            'stream waits for the messages that are parked under its former name',
          );
        case 'blocked':
        case 'newEpoch':
          found.blocked += 1;
          if (taken.kind === 'blocked' && taken.retryAfterMs !== undefined)
            return await checkAgainIn(taken.retryAfterMs);
          if (!waitsForOperator(cursor)) return;
          // Only the duplicate check brings a sweep back.
          await checkAgainIn(Number.POSITIVE_INFINITY);
          // A command may have unblocked the stream since the cursor was read.
          if ((await store.get(cursorKeyOf(consumer, stream)))?.version !== cursor?.version)
            await store.postpone(position, clock.nowMs());
          return;
        default:
          // The run that holds the stream may have crashed.
          await wakeIn(leftOf(taken.retryAfterMs));
          return reportIfStuck(layer, stream, cursor);
      }
    }
    await wakeIn(0);
  };

  return async (only, slots) => {
    const found = { run: 0, removed: 0, gaps: 0, blocked: 0 };
    const { signal, inPlace }: SweepPlaces = slots ?? {
      signal: new AbortController().signal,
      inPlace: async (work) => void (await work()),
    };
    // A sweep of one stream, or without concurrency slots, has the time limit of a request. The
    // stream's timer continues a long backlog.
    const hasTime = slots && only === undefined ? () => true : requestTimeLimit(clock);
    const mayContinue = () => (slots?.mayBegin?.() ?? true) && hasTime() && !signal.aborted;
    if (only !== undefined) {
      await sweepStream(only, found, { context: { signal }, mayContinue });
      return found;
    }
    let isLeft = false;
    const look = async (lowest: Listed): Promise<void> => {
      const { stream } = lowest;
      from = stream;
      const hasTurn = requestTimeLimit(clock);
      const bounds = { context: { signal }, mayContinue: () => mayContinue() && hasTurn() };
      try {
        // If this version postponed a message in a newer format, the newer version would never find
        // it due.
        refuseUnreadable(lowest, 'the lowest parked message');
        // If this sweep postponed another subscription's stream, that one's own sweep might never
        // find it due.
        if (await isForeign(lowest)) return;
        // Postpone first, so that a stream that crashes this process cannot keep the next sweep
        // from reaching other streams.
        await store.postpone(lowest, clock.nowMs() + sweepAfterMs);
        await sweepStream(stream, found, bounds, lowest);
        isLeft ||= !hasTurn();
      } catch (error) {
        log.error({ stream, reason: textOf(error) }, 'stream not swept');
      }
    };
    /**
     * Resolves once the sweep can move to another stream. A slower handler keeps its concurrency
     * slot until it ends.
     */
    const lookOrLeave = (lowest: Listed): Promise<void> =>
      new Promise((resolve, reject) => {
        const timedLook = () => look(lowest).finally(clock.after(streamMs, resolve, untilClose));
        inPlace(timedLook).then(resolve, reject);
      });
    do {
      // The streams before `from` come in the next round.
      isLeft = from !== undefined;
      await forEachConcurrently(streamsAtOnce, dueStreams(), lookOrLeave, mayContinue);
      if (mayContinue()) from = undefined;
    } while (isLeft && mayContinue());
    looksAhead &&= !mayContinue();
    return found;
  };
}

/**
 * Removes a parked message that the cursor has passed, and dead-letters it if it was never handled.
 * A replay may park the message again at any time, so only the version that was read together with
 * the cursor is removed.
 * @returns whether there was such a message
 */
export async function clearPassed(layer: FifoLayer, position: StreamPosition): Promise<boolean> {
  const { consumer, store, deadLetters, startAt } = layer;
  const { cursor, parked, parkedVersion } = await store.look(
    cursorKeyOf(consumer, position.stream),
    position,
  );
  if (!parked || isLateMessage(layer, cursor?.record, position)) return false;
  const decision = decideSequence(
    cursor,
    arrivalOf(parked, position),
    { runId: '', leaseMs: 0, by: 0 },
    startAt,
  );
  if (decision.kind !== 'old' && decision.kind !== 'lost') return false;
  // An older epoch may be that of another origin.
  if (await otherNameOf(layer, position, parked, cursor?.record)) return false;
  const letter =
    decision.kind === 'lost' && (await deadLetterOfLost(layer, decision, cursor?.record, parked));
  // Protection: a parked message that a reset passes becomes a dead letter.
  if (letter) await deadLetters.publish(parked, letter);
  const conflict =
    decision.kind === 'old' && (await conflictWithPassed(layer, cursor?.record, position, parked));
  if (conflict) await deadLetters.publish(parked, conflict);
  await store.unpark(position, parkedVersion);
  return true;
}
