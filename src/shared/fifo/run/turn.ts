import { nack, nackRunningDuplicate, type Verdict, verdictOfError } from '../../core/delivery.ts';
import { errorCodeOf, textOf } from '../../core/errors.ts';
import { Lease } from '../../core/lease.ts';
import { attribute, type Message } from '../../core/message.ts';
import type { Stored } from '../../core/ports.ts';
import { refuseUnreadable, settledGet, settledPut } from '../../core/records.ts';
import { pause } from '../../core/time.ts';
import { createTimedOutClaims } from '../../core/timed-out-claims.ts';
import { waitFor } from '../../core/wait.ts';
import { claimLeaseMs } from '../../dedup/decide.ts';
import { inPhase, phaseOfRun } from '../../execution/decide.ts';
import {
  type Cursor,
  cursorKeyOf,
  cursorOf,
  highestTouchedSequence,
  isSmall,
  originOf,
  resumed,
  withLeaseReleased,
} from '../cursor.ts';
import { sweepSoon } from '../cursor-access.ts';
import {
  type Arrival,
  arrivalOf,
  decideSequence,
  type FifoDecision,
  guardedMs,
  isShortBackOff,
  streamLeaseRemainingMs,
} from '../decide.ts';
import { schemaAttribute, skipRefused } from '../gaps/refused.ts';
import type { FifoLayer } from '../options.ts';
import type { Guard } from '../parking/waiting.ts';
import { replayStepBeforeRun, withSearchEnded } from '../replay/decide-replay.ts';
import { confirmsRestore } from '../restore/decide-restore.ts';
import { meetNewEpoch, unfinishedFormerNameOf, warnOfShortRetention } from '../restore/epochs.ts';
import { continueForgotten, createCursor, otherNameOf } from '../restore/origins.ts';
import { type ParkReason, parkedFor, type StreamPosition } from '../store.ts';
import { asideNameOf } from '../stream-names.ts';
import {
  continueLater,
  crashLimitOf,
  phaseOfNextRun,
  type RunStream,
  type Turn,
  withClockRevision,
} from './run.ts';

/** The leased stream, or the reason why the message cannot run now. */
export type TurnTaken =
  | { readonly kind: 'turn'; readonly turn: Turn }
  | Exclude<
      FifoDecision,
      { kind: 'process' | 'unstarted' | 'early' | 'old' | 'lost' | 'otherOrigin' }
    >
  | (Extract<FifoDecision, { kind: 'old' | 'lost' }> & { readonly cursor: Cursor | undefined })
  /** Earlier messages are parked under the name that the stream had before it expired. */
  | { readonly kind: 'renamed'; readonly formerName: string }
  /** The message has its cursor under another name. */
  | { readonly kind: 'elsewhere'; readonly stream: string }
  /**
   * `hasPassed`: the cursor was just moved, by a skip or a replay. `isUndecided`: the next sequence
   * number may be skipped later. `isHeld`: a run holds the stream.
   */
  | {
      readonly kind: 'early';
      readonly delta: number;
      readonly hasPassed?: boolean;
      readonly isUndecided?: boolean;
      readonly isHeld: boolean;
    };

export type TakeTurn = (
  position: StreamPosition,
  message: Message,
  /** The sequence number of the delivery on whose behalf the stream is held; 0 for none. */
  by: number,
  /** What the caller has just read. */
  seen?: {
    readonly cursor: Stored<Cursor> | undefined;
    readonly isParked: boolean;
    readonly waitingMs?: number;
  },
) => Promise<TurnTaken>;

/** @returns the message that was already parked at the position */
export function park(
  { store, deliveries, clock, sweepAfterMs }: FifoLayer,
  { position, message }: Pick<Turn, 'position' | 'message'>,
  reason: ParkReason,
) {
  deliveries.parks(position);
  return store.park(parkedFor(position, message, reason, clock.nowMs(), sweepAfterMs));
}

/**
 * Tries to lease a stream for a message. After a lost race, decides again based on what the winner
 * wrote.
 */
