import { ack, nack, type Verdict } from '../../core/delivery.ts';
import { isCharged } from '../../core/message.ts';
import { waitFor } from '../../core/wait.ts';
import { arrivalOf, haveOtherSources } from '../arrival.ts';
import { cursorKeyOf } from '../cursor.ts';
import { readCursor } from '../cursor-access.ts';
import { streamLeaseRemainingMs, waitBecause } from '../decide.ts';
import type { FifoLayer } from '../options.ts';
import { moveAside } from '../reconcile/decide.ts';
import type { TurnWait } from '../reconcile/rare-case.ts';
import type { Turn } from '../run/claim.ts';
import { notRun } from '../run/guard.ts';
import type { StreamPosition } from '../store.ts';
import type { Positioned } from '../stream-item.ts';
import { type TurnResult, takeTurn } from '../turn.ts';
import { conflictWithParked } from './conflicts.ts';
import { deltaBehindRun } from './decide-peers.ts';
import { isStoredAsRetry, memoryWaitMs, parkReasonOf } from './decide-wait.ts';
import { type Head, readHead } from './large-messages.ts';
import type { LocalDelivery } from './local-deliveries.ts';
import { park } from './park.ts';

// The fourth stage, for a delivery that cannot run yet: it waits in memory, and is then parked and
// acked. `decide-wait.ts` has the rules.

/** With several workers, parks the waiting deliveries that no run of this process will take. */
export function releaseFollowers(
  { peers, deliveries }: FifoLayer,
  { stream }: StreamPosition,
): void {
  if (peers.exist()) deliveries.handOver(stream);
}

/**
 * `waitInMemory`, after holding a delivery for as long as it is far ahead of a fast stream.
 * @returns `undefined` if the delivery is settled, or a local run has taken it
 */
export async function waitUnacked(
  layer: FifoLayer,
  delivery: LocalDelivery,
): Promise<TurnResult | undefined> {
  const { backlog, bursts, early, holdMs, dedup } = layer;
  const { position, context } = delivery;
  const { slotSharing } = context;
  const mayWait = bursts === 'wait' && early === 'park' && holdMs > 0;
  // Protection: a delivery that has used an attempt does not wait in memory.
  if (early === 'park' && isCharged(delivery.message) && delivery.isParkable())
    delivery.isMemoryWaitOver = true;
  if (!mayWait || delivery.isMemoryWaitOver || !context.aside) return waitInMemory(layer, delivery);
  // The stream's later deliveries go first and wait in memory, which makes the pull take more messages.
  // Protection: a backlog does not fill the queue for the last slot.
  if (slotSharing?.isCrowded?.() && !dedup.executor.isBatched && !delivery.isInLine())
    if (!(await slotSharing.yield())) return void delivery.settle(notRun);
  const mustHold = (delta: number) =>
    backlog.mustHold(position, delta) && !dedup.executor.isStopped() && !context.signal.aborted;
  let delta = backlog.deltaOf(position) ?? 0;
  if (!mustHold(delta)) {
    const result = await waitInMemory(layer, delivery);
    if (result?.reason !== 'early' || result.hasMovedCursor || !mustHold(result.delta))
      return result;
    ({ delta } = result);
  }
  // Later deliveries must not expect this delivery to start a run.
  delivery.isMemoryWaitOver = true;
  releaseFollowers(layer, position);
  const slot = context.aside();
  slot.leave();
  const isNear = await backlog.hold(delivery, delta);
  await slot.back();
  if (context.signal.aborted) return void delivery.settle(notRun);
  delivery.isMemoryWaitOver = !isNear;
  return waitInMemory(layer, delivery, true);
}

/**
 * Asks for the delivery's turn for up to `holdMs`, in case its predecessor is about to arrive. With
 * several workers the delivery waits only for a local run, because only a poll would show that
 * another worker has finished the predecessor.
 * @param hasRoom the delivery already had a share of the pull's memory
 * @returns `undefined` if the delivery is settled, or a local run has taken it
 */
