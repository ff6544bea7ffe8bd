import { BoundedCache } from '../core/bounded-cache.ts';
import {
  ack,
  type Context,
  type DeadLetter,
  type Handler,
  nack,
  nackRunningDuplicate,
  nackWithWait,
  neverThrowing,
  telemetry,
  type Verdict,
  type VerdictHandler,
} from '../core/delivery.ts';
import { errorCodeOf } from '../core/errors.ts';
import { checkHandler, checkParts } from '../core/guards.ts';
import { memoized } from '../core/lazy.ts';
import {
  attribute,
  type Message,
  type SequenceRef,
  sequenceRefOf,
  streamSourceOf,
} from '../core/message.ts';
import { withGuardedObservers } from '../core/observers.ts';
import { readOptions } from '../core/options.ts';
import type { SweepPlaces } from '../core/ports.ts';
import { settledGet } from '../core/records.ts';
import { shareCalls } from '../core/shared-calls.ts';
import { withStoreTimeouts } from '../core/time.ts';
import { waitFor as waitOfMs } from '../core/wait.ts';
import { type KeyLayer, keyLayers } from '../dedup/dedup.ts';
import { withoutDedup } from '../dedup/without-dedup.ts';
import { asPublicLayer, createExecutor } from '../execution/executor.ts';
import { basicRetryPlan } from '../execution/retry-plan.ts';
import { cursorKeyOf } from './cursor.ts';
import {
  arrivalOf,
  deltaBehindRun,
  earlyRetryMs,
  haveOtherSources,
  isShortBackOff,
  streamLeaseRemainingMs,
} from './decide.ts';
import { isLateMessage, runLateMessage } from './gaps/late-messages.ts';
import { createPassOver } from './gaps/pass-over.ts';
import { type FifoLayer, type FifoParts, fifoOptions, type RuntimeFifoParts } from './options.ts';
import {
  conflictWithParked,
  conflictWithPassed,
  deadLetterOfLost,
  differsFromParked,
} from './parking/conflicts.ts';
import { clearPassed, createSweep, type Sweep } from './parking/sweep.ts';
import { createLocalDeliveries, type LocalDelivery } from './parking/waiting.ts';
import { type Redeliver, setAside } from './restore/misplaced.ts';
import { createPeers } from './run/peers.ts';
import { createRun, type RunStream, type Turn } from './run/run.ts';
import { createDrain, createTakeTurn, park, type TakeTurn, type TurnTaken } from './run/turn.ts';
import type { ParkReason, StreamPosition } from './store.ts';

export type FifoHandler = VerdictHandler & {
  /**
   * Runs parked messages that were left behind. Call it about once a minute, from a timer or a
   * scheduler (protocol 4.10).
   */
  sweep(stream?: string, slots?: SweepPlaces): Promise<Sweep>;
};

/** A message that can neither run nor be parked at its position under this name. */
type Displaced = Extract<TurnTaken, { kind: 'aside' | 'elsewhere' }>;

/** How long a process trusts that it knows the name of a further origin. Cursors can expire. */
const otherNameMs = 60_000;

/** A run is unlikely to reach a message this far ahead while the message is being parked. */
const backlogDelta = 4;

const otherNameKeyOf = (message: Message): string =>
  `${streamSourceOf(message)?.origin} ${message.attributes[attribute.epoch]} ${message.attributes[attribute.stream]}`;

/** The dependencies that a fifo layer validates when it is created. */
export const requiredFifoParts = {
  store: 'fifo',
  deadLetters: 'deadLetters',
  system: 'system',
  log: 'log',
} as const;

/**
 * Runs a handler in sequence order, one message at a time per stream across all processes. The
 * cursor advances by compare-and-set, and only after the handler has finished (protocol 4). A
 * message without a stream goes straight to the handler.
 *
 * ```ts
 * const fifo = createFifo({ consumer: 'billing', store: firestoreFifoStore(db, system.clock), system, log, deadLetters });
 * startPull({ subscription, handle: fifo(dedup(charge)), deadLetters, system, log });
 * ```
 *
 * @throws INVALID_SETTINGS here, and never while messages are handled
 */
