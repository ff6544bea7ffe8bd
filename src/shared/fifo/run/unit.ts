import { verdictOfError } from '../../core/delivery.ts';
import { Lease } from '../../core/lease.ts';
import type { Stored } from '../../core/ports.ts';
import { notStarted } from '../../execution/decide.ts';
import { type Cursor, freed, isSmall, withHeadSource } from '../cursor.ts';
import { writeCursor } from '../cursor-access.ts';
import type { FifoLayer } from '../options.ts';
import { longestBatchMs } from '../parking/decide-wait.ts';
import type { LocalDelivery } from '../parking/local-deliveries.ts';
import { claimStream, type UnitTurn } from './claim.ts';
import { drain, type StreamEngine, wakeNext } from './drain.ts';
import { notRun } from './guard.ts';
import { type LineEnd, type Member, runLine } from './unit-line.ts';
import { after } from './upcoming.ts';

/**
 * The third stage without a lease: runs a stream's next messages in a unit, and gives whatever that
 * has not committed to a run.
 * @returns false if the delivery must ask for its turn again. Otherwise it gets its `answer`
 * @throws STORE_UNAVAILABLE
 */
export async function runUnit(
  engine: StreamEngine,
  head: LocalDelivery,
  turn: UnitTurn,
): Promise<boolean> {
  const { deliveries, batches } = engine;
  let { ticket } = turn;
  head.afterUnit = notStarted;
  const running = async () => {
    const stored = turn.before ?? (await createCursor(engine, head, turn));
    if (!stored) return undefined;
    const end = await runLine(engine, head, stored, turn).finally(
      batches && head.activity.moving(longestBatchMs),
    );
    const last = end.done.at(-1);
    const [next, ...followers] = end.left;
    if (last) {
      ticket?.onCommit();
      head.activity.noteCommit(last.position);
    }
    if (!next) return end;
    settleAll(end.done);
    // If the unit has committed this claim, the write finds it.
    const lease = await claimStream(
      engine,
      next.position.stream,
      end.claimOf(next),
      end.stored,
    ).catch((error: unknown) => {
      for (const { delivery } of end.left) delivery.settle(verdictOfError(error));
      throw error;
    });
    if (!(lease instanceof Lease)) {
      // The unit's own transaction may still lock the cursor, so its outcome waits for the next turn.
      if (!last) head.afterUnit = next.afterUnit;
      for (const { delivery } of end.left) if (delivery !== head) delivery.settle(notRun);
      return last && end;
    }
    const run = { ...next, lease, ticket, followers, before: end.stored, isParked: false };
    ticket = undefined;
    void drain(engine, { delivery: next.delivery, verdict: notRun }, { ...run, kind: 'process' });
    return end;
  };
  const end = await deliveries
    .whileRunning(head.position, running)
    .finally(() => ticket?.release());
  if (end?.left.length === 0) await finish(engine, end);
  return end !== undefined;
}

const settleAll = (done: readonly Member[]): void => {
  for (const { delivery, afterUnit } of done) delivery.settle(afterUnit.verdict);
};

/** A unit needs a row to lock, because nobody else could see a row that it inserts. */
async function createCursor(
  layer: FifoLayer,
  { position }: LocalDelivery,
  { cursor, arrival, request }: UnitTurn,
): Promise<Stored<Cursor> | undefined> {
  const record = freed(withHeadSource(cursor, arrival.source), request.runId);
  const put = await writeCursor(layer, position.stream, record, undefined);
  const nowMs = layer.clock.nowMs();
  return put.kind === 'applied'
    ? { record, version: put.version, writtenAtMs: nowMs, nowMs }
    : undefined;
}

/** Acks the messages. The last one first guards the check for a parked successor, as in `drain`. */
async function finish(engine: StreamEngine, { done, stored }: LineEnd): Promise<void> {
  const last = done.at(-1);
  if (!last) return;
  const { position, delivery, afterUnit } = last;
  settleAll(done.slice(0, -1));
  if (isSmall(stored.record)) engine.deliveries.cacheCursor(position.stream, stored);
  wakeNext(engine, position);
  await engine.gatherChecks?.();
  const mayHaveWork =
    engine.passOver?.isLikely(stored.record) ||
    (await engine.store.isParked?.(after(last)).catch(() => true)) !== false;
  if (mayHaveWork) return void drain(engine, { delivery, verdict: afterUnit.verdict });
  delivery.settle(afterUnit.verdict);
  // A successor that has arrived during the check waits behind this delivery.
  wakeNext(engine, position);
}