export function createTakeTurn(layer: FifoLayer): TakeTurn {
  const { consumer, store, peers, clock, log, leaseMs, startAt } = layer;
  const timedOutClaims = createTimedOutClaims<Cursor>(layer, log, (cursor, writeId) =>
    cursor.runId === ''
      ? undefined
      : {
          record: { ...withLeaseReleased({ ...cursor, runId: writeId }), rev: cursor.rev + 1 },
          keepMs: 'forever',
        },
  );

  /**
   * With `startAt: 'firstSeen'`, waits briefly and starts at the lowest sequence number received,
   * because messages may arrive out of order. Each message is parked first so that other deliveries
   * can see it.
   */
  const start = async (position: StreamPosition, message: Message): Promise<void> => {
    await park(layer, { position, message }, 'start').catch((error: unknown) => {
      // Other deliveries cannot see a message that is too large to park, but this delivery still
      // sees them.
      if (errorCodeOf(error) !== 'MESSAGE_TOO_LARGE') throw error;
    });
    await pause(clock, layer.startSettleMs);
    const parked = await store.lowest(consumer, position.stream);
    const lowest =
      parked && (parked.epoch - position.epoch || parked.seq - position.seq) < 0
        ? parked
        : position;
    // The first write wins.
    await createCursor(layer, lowest);
    log.info(
      { stream: position.stream, epoch: lowest.epoch, seq: lowest.seq },
      'stream starts at the first sequence number seen',
    );
  };

  /** @returns whether the cursor must be read again */
  const resumeIfConfirmed = async (
    stream: string,
    current: Stored<Cursor>,
    { source }: Arrival,
  ) => {
    const key = cursorKeyOf(consumer, stream);
    const cursor = cursorOf(current.record, 'of the stream');
    if (!confirmsRestore(cursor, source) || streamLeaseRemainingMs(current) > 0) return false;
    await sweepSoon(layer, stream);
    await settledPut(layer, key, resumed(cursor, peers.newId()), current.version, 'forever');
    return true;
  };

  /** Messages from after the restore may have been set aside while they waited for this one. */
  const reportRestore = async ({ stream, epoch, seq }: StreamPosition, before?: Cursor) => {
    log.warn(
      { stream, epoch, seq, last: before?.last },
      "the publisher's database was restored; the stream continues with the first message after the restore",
    );
    await layer.wake?.(asideNameOf(stream), waitFor(0));
  };

  return async (position, message, by, seen) => {
    const key = cursorKeyOf(consumer, position.stream);
    const taking = {
      runId: peers.newId(),
      leaseMs: claimLeaseMs(leaseMs, crashLimitOf(layer) === 1, layer.dedup.rowLocks?.leaseMs()),
      by,
      nowMs: clock.nowMs(),
      backOffMs: layer.plan.streamBackOffMs,
      maxAttempts: crashLimitOf(layer),
      retriesBlockedAfter: layer.onPoison === 'retry' ? layer.maxAttempts : undefined,
    };
    const arrival = arrivalOf(message, position);
    let current = seen
      ? seen.cursor
      : (layer.deliveries.lastCursorFor(position.stream, arrival) ??
        (await settledGet(layer, key)));
    let hasPassed = false;
    for (;;) {
      peers.onCursor(current);
      // A run that never started holds no lease and does not count as an attempt.
      if (current?.record.runId && timedOutClaims.has(key, current.record.runId))
        current = { ...current, record: { ...current.record, runId: '' } };
      const stream =
        current && !isCursorOf(current.record, arrival)
          ? await otherNameOf(layer, position, message, current.record)
          : undefined;
      if (stream !== undefined) return { kind: 'elsewhere', stream };
      if (current?.record.blocked && (await resumeIfConfirmed(position.stream, current, arrival))) {
        current = await settledGet(layer, key);
        hasPassed = true;
        continue;
      }
      const decision = decideSequence(current, arrival, taking, startAt);
      if (
        decision.kind === 'early' &&
        schemaAttribute in message.attributes &&
        (await skipRefused(layer, position, current, arrival.source?.origin))
      ) {
        current = await settledGet(layer, key);
        continue;
      }
      switch (decision.kind) {
        case 'process': {
          const expected = current?.version ?? 'absent';
          const step =
            current?.record.replay &&
            replayStepBeforeRun(current, arrival, layer.directive?.().replay, taking.runId);
          if (step?.kind === 'waiting') return step;
          if (step) {
            const put = await settledPut(layer, key, step.write, expected, 'forever');
            if (put.kind === 'lost') break;
            const delta = position.seq - step.write.last;
            return { kind: 'early', delta, hasPassed: true, isHeld: false };
          }
          const { write } = decision;
          const mayFollowExpiry = arrival.source?.retentionDays && write.last < write.start;
          if (mayFollowExpiry) warnOfShortRetention(layer, arrival);
          const formerName =
            mayFollowExpiry && (await unfinishedFormerNameOf(layer, arrival, message));
          // Protection: a stream that changes its name waits for its earlier messages.
          if (formerName) return { kind: 'renamed', formerName };
          const cursor = withClockRevision(layer, {
            ...inPhase(write, phaseOfRun(write) ?? phaseOfNextRun(layer)),
            ...(current && withSearchEnded(current.record)),
          });
          const put = await settledPut(layer, key, cursor, expected, 'forever').catch(
            (error: unknown) => {
              if (errorCodeOf(error) === 'STORE_UNAVAILABLE')
                timedOutClaims.releaseIfApplied(key, cursor, expected);
              throw error;
            },
          );
          if (put.kind === 'lost') {
            current = put.current;
            continue;
          }
          const lease = new Lease(layer, log, { ...put, key, record: cursor, keepMs: 'forever' });
          if (decision.isRewound) await reportRestore(position, current?.record);
          const touched = Math.max(
            highestTouchedSequence(current?.record ?? {}),
            cursor.commanded ?? 0,
          );
          const readAtMs = current?.nowMs ?? 0;
          const isParked = seen?.isParked ?? false;
          return {
            kind: 'turn',
            turn: { position, message, lease, cursor, touched, readAtMs, isParked },
          };
        }
        case 'unstarted':
          await start(position, message);
          break;
        case 'early': {
          if (!current && (await continueForgotten(layer, position, message))) break;
          const outcome = await layer.passOver?.attempt(position, current, seen?.waitingMs);
          const isHeld = streamLeaseRemainingMs(current) > 0;
          if (outcome !== 'changed')
            return { ...decision, hasPassed, isHeld, isUndecided: outcome === 'undecided' };
          hasPassed = true;
          break;
        }
        case 'newEpoch':
          if (!current) return decision;
          if ((await meetNewEpoch(layer, position, arrival, current, seen?.waitingMs)) === 'waits')
            return decision;
          break;
        case 'otherOrigin':
          // Only a message that was edited by hand names another origin than its parked position.
          return { kind: 'elsewhere', stream: message.attributes[attribute.stream] ?? '' };
        case 'old':
        case 'lost': {
          const retryAfterMs = by === position.seq ? guardedMs(current, position) : 0;
          if (retryAfterMs > 0) return { kind: 'own', retryAfterMs };
          return { ...decision, cursor: current?.record };
        }
        default:
          return decision;
      }
      current = await settledGet(layer, key);
    }
  };
}