export function createFifo(parts: FifoParts): (handle: Handler) => FifoHandler {
  checkParts('createFifo', parts, requiredFifoParts);
  parts = withGuardedObservers(parts);
  const withRun = createFifoHandler(parts);
  return (handle) => {
    checkHandler('fifo', handle);
    return asPublicLayer(
      withRun(
        createRun,
        keyLayers.get(handle) ?? withoutDedup(parts.consumer, createExecutor(parts, handle)),
      ),
    );
  };
}

/**
 * Handles a delivery in three steps. First it waits in memory for its turn, in case its predecessor
 * is about to arrive (`takeTurnHere`). If its turn does not come, the message is parked and acked
 * (`parkOrTake`). Otherwise it runs the stream while the next message is available, and is settled
 * when no work is left (`drain`).
 *
 * @returns a function that takes the runner for a leased stream, and the layer that runs each
 * message
 */
export function createFifoHandler(
  parts: RuntimeFifoParts & Pick<FifoLayer, 'fencesByCursor'>,
): (runOf: (layer: FifoLayer) => RunStream, dedup: KeyLayer) => FifoHandler {
  const {
    consumer,
    system,
    log,
    receives,
    handover,
    early = 'park',
    startAt = 1,
    onPoison = 'block',
  } = parts;
  const options = readOptions(fifoOptions, parts.options);
  const { holdMs, holdMessages } = options;
  const { clock } = system;
  const deliveries = createLocalDeliveries(clock, handover?.isInKeyOrder, parts.extensionMs);
  parts.onHolds?.(deliveries.endHolds);
  const peers = createPeers(system, early === 'park', deliveries.handOver);
  const watched = telemetry(parts);
  const store = withStoreTimeouts(parts.store, clock, options.storeTimeoutMs);
  const base: Omit<FifoLayer, 'dedup' | 'plan'> = {
    ...parts,
    ...options,
    store,
    clock,
    telemetry: watched,
    deliveries,
    peers,
    early,
    startAt,
    onPoison,
  };
  // Validate the consumer name now instead of on the first message.
  cursorKeyOf(consumer, 'any');

  /**
   * A delivery may wait in memory only while the transport has a concurrency slot left for others.
   */
  const mayWait = ({ places = Number.POSITIVE_INFINITY, signal }: Context): boolean =>
    deliveries.waiting() < Math.min(holdMessages, places - 1) && !signal.aborted;

  const placeOf = ({ epoch, sequence: seq }: SequenceRef, stream: string): StreamPosition => ({
    consumer,
    stream,
    epoch,
    seq,
  });

  const releaseFollowers = ({ position }: LocalDelivery): void => {
    if (peers.exist()) deliveries.handOver(position.stream);
  };

  /**
   * Waits up to `holdMs` for the delivery's turn. Meanwhile a local run may take the delivery and
   * settle it. With several workers it waits only for such a run, because only a poll would tell it
   * that another worker has finished the predecessor.
   */
  const takeTurnHere = async (
    take: TakeTurn,
    delivery: LocalDelivery,
    isStopped: () => boolean,
  ): Promise<TurnTaken | 'answered'> => {
    const { position, message, context } = delivery;
    const delta = peers.expectedDelta(position);
    if (delta !== undefined && !delivery.staysLocal())
      return { kind: 'early', delta, isHeld: true };
    const sinceMs = clock.monotonicMs();
    const aside = parts.bursts === 'wait' ? context.aside?.() : undefined;
    const room = () =>
      aside?.hasRoom() && delivery.isInLine() && !context.signal.aborted ? aside : undefined;
    const leftMs = () => {
      if (delivery.isHoldOver || (peers.exist() && !delivery.staysLocal())) return 0;
      if (room()) {
        const untilMs = Math.max(sinceMs, deliveries.movedAtMs(position.stream)) + holdMs;
        return Math.min(untilMs - clock.monotonicMs(), delivery.leftMs());
      }
      return mayWait(context) ? sinceMs + holdMs - clock.monotonicMs() : 0;
    };
    for (let isWoken = false; ; ) {
      // Skip the cursor read if a local run is active or the predecessor is here: that run is
      // likely to take this delivery.
      const isBehind =
        deliveries.isRunning(position) ||
        deliveries.messageOf({ ...position, seq: position.seq - 1 });
      const looks = isWoken || leftMs() <= 0 || !isBehind;
      const taken = looks ? await take(position, message, position.seq) : undefined;
      const waitMs = taken ? waitFor(taken, leftMs(), context, isStopped()) : leftMs();
      if (taken && waitMs <= 0) return taken;
      const waiting = delivery.wait(waitMs, room());
      // It has started no run, so later deliveries must not wait for it.
      if (taken) releaseFollowers(delivery);
      const woken = await waiting;
      if (woken === 'answered') return woken;
      if (aside && context.signal.aborted) {
        delivery.settle(nack('inProgress'));
        return 'answered';
      }
      isWoken = woken === 'again';
    }
  };

  /**
   * A duplicate of a run's guard delivery waits as long as the run may take. If nacked, it would be
   * redelivered immediately and exhaust the delivery attempts of the only copy that survives a
   * crash. A push cannot wait that long, because its request would time out, nor can a worker that stops.
   */
  const waitFor = (
    taken: TurnTaken,
    leftMs: number,
    context: Context,
    isStopped: boolean,
  ): number => {
    if (taken.kind === 'own' && !isStopped && context.places !== undefined && mayWait(context))
      return Math.max(leftMs, taken.retryAfterMs);
    return taken.kind === 'early' || taken.kind === 'busy' || taken.kind === 'own' ? leftMs : 0;
  };

  /**
   * Reads a stream's cursor, and its parked head if no run is going to take that message.
   * @param wasHeld the stream is then probably still held, or has passed the head
   */
  const lookAfterParking = async (head: StreamPosition, wasHeld: boolean) => {
    const key = cursorKeyOf(consumer, head.stream);
    const cursor = wasHeld ? await settledGet(base, key) : undefined;
    const isTaken =
      cursor && (streamLeaseRemainingMs(cursor) > 0 || cursor.record.last >= head.seq);
    return isTaken ? { cursor, parked: undefined } : store.look(key, head);
  };

  /** Whether a parked message is still early in a held stream, whose run will therefore find it. */
  const isBehindRun = async ({ position, message }: LocalDelivery): Promise<boolean> => {
    const progress = await store.getProgress?.(cursorKeyOf(consumer, position.stream));
    const delta = progress && deltaBehindRun(progress, arrivalOf(message, position));
    if (delta === undefined) return false;
    peers.onCursor(progress);
    peers.onBacklog(position, delta);
    return true;
  };

  /**
   * Parks the message, then rereads the cursor in case the preceding run ended in between. That run
   * does the opposite (it moves the cursor, then checks for parked messages), so at least one sees
   * the other. If the stream is free and its head is parked, this delivery runs the head. Otherwise
   * a backlog would depend on sweeps, and grow if they are short.
   *
   * @param before the result of the first read
   */
  const parkOrTake = async (
    layer: FifoLayer,
    take: TakeTurn,
    delivery: LocalDelivery,
    reason: ParkReason,
    before: TurnTaken,
  ): Promise<TurnTaken | DeadLetter | 'parked' | 'passed'> => {
    const { position, message } = delivery;
    // Protection: an early message is acked only after it is stored.
    const there = await park(layer, delivery, reason);
    if (there && haveOtherSources(arrivalOf(there, position), arrivalOf(message, position))) {
      const taken = await take(position, message, position.seq);
      // Protection: a message whose position is taken after a restore is not dropped.
      return reasonToPark(taken, message) ? { kind: 'aside' } : taken;
    }
    const conflict = there && conflictWithParked(layer, there, delivery);
    if (conflict) return conflict;
    const { delta, isHeld } = before.kind === 'early' ? before : { delta: 1, isHeld: false };
    if (isHeld && delta >= backlogDelta && (await isBehindRun(delivery))) {
      watched.count('ptk.fifo.parked', { reason });
      return 'parked';
    }
    const head = { ...position, seq: position.seq - delta + 1 };
    const { cursor, parked } = await lookAfterParking(head, isHeld);
    const taken = await take(position, message, position.seq, { cursor, isParked: true });
    if (taken.kind === 'early' && taken.isHeld) peers.onBacklog(position, taken.delta);
    else peers.forgetBacklog(position.stream);
    if (!reasonToPark(taken, message)) return taken;
    watched.count('ptk.fifo.parked', { reason });
    if (taken.kind === 'early' && taken.hasPassed) return 'passed';
    if (
      taken.kind !== 'early' ||
      taken.delta !== delta ||
      !parked ||
      streamLeaseRemainingMs(cursor) > 0
    )
      return 'parked';
    const first = await take(head, parked, position.seq, { cursor, isParked: true });
    if (first.kind !== 'turn') return 'parked';
    delivery.verdict = ack('parked');
    return first;
  };

  /** The messages of a stream that are parked together share one write of its timer. */
  const wakeNow = shareCalls<string, unknown>({
    clock,
    limits: { items: Number.POSITIVE_INFINITY, bytes: 0 },
    sizeOf: () => ({ items: 1, bytes: 0 }),
    isDueToOne: () => false,
    sendAlone: async (stream) => handover?.wakeOthers(stream),
    sendTogether(streams) {
      const wakeOnce = memoized(this.sendAlone);
      return Promise.all(streams.map(async (stream) => ({ response: await wakeOnce(stream) })));
    },
  });

  /**
   * Parks a message if a nack would leave a gap in its stream: for good, because Pub/Sub may delete
   * the message first, or for a back-off, only because this worker stops. A sweep runs the message,
   * or removes it if its sequence number is done.
   */
  const parkInsteadOfNack = async (
    layer: FifoLayer,
    delivery: LocalDelivery,
    verdict: Verdict,
  ): Promise<Verdict> => {
    const isHandedOver = verdict.reason === 'inProgress' && handover?.applies(delivery.message);
    const isExpiring = parts.isExpiring?.(delivery.message);
    if (!isHandedOver && !isExpiring) return verdict;
    try {
      // Protection: a closing worker acks a message only after parking it.
      const there = await park(layer, delivery, 'busy');
      if (there && differsFromParked(layer, there, delivery)) return verdict;
    } catch (error) {
      if (errorCodeOf(error) !== 'MESSAGE_TOO_LARGE') throw error;
      return verdict;
    }
    // Protection: a closing worker sets the timer of a stream that it parks.
    const hasTimer = isHandedOver && (await wakeNow(delivery.position.stream)) !== false;
    return hasTimer || isExpiring ? ack('parked') : verdict;
  };

  return (runOf, dedup) => {
    const plan = parts.plan ?? {
      ...basicRetryPlan,
      backOff: parts.retry,
      keyAttempts: dedup.rules.options?.maxAttempts ?? 0,
      streamAttempts: options.maxAttempts,
      streamBackOffMs: parts.backOffMs,
      stores: parts.wake ? 'delays' : 'nothing',
      redelivery: receives?.hasKnownBackOff ? 'delayed' : 'unknown',
    };
    const layer: FifoLayer = {
      ...base,
      plan,
      dedup,
      locksRows: dedup.rowLocks !== undefined,
      passOver: receives && createPassOver({ ...base, plan, dedup }, receives),
    };
    const take = createTakeTurn(layer);
    const drain = createDrain(layer, take, runOf(layer));
    /** Saves the further origins of a stream a read of the first origin's cursor. */
    const otherNames = new BoundedCache<string, { stream: string; atMs: number }>(2_000);

    const inTurn = async (delivery: LocalDelivery): Promise<Verdict | Displaced> => {
      const first = await takeTurnHere(take, delivery, dedup.executor.isStopped);
      if (first === 'answered') return await delivery.answer;
      const isDueLater = first.kind === 'waiting' || first.kind === 'backOff';
      const wait = isDueLater && waitOfMs(first.retryAfterMs);
      const reason = reasonToPark(first, delivery.message);
      let taken: Awaited<ReturnType<typeof parkOrTake>> = first;
      if (reason && early === 'park') {
        delivery.isHoldOver = true;
        releaseFollowers(delivery);
        try {
          taken = await parkOrTake(layer, take, delivery, reason, first);
        } catch (error) {
          if (errorCodeOf(error) !== 'MESSAGE_TOO_LARGE') throw error;
          watched.count('ptk.fifo.not_parked');
        }
      }
      // A back-off has no timer yet, and the process that recorded a wait may have died before it
      // set the timer.
      if (
        taken === 'parked' &&
        wait &&
        (await parts.wake?.(delivery.position.stream, wait)) === false
      )
        return nack('storeUnavailable');
      if (taken === 'parked') return ack('parked');
      const drained = (verdict: Verdict, turn?: Turn) => {
        delivery.verdict = verdict;
        void drain(delivery, turn);
        return delivery.answer;
      };
      // It has moved the cursor, perhaps up to a parked message.
      if (taken === 'passed') return await drained(ack('parked'));
      switch (taken.kind) {
        case 'turn':
          return await drained(delivery.verdict, taken.turn);
        case 'old': {
          const { position, message } = delivery;
          const conflict = await conflictWithPassed(layer, taken.cursor, position, message);
          // A process may have parked a duplicate and then crashed. If this cleanup fails, the
          // sweep removes the duplicate.
          await clearPassed(layer, position).catch(() => {});
          return await drained(conflict ?? ack('old'));
        }
        case 'lost': {
          if (isLateMessage(layer, taken.cursor, delivery.position))
            return await drained(
              await runLateMessage(layer, delivery, delivery.context, taken.cursor?.round),
            );
          const letter = await deadLetterOfLost(layer, taken, taken.cursor, delivery.message);
          return await drained(letter ?? ack('old'));
        }
        case 'aside':
        case 'elsewhere':
          return taken;
        case 'deadLetter':
          return await drained(taken);
        case 'early':
          return nack('early', earlyRetryMs(taken.delta));
        case 'own':
          return nackRunningDuplicate(taken.retryAfterMs);
        case 'busy':
        case 'backOff':
          return nack('inProgress', taken.retryAfterMs);
        case 'waiting':
          return nackWithWait(waitOfMs(taken.retryAfterMs));
        case 'blocked':
        case 'newEpoch':
        case 'renamed':
          return nack('blocked', 1_000);
      }
    };

    /**
     * @param isStored the message is parked under another name, which holds it until it is settled
     */
    const deliverAt = async (
      position: StreamPosition,
      message: Message,
      context: Context,
      isStored: boolean,
    ): Promise<Verdict> => {
      const delivery = deliveries.enter(position, message, context);
      delivery.isHoldOver = isStored;
      peers.onMessage(position.seq);
      layer.passOver?.onDelivery(position);
      let displaced: Displaced;
      try {
        const isHandedOver = dedup.executor.isStopped() && handover?.applies(message);
        const result = isHandedOver ? nack('inProgress') : await inTurn(delivery);
        if (result.kind === 'aside' || result.kind === 'elsewhere') displaced = result;
        else if (result.kind !== 'nack' || early !== 'park' || isStored) return result;
        else return await parkInsteadOfNack(layer, delivery, result);
      } finally {
        delivery.leave();
        releaseFollowers(delivery);
      }
      if (displaced.kind === 'aside')
        return isStored ? nack('early') : setAside(layer, position, message);
      const { stream } = displaced;
      otherNames.set(otherNameKeyOf(message), { stream, atMs: clock.nowMs() });
      return deliverAt({ ...position, stream }, message, context, isStored);
    };

    const deliver = async (message: Message, context: Context): Promise<Verdict> => {
      const ref = sequenceRefOf(message);
      if (!ref) return dedup.deliver(message, context);
      const other = otherNames.size > 0 ? otherNames.get(otherNameKeyOf(message)) : undefined;
      const isKnown = other && clock.nowMs() - other.atMs < otherNameMs;
      return deliverAt(placeOf(ref, isKnown ? other.stream : ref.stream), message, context, false);
    };
    const redeliver: Redeliver = async (message, context, name) => {
      const ref = sequenceRefOf(message);
      return ref
        ? deliverAt(placeOf(ref, name ?? ref.stream), message, context, true)
        : nack('early');
    };
    const handle = neverThrowing(log, deliver);
    const watching = receives?.membership.watching(
      handle,
      Math.max(options.gapTimeoutMs / 4, 1_000),
    );
    return Object.assign(watching ?? handle, { sweep: createSweep(layer, take, drain, redeliver) });
  };
}

/** Why a message has to wait, if it has to. */
function reasonToPark(taken: TurnTaken, { deliveryAttempt }: Message): ParkReason | undefined {
  switch (taken.kind) {
    case 'early':
    case 'busy':
    case 'blocked':
      return taken.kind;
    case 'backOff':
      // Under a dead-letter policy each nack would use up a delivery attempt.
      return deliveryAttempt === undefined && isShortBackOff(taken.retryAfterMs)
        ? undefined
        : 'busy';
    case 'waiting':
      return 'busy';
    case 'newEpoch':
    case 'renamed':
      return 'epoch';
    default:
      return undefined;
  }
}
