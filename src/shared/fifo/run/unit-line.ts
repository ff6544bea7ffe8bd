import { type DeliveryContext, lazyContext } from '../../core/delivery.ts';
import type { Stored } from '../../core/ports.ts';
import type { Line, UnitPlace } from '../../dedup/strategy.ts';
import { notStarted } from '../../execution/decide.ts';
import type { Outcome } from '../../execution/job.ts';
import type { Arrival } from '../arrival.ts';
import { type Cursor, cursorKeyOf, freed } from '../cursor.ts';
import type { FifoLayer } from '../options.ts';
import type { LocalDelivery } from '../parking/local-deliveries.ts';
import type { UnitCursor } from '../store.ts';
import type { StreamItem } from '../stream-item.ts';
import { claimRecordOf, fitsUnit, type UnitTurn, withClockRevision } from './claim.ts';
import { claimedCursor } from './decide-claim.ts';
import { cursorPast } from './decide-commit.ts';
import { after, identified, mayFollow } from './upcoming.ts';

/** As in a run, the stream counts the attempts, and a replay uses new dedup keys. */
const contextInStream = (own: DeliveryContext, round: number): DeliveryContext =>
  lazyContext(() => own.signal, {
    deliverySource: 'stream',
    deliveryOrdering: 'stream',
    scope: own.scope,
    onStart: own.onStart,
    waitedUntilMs: own.waitedUntilMs,
    ...(round > 0 && { round }),
  });

/** A message of a line, and how its unit has ended. */
export type Member = StreamItem & { readonly delivery: LocalDelivery; readonly afterUnit: Outcome };

/** A cursor as it is stored, after `count` messages of a line. */
type Progress = { readonly stored: Stored<Cursor>; readonly count: number; claim?: Cursor };

export interface LineEnd {
  readonly done: readonly Member[];
  readonly left: readonly Member[];
  /** The cursor after `done`. */
  readonly stored: Stored<Cursor>;
  /** The claim for the first of `left`. The unit may have written it already. */
  claimOf(head: StreamItem): Cursor;
}

/**
 * Runs the next message of a stream in a unit. With batches, its successors join it as they arrive,
 * until the batch starts. A batch that has no room for all leaves the rest to the next.
 */
export async function runLine(
  layer: FifoLayer,
  head: LocalDelivery,
  stored: Stored<Cursor>,
  { request, arrival }: UnitTurn,
): Promise<LineEnd> {
  const { deliveries, units, batches, clock } = layer;
  const { stream } = head.position;
  const { round, rev: cursorRev } = stored.record;
  const started: {
    item: StreamItem;
    delivery: LocalDelivery;
    outcome: Outcome | Promise<Outcome>;
  }[] = [];
  let progress: Progress = { stored, count: 0 };
  /** The progress if the latest unit commits. */
  let planned: Progress | undefined;
  let isOpen = batches !== undefined;
  let isJoining = false;

  // A handler that runs under this claim may have to wait for its connection again.
  const claimOf = (item: StreamItem): Cursor =>
    (progress.claim ??= claimRecordOf(
      layer,
      claimedCursor(progress.stored.record, item.arrival, request),
      'queued',
    ));

  const planMove = (from: number, count: number, isUnrecorded: boolean): UnitCursor | undefined => {
    // If the earlier unit has not committed after all, no row has its version.
    progress = planned ?? progress;
    const items = started.slice(from, from + count).map(({ item }) => item);
    if (!items[0] || from !== progress.count) return undefined;
    const claim = claimOf(items[0]);
    const past = cursorPast(claim, items, layer.passOver?.joinsUntilMs());
    const final = withClockRevision(layer, {
      ...freed(past, request.runId),
      ...(isUnrecorded && { unrecorded: past.last }),
    });
    return {
      key: cursorKeyOf(layer.consumer, stream),
      expected: progress.stored.version,
      claim,
      final,
      onVersion(version) {
        const nowMs = clock.nowMs();
        planned = {
          stored: { record: final, version, writtenAtMs: nowMs, nowMs },
          count: from + count,
        };
      },
    };
  };

  const line: Line = {
    isStopped: false,
    async close() {
      isOpen = false;
      takeNext();
    },
  };
  function start(delivery: LocalDelivery, known?: Arrival): void {
    const { position, message } = delivery;
    const item = identified(layer, { position, message, delivery, mayBeParked: false }, known);
    const from = started.length;
    const place: UnitPlace = {
      line,
      cursorRev,
      onJoined() {
        isJoining = false;
        takeNext();
      },
      planMove: (count, isUnrecorded) => planMove(from, count, isUnrecorded),
    };
    const context = contextInStream(delivery.context, round);
    isJoining = true;
    const outcome = item.work && units?.runInStream(message, context, item.work, place);
    started.push({ item, delivery, outcome: outcome ?? notStarted });
    // A successor that ends without having joined must not keep the batch waiting.
    if (from > 0) void Promise.resolve(outcome).then(() => isJoining && batches?.hurry(line));
  }
  function takeNext(): void {
    const last = started.at(-1)?.item;
    if (!last || isJoining || line.isStopped) return;
    if (!isOpen || started.length === batches?.size) return void batches?.hurry(line);
    const position = after(last);
    const next = deliveries.take(
      position,
      (message) =>
        fitsUnit(layer, { position, message }) && mayFollow(layer, stored.record, last, message),
    );
    if (next) start(next);
  }

  const unwatch = batches && deliveries.watch(stream, takeNext);
  start(head, arrival);
  const members: Member[] = [];
  // The list may grow until its first message has ended.
  for (const { item, delivery, outcome } of started)
    members.push({ ...item, delivery, afterUnit: await outcome });
  unwatch?.();
  const count = members.findIndex(({ afterUnit }) => afterUnit.kind !== 'done');
  const left = count === -1 ? [] : members.splice(count);
  if (planned?.count === members.length) progress = planned;
  return { done: members, left, stored: progress.stored, claimOf };
}