const isCursorOf = (cursor: Cursor, { epoch, source }: Arrival): boolean =>
  // Protection: a cursor without an origin takes the first origin of its epoch.
  cursor.epoch === epoch && (!source || (originOf(cursor) ?? source.origin) === source.origin);

/**
 * Runs a stream from a turn on, then the parked messages that follow, and settles the guard.
 * Resolves to the number of messages run.
 */
export type Drain = (guard: Guard, turn?: Turn) => Promise<number>;

/**
 * Runs a stream until no runnable message is left. Parked messages are acked, so Pub/Sub will not
 * redeliver them, and after a run the next one may be parked with no delivery to run it. The guard
 * therefore stays unacked until a read shows that this is not so. If the process crashes first, the
 * guard is redelivered and checks again.
 */
export function createDrain(layer: FifoLayer, take: TakeTurn, run: RunStream): Drain {
  const { consumer, store, system, leaseMs, plan, passOver, log, deliveries, peers } = layer;

  /**
   * While the stream was held, a message could not skip the unreachable sequence numbers before it,
   * and was parked.
   */
  const passTowardsParked = async (
    head: StreamPosition,
    cursor: Stored<Cursor>,
  ): Promise<boolean> => {
    if (!passOver?.isLikely(cursorOf(cursor.record, `of stream ${head.stream}`))) return false;
    const lowest = await store.lowest(consumer, head.stream);
    return (
      lowest?.epoch === head.epoch &&
      lowest.seq > head.seq &&
      (await passOver.attempt({ ...head, seq: lowest.seq }, cursor)) === 'changed'
    );
  };

  /**
   * Returns the next turn, or the guard's verdict if there is no next turn or another delivery
   * takes it.
   */
  const next = async (after: StreamPosition, guard: Guard): Promise<Turn | Verdict> => {
    for (let seq = after.seq + 1; ; ) {
      const position = { ...after, seq };
      const { cursor, parked } = await store.look(cursorKeyOf(consumer, after.stream), position);
      if (cursor) refuseUnreadable(cursor.record, 'the cursor of the stream');
      peers.onCursor(cursor);
      if (parked && !deliveries.mayHaveParked(position)) peers.onForeignParked(parked);
      if (!cursor || cursor.record.epoch !== after.epoch) return guard.verdict;
      if (cursor.record.last + 1 !== seq) {
        seq = cursor.record.last + 1;
        continue;
      }
      const taking = {
        runId: system.randomId(),
        leaseMs,
        by: guard.position.seq,
        backOffMs: plan.streamBackOffMs,
      };
      const decision = decideSequence(
        cursor,
        arrivalOf(parked ?? { attributes: {} }, position),
        taking,
        1,
      );
      if (decision.kind === 'own') return nackRunningDuplicate(decision.retryAfterMs);
      if (parked && decision.kind === 'backOff') {
        // The guard's redelivery then runs the parked message, sooner than a sweep would.
        if (isShortBackOff(decision.retryAfterMs))
          return continueLater(layer, guard, position, nack('inProgress', decision.retryAfterMs));
        await store.postpone(position, system.clock.nowMs() + decision.retryAfterMs);
      }
      if (!parked && decision.kind === 'process' && (await passTowardsParked(position, cursor)))
        continue;
      if (!parked && isSmall(cursor.record)) deliveries.rests(position.stream, cursor);
      if (!parked || decision.kind !== 'process') return guard.verdict;
      // A handler that began now might be stopped at once, which would count as its failure.
      if (!guard.mayContinue()) return continueLater(layer, guard, position, nack('inProgress'));
      const taken = await take(position, parked, guard.position.seq, { cursor, isParked: true });
      if (taken.kind === 'turn') return taken.turn;
      if (taken.kind === 'renamed' || taken.kind === 'waiting') return guard.verdict;
    }
  };

  return async (first, begun) => {
    let guard = first;
    let last = first.position;
    let count = 0;
    try {
      for (let turn = begun; ; ) {
        if (turn) {
          const held = turn;
          const end = await deliveries.whileRunning(held.position, () => run(held, guard));
          ({ guard, last } = end);
          count += end.count;
          if (end.stop) {
            guard.settle(end.stop);
            break;
          }
        }
        const found = await next(last, guard);
        if ('kind' in found) {
          guard.settle(found);
          break;
        }
        turn = found;
      }
    } catch (error) {
      log.warn(
        { stream: last.stream, reason: textOf(error) },
        'could not check for remaining parked messages',
      );
      guard.settle(verdictOfError(error));
    }
    // If sequence numbers can be skipped, the next delivery may not have the next sequence number.
    deliveries.wake(last.stream, (passOver && deliveries.lowestAfter(last)) ?? last.seq + 1);
    if (peers.exist()) deliveries.handOver(last.stream);
    return count;
  };
}