async function waitInMemory(
  layer: FifoLayer,
  delivery: LocalDelivery,
  hasRoom = false,
): Promise<TurnResult | undefined> {
  const { clock, deliveries, peers, holdMs } = layer;
  const { position, context } = delivery;
  const delta = peers.expectedDelta(position);
  if (delta !== undefined && !delivery.staysLocal())
    return { ...waitBecause('early'), delta, isHeld: true };

  const sinceMs = clock.monotonicMs();
  const slot = layer.bursts === 'wait' ? context.aside?.() : undefined;
  const releasableSlot = (isLongWait = false) =>
    (slot?.hasRoom() || (hasRoom && !layer.dedup.executor.isStopped())) &&
    (isLongWait || delivery.isInLine()) &&
    !context.signal.aborted
      ? slot
      : undefined;
  /**
   * A delivery may keep its slot while it waits only if the transport has a slot left for others.
   */
  const mayKeepSlot = () =>
    deliveries.waiting() <
      Math.min(layer.holdMessages, (context.places ?? Number.POSITIVE_INFINITY) - 1) &&
    !context.signal.aborted;
  const leftMs = () => {
    if (delivery.isMemoryWaitOver || (peers.exist() && !delivery.staysLocal())) return 0;
    // In a backlog, deliveries that kept their slots would leave few slots for handlers.
    if (!releasableSlot())
      return mayKeepSlot() && !(slot && delivery.isInLine())
        ? sinceMs + holdMs - clock.monotonicMs()
        : 0;
    // Beyond the share of waiting deliveries, a slow stream would fill the whole flow control.
    const movedAtMs = slot?.hasRoom() ? deliveries.movedAtMs(position.stream) : 0;
    const untilMs = Math.max(sinceMs, movedAtMs) + holdMs;
    return Math.min(untilMs - clock.monotonicMs(), delivery.leftMs());
  };
  /** A push request would time out, and a worker that stops has no time either. */
  const mayOutlastHold = () =>
    context.deliverySource === 'pull' &&
    !layer.dedup.executor.isStopped() &&
    (releasableSlot(true) !== undefined || mayKeepSlot());
  /** A run of this process is alive, and wakes the delivery when it ends. */
  const mayBeStored = () =>
    !deliveries.isRunning(position) && layer.handover?.mayStore(delivery.message) === true;

  for (let mustRead = false; ; ) {
    // A local run is likely to take this delivery, which saves the read of the cursor.
    const isBehindLocalRun =
      deliveries.isRunning(position) ||
      deliveries.messageOf({ ...position, seq: position.seq - 1 });
    const reads = mustRead || !isBehindLocalRun || leftMs() <= 0;
    const result = reads ? await takeTurn(layer, delivery, position.seq) : undefined;
    if (result && result.kind !== 'wait') return result;
    if (result && isStoredAsRetry(result) && mayBeStored()) return result;
    const waitMs = result ? memoryWaitMs(result, leftMs(), mayOutlastHold()) : leftMs();
    if (result && waitMs <= 0) return result;
    const released = releasableSlot(result?.reason === 'copyOfGuard');
    // A wait in a slot leaves as many slots free as a retry does.
    // Protection: an early message does not wait in the last free slot.
    if (!released && context.slotSharing?.tryRetry() === false)
      return result ?? takeTurn(layer, delivery, position.seq);
    const waiting = delivery.wait(waitMs, released);
    // This delivery has started no run, so later deliveries must not wait for it.
    if (result) releaseFollowers(layer, position);
    const end = await waiting;
    context.slotSharing?.endRetry();
    if (end === 'taken') return undefined;
    if (slot && context.signal.aborted) return void delivery.settle(notRun);
    mustRead = end === 'reread';
  }
}

/**
 * A delivery's own verdict. With `drains`, the delivery first guards a drain, from `turn` if set.
 */
type Decided = {
  readonly kind: 'decided';
  readonly verdict: Verdict;
  readonly drains?: boolean | undefined;
  readonly turn?: Turn;
};

const parked: Decided = { kind: 'decided', verdict: ack('parked') };

