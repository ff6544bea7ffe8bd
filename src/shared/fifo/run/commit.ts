import { waitOf } from '../../core/delivery.ts';
import type { Version } from '../../core/ports.ts';
import { isWrite } from '../../core/records.ts';
import { finish } from '../../execution/finish.ts';
import {
  blockAfterHead,
  type Cursor,
  cursorKeyOf,
  keptFor,
  waitingFor,
  withHeadSource,
  withLeaseReleased,
} from '../cursor.ts';
import type { FifoLayer } from '../options.ts';
import { isPositionTaken, withoutConflicts } from '../parking/conflicts.ts';
import { type Parked, type ParkReason, parkedFor, unlessTooLarge } from '../store.ts';
import type { StreamItem } from '../stream-item.ts';
import { phaseOfNextRun, withClockRevision } from './claim.ts';
import { cursorPast } from './decide-commit.ts';
import { streamLostError } from './failures.ts';
import type { Group, GroupEnd, Performed } from './group.ts';

export const mayHaveCopy = ({ deliveries }: FifoLayer, item: StreamItem): boolean =>
  item.mayBeParked || deliveries.mayHaveParked(item.position);

/** With row locks, a read inside a transaction would wait for a second connection. */
export const mayRead = ({ locksRows }: FifoLayer, isInTransaction: boolean): boolean =>
  !(isInTransaction && locksRows);

/** Plans a group's commit: the new cursor, and the messages to unpark. */
async function planCommit(
  layer: FifoLayer,
  group: Group,
  { passed, stops }: Performed,
  isInTransaction = false,
) {
  const { clock, passOver } = layer;
  group.checkTurn();
  const next = await group.item(passed.length, isInTransaction);
  const guard =
    next?.delivery ?? passed.findLast(({ item }) => item.delivery)?.item.delivery ?? group.guard;
  const isHeld = !stops && next !== undefined;
  const last = passed.at(-1);
  const existedMs = passOver?.joinsUntilMs();
  const items = passed.map(({ item }) => item);
  const alone = last && group.isUnrecorded() && { unrecorded: last.item.position.seq };
  const wait = stops && waitOf(stops.action.verdict);
  const phase = isHeld ? phaseOfNextRun(layer) : undefined;
  const change = (before: Cursor): Cursor => {
    const held = withClockRevision(layer, before);
    // A batch's transaction that seemed to fail has moved the cursor further.
    if (next && held.last >= next.position.seq) return withLeaseReleased(held);
    const behind = last
      ? { ...cursorPast(held, items, existedMs), ...alone, blocked: blockAfterHead(last.blocked) }
      : held;
    return isHeld
      ? keptFor(
          withHeadSource(behind, next.arrival.source),
          guard.position.seq,
          clock.nowMs(),
          next.arrival.soleKey,
          phase,
        )
      : withLeaseReleased(waitingFor(stops?.change?.(behind) ?? behind, wait));
  };
  const end: GroupEnd = { passed, guard, isHeld };
  // The sweep removes parked copies that are unknown to this run.
  const parked = passed.flatMap(({ item }) => (mayHaveCopy(layer, item) ? [item] : []));
  const unpark =
    parked.length > 0 ? await withoutConflicts(layer, parked, mayRead(layer, isInTransaction)) : [];
  return { end, change, unpark, next, wait };
}

/**
 * Plans the cursor's write for a handler's transaction. The lease is not renewed until it is
 * settled.
 * @returns `undefined` if the lease is lost
 */
export async function planCursorMove(layer: FifoLayer, group: Group, passed: Performed['passed']) {
  const { end, change, unpark } = await planCommit(layer, group, { passed }, true);
  const lock = await group.lease.lock();
  if (!lock) return undefined;
  const cursor = change(lock.record);
  const key = cursorKeyOf(layer.consumer, group.guard.position.stream);
  let written: Version | undefined;
  return {
    end,
    write: {
      key,
      cursor,
      expected: lock.version,
      stored: lock.stored,
      unpark,
      onVersion(version: Version) {
        written = version;
      },
    },
    release: lock.release,
    // Once a commit has released the stream, the next run may overwrite the cursor at any time.
    settle: async (isCommitted: boolean) =>
      isCommitted && end.isHeld
        ? lock.settle(cursor, false, written ?? (await versionOf(layer, key, cursor)))
        : lock.settle(cursor, isCommitted),
  };
}

/** The version of a committed cursor, if the store can tell without a read of the whole cursor. */
async function versionOf({ store }: FifoLayer, key: string, cursor: Cursor) {
  const found = await store.getProgress?.(key).catch(() => undefined);
  return found && isWrite(cursor, found.record) ? found.version : undefined;
}

/**
 * Advances the cursor past the completed messages in a separate write. That write also parks the
 * message that stopped the stream, if its action says so and the message can be parked.
 */
export async function commitCursor(
  layer: FifoLayer,
  group: Group,
  performed: Performed,
): Promise<GroupEnd> {
  const nowMs = layer.clock.nowMs();
  const { end, change, unpark, next, wait } = await planCommit(layer, group, performed);
  let isWritten = false;
  const write = async (park?: Parked) => {
    const store = layer.store.beside({ unpark, ...(park && { park }) });
    const written = end.isHeld
      ? group.lease.write(change, store)
      : group.lease.end(change, 'forever', store);
    if ((await written) === 'lost') throw streamLostError();
    isWritten = true;
  };
  const parkInCommit = (item: StreamItem, reason: ParkReason) => async () => {
    const parked = parkedFor(item.position, item.message, reason, nowMs, layer.sweepAfterMs);
    layer.deliveries.noteParked(item.position);
    // If the read fails, the message is not parked, so that its attempt still counts.
    // Protection: parking a failed message does not replace another parked message.
    if (!(await isPositionTaken(layer, item).catch(() => true)))
      await write(parked).catch(unlessTooLarge);
    if (!isWritten) layer.telemetry.count('ptk.fifo.not_parked');
    return isWritten;
  };
  const action = performed.stops?.action;
  const verdict =
    action &&
    next &&
    (await finish(action, {
      park: parkInCommit(next, 'busy'),
      block: parkInCommit(next, 'blocked'),
    }));
  if (!isWritten) await write();
  return { ...end, stops: verdict && { verdict, wait } };
}