/** @returns a wait if the message is not parked, and so must be nacked */
export async function parkWaiting(
  layer: FifoLayer,
  delivery: LocalDelivery,
  wait: TurnWait,
): Promise<TurnResult | Decided> {
  const { position, message } = delivery;
  const reason = parkReasonOf(wait, message);
  if (!reason || layer.early !== 'park') return wait;
  delivery.isMemoryWaitOver = true;
  releaseFollowers(layer, position);
  // Protection: an early message is acked only after it is stored.
  const there = await park(layer, delivery, reason);
  if (there === 'tooLarge') {
    layer.telemetry.count('ptk.fifo.not_parked');
    return wait;
  }
  if (there && haveOtherSources(arrivalOf(there, position), arrivalOf(message, position))) {
    const result = await takeTurn(layer, delivery, position.seq);
    // Protection: a message whose position is taken after a restore is not dropped.
    return result.kind === 'wait' && parkReasonOf(result, message) ? moveAside : result;
  }
  const conflict = there && conflictWithParked(layer, there, delivery);
  if (conflict) return { kind: 'decided', verdict: conflict, drains: true };

  const result = await recheckAfterParking(layer, delivery, wait);
  if (result.kind !== 'decided') return result;
  layer.telemetry.count('ptk.fifo.parked', { reason });
  // A back-off has no timer yet, and the process that recorded a retry delay may have died before
  // it set the timer.
  const needsTimer = !result.drains && (wait.reason === 'retry' || wait.reason === 'backOff');
  if (needsTimer && (await layer.wake?.(position.stream, waitFor(wait.retryAfterMs))) === false)
    return { ...result, verdict: nack('storeUnavailable') };
  return result;
}

/** A run is unlikely to reach a message this far ahead while the message is being parked. */
const backlogDelta = 4;

/**
 * Rereads the cursor after parking, in case the preceding run ended in between. That run does the
 * opposite (it moves the cursor, then looks for parked messages), so at least one sees the other.
 * If the stream is free and its head is parked, this delivery runs the head. Otherwise a backlog
 * would depend on sweeps, and grow if they are short.
 */
async function recheckAfterParking(
  layer: FifoLayer,
  delivery: LocalDelivery,
  { delta, isHeld }: TurnWait,
): Promise<TurnResult | Decided> {
  const { position } = delivery;
  if (isHeld && delta >= backlogDelta && (await isBehindRun(layer, delivery))) return parked;
  const head = { ...position, seq: position.seq - delta + 1 };
  // A stream that was held is probably still held, or has passed its head, which then needs no
  // read.
  const held = isHeld ? await readCursor(layer, position.stream) : undefined;
  const isHeadTaken = held && (streamLeaseRemainingMs(held) > 0 || held.record.last >= head.seq);
  const {
    cursor,
    parked: message,
    needs,
  }: Partial<Head> = isHeadTaken ? { cursor: held } : await readHead(layer, head);

  const result = await takeTurn(layer, delivery, position.seq, { cursor });
  if (result.kind === 'wait' && result.isHeld) layer.peers.onBacklog(position, result.delta);
  else layer.peers.forgetBacklog(position.stream);
  if (result.kind !== 'wait' || !parkReasonOf(result, delivery.message)) return result;
  if (result.hasMovedCursor) return { ...parked, drains: true };
  if (
    !(message || needs) ||
    result.reason !== 'early' ||
    result.delta !== delta ||
    streamLeaseRemainingMs(cursor) > 0
  )
    return parked;
  // A second drain would give the stream a second place in the queue for slots.
  if (layer.deliveries.hasYielded(position)) return parked;
  // The drain finds the room for a large message.
  if (!message || needs) return { ...parked, drains: true };
  const parkedHead = { position: head, message, context: delivery.context };
  const turn = await takeTurn(layer, parkedHead, position.seq, { cursor });
  if (turn.reason === 'noConnection') return turn;
  return turn.kind === 'process' ? { ...parked, drains: true, turn } : parked;
}

/** Whether a parked message is still early in a held stream, whose run will therefore find it. */
async function isBehindRun(
  { store, peers }: FifoLayer,
  { position, message }: Positioned,
): Promise<boolean> {
  const progress = await store.getProgress?.(cursorKeyOf(position.consumer, position.stream));
  const delta = progress && deltaBehindRun(progress, arrivalOf(message, position));
  if (delta === undefined) return false;
  peers.onCursor(progress);
  peers.onBacklog(position, delta);
  return true;
}
