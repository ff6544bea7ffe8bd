import type { Context, Handler, Verdict } from '../core/delivery.ts';
import { ack, anySignal, lazyContext, nack, verdictOf, verdictOfError, waiting } from '../core/delivery.ts';
import { errorCodeOf, failureOf, ToolkitError, textOf } from '../core/errors.ts';
import type { Lease } from '../core/lease.ts';
import { attribute, type Message, traceIdOf } from '../core/message.ts';
import { writtenLater } from '../core/records.ts';
import { type StreamDedup, type StreamTurn, validWorkOf } from '../dedup/dedup.ts';
import { withoutConflicts } from './conflicts.ts';
import { type Cursor, failed, keptFor, moved, released } from './cursor.ts';
import { arrivalOf, isRedrivenForOther, isUsedUp, recentOf, shortFingerprintOf } from './decide.ts';
import { createFailures, type HeadState, type Passes, type Stops } from './failures.ts';
import type { FifoLayer } from './options.ts';
import { type Parked, type Place, parkedFor } from './store.ts';
import { createFollowing, type Guard, type Item } from './waiting.ts';

/** A stream that this process holds, and the message to run next. */
export type Turn = {
  readonly place: Place;
  readonly message: Message;
  readonly lease: Lease<Cursor>;
  readonly cursor: Cursor;
  /** The message was parked, so later messages may be parked too. */
  readonly isParked: boolean;
  /** The cursor's `touchedIn` value before this turn. */
  readonly touched: number;
  /** When the cursor was read, by the store's clock. */
  readonly readAtMs: number;
};

/** The result of a run: its last position, its guard delivery, how many messages ran, and in `stop` the verdict after a failure. */
export type RunEnd = { readonly last: Place; readonly guard: Guard; readonly count: number; readonly stop: Verdict | undefined };

/** Runs a stream while the next message is available, and settles every delivery except the guard. */
export type Run = (turn: Turn, guard: Guard) => Promise<RunEnd>;

/** Consecutive messages that are committed together. */
export type Group = HeadState & {
  readonly lease: Lease<Cursor>;
  readonly size: number;
  readonly guard: Guard;
  /** The message at this index of the group; `undefined` if it is not available. */
  item(index: number): Promise<Item | undefined>;
  peek(place: Place): Message | undefined;
  /** Marks a message as started, and returns its handler context. */
  begin(item: Item): Context;
  /** The dedup state for a message that is starting; `undefined` if the cursor is not saved after each message. */
  turnOf(item: Item): StreamTurn | undefined;
  /** Whether the message completed without a dedup record. */
  isUnrecorded(): boolean;
};

type Performed = { readonly passed: readonly (Passes & { readonly item: Item })[]; readonly stops: Stops | undefined };

/** `isHeld`: the lease is kept because the next message is available. Otherwise the lease has been released. */
export type GroupEnd = Performed & { readonly guard: Guard; readonly isHeld: boolean };

/**
 * Runs a group's handlers and advances the cursor past the completed messages.
 * @returns `undefined` if nothing was written and the group must be retried one message at a time
 * @throws LEASE_LOST, IN_PROGRESS, STORE_UNAVAILABLE, or the error of a rejected write
 */
export type Commit = (group: Group) => Promise<GroupEnd | undefined>;

export const lost = () => new ToolkitError('LEASE_LOST', 'another run took the stream');

/** A process that was frozen may have lost the stream before the next handler begins. */
async function holdOn(lease: Lease<Cursor>): Promise<void> {
  try {
    if (lease.isOver() && !(await lease.regain())) throw lost();
  } catch (error) {
    await lease.drop();
    throw error;
  }
}

/** Runs the handler for one message, unless the stream is diverted or the message has exhausted its attempts. */
export function createPerform(layer: FifoLayer) {
  const failures = createFailures(layer);
  return async (handle: Handler, item: Item, head: HeadState, context: Context): Promise<Passes | Stops> => {
    const { message } = item;
    const { attempts, blocked } = head;
    if (blocked?.lane !== undefined || isUsedUp(attempts, layer.maxAttempts)) return await failures.inPlaceOfRun(item, head);
    let verdict = ack('tombstone');
    try {
      if (message.attributes[attribute.tombstone] === undefined) verdict = verdictOf(await handle(message, context));
    } catch (error) {
      verdict = verdictOfError(error);
      const about = { messageId: message.messageId, traceId: traceIdOf(message), stream: item.place.stream, seq: item.place.seq };
      layer.log.warn({ ...about, ...failureOf(error) }, verdict.reason === 'storeUnavailable' ? 'delivery not handled' : 'handler failed');
    }
    return verdict.kind === 'ack' ? { kind: 'passes', verdict, blocked } : await failures.afterRun(item, head, verdict);
  };
}

/** A message that this consumer has handled under another sequence number only takes up its new one, as a tombstone does. */
function toPerform(item: Item, cursor: Cursor): Item {
  const { message } = item;
  if (!isRedrivenForOther(cursor, message)) return item;
  return { ...item, message: { ...message, attributes: { ...message.attributes, [attribute.tombstone]: 'duplicate' } } };
}

/** Runs a group's messages in order until one stops the stream, or `perform` returns `undefined` to defer it to the next commit. */
export async function performGroup(
  group: Group,
  perform: (item: Item, head: HeadState) => Promise<Passes | Stops | undefined>,
): Promise<Performed> {
  const passed: Performed['passed'][number][] = [];
  let { attempts, blocked } = group;
  while (passed.length < group.size) {
    const item = await group.item(passed.length);
    if (item) await holdOn(group.lease);
    const end = item && (await perform(toPerform(item, group.lease.record()), { attempts, blocked }));
    if (!end) break;
    if (end.kind === 'stops') return { passed, stops: end };
    passed.push({ ...end, item });
    ({ blocked } = end);
    attempts = 0;
    if (group.lease.signal().aborted) break;
  }
  return { passed, stops: undefined };
}

/** Plans a group's commit: the new cursor, the messages to unpark and the message to park. */
export async function planCommit(layer: FifoLayer, group: Group, { passed, stops }: Performed) {
  const { clock, sweepAfterMs, deliveries, passOver } = layer;
  const next = await group.item(passed.length);
  const guard = next?.delivery ?? passed.findLast(({ item }) => item.delivery)?.item.delivery ?? group.guard;
  const isHeld = !stops && next !== undefined;
  const last = passed.at(-1);
  const existedMs = passOver?.joinsUntilMs();
  const recent = passed.flatMap(({ item: { message, place, work } }) => {
    const done = recentOf(arrivalOf(message, place), message.publishTimeMs, existedMs);
    return done ? { ...done, ...(work && { content: shortFingerprintOf(work.fingerprint) }) } : [];
  });
  const alone = last && group.isUnrecorded() && { unrecorded: last.item.place.seq };
  const change = (held: Cursor): Cursor => {
    const behind = last ? { ...moved(held, last.item.place.seq, recent), ...alone, blocked: last.blocked } : held;
    return isHeld
      ? keptFor(behind, guard.place.seq, clock.nowMs(), arrivalOf(next.message, next.place).soleKey)
      : released(stops ? stops.change(behind) : behind);
  };
  const park =
    stops?.parks && next ? parkedFor(next.place, next.message, stops.wait ? 'busy' : 'blocked', clock.nowMs(), sweepAfterMs) : undefined;
  const end: GroupEnd = { passed, stops, guard, isHeld };
  // The sweep removes parked copies that are unknown to this run.
  const parked = passed.flatMap(({ item }) => (item.mayBeParked || deliveries.mayHaveParked(item.place) ? [item] : []));
  const unpark = parked.length > 0 ? await withoutConflicts(layer, parked) : [];
  return { end, change, unpark, park };
}

/** The result if the message that stopped the group is too large to park: it is nacked and redelivered. */
export const notParked = (end: GroupEnd): GroupEnd =>
  end.stops?.parks ? { ...end, stops: { ...end.stops, verdict: end.stops.wait ? waiting(end.stops.wait) : nack('blocked') } } : end;

/** Runs the handlers, then saves the cursor in a separate write. After a crash in between, the group runs again. */
function createCursorCommit(layer: FifoLayer, handle: Handler, dedup: StreamDedup | undefined): Commit {
  const perform = createPerform(layer);
  const handlerFor = (turn: StreamTurn | undefined) => (turn && dedup?.consumer === layer.consumer ? dedup.inTurn(turn) : handle);
  return async (group) => {
    const performed = await performGroup(group, (item, head) => perform(handlerFor(group.turnOf(item)), item, head, group.begin(item)));
    return commitCursor(layer, group, performed);
  };
}

/** Advances the cursor past the completed messages in a separate write. */
export async function commitCursor(layer: FifoLayer, group: Group, performed: Performed): Promise<GroupEnd> {
  const { end, change, unpark, park } = await planCommit(layer, group, performed);
  const write = async (parked?: Parked) => {
    const store = layer.store.beside({ unpark, ...(parked && { park: parked }) });
    const written = end.isHeld ? group.lease.write(change, store) : group.lease.end(change, 'forever', store);
    if ((await written) === 'lost') throw lost();
  };
  try {
    await write(park);
    return end;
  } catch (error) {
    if (errorCodeOf(error) !== 'MESSAGE_TOO_LARGE') throw error;
    layer.telemetry.count('ptk.fifo.not_parked');
    await write();
    return notParked(end);
  }
}

/** Lets the first attempt at each message use the cursor instead of a dedup record (protocol 6.5). */
function createStandIns({ commitEvery }: FifoLayer, { lease, touched, readAtMs }: Turn) {
  let begun = touched;
  let unrecorded: { readonly record: (() => Promise<unknown>) | undefined } | undefined;
  const standIn: StreamTurn['standIn'] = (record) => {
    unrecorded = { record };
  };
  return {
    turnOf({ message, place }: Item): StreamTurn | undefined {
      const { seq } = place;
      // Protection: the cursor replaces the dedup record only for the first run.
      const isFirst = seq > begun;
      begun = Math.max(begun, seq);
      unrecorded = undefined;
      const { tried, ousted } = lease.record();
      if (commitEvery > 1 || tried?.seq !== seq) return undefined;
      const other = ousted?.findLast(({ key }) => key === arrivalOf(message, place).key);
      return { sinceMs: tried.sinceMs, standIn: isFirst ? standIn : undefined, busyMs: other ? other.untilMs - readAtMs : 0 };
    },
    isUnrecorded: () => unrecorded !== undefined,
    /** Writes the dedup record if the cursor did not move. Otherwise the message would run again. */
    record: async () => void (await unrecorded?.record?.()),
  };
}

export const createRun = (layer: FifoLayer, handle: Handler, dedup: StreamDedup | undefined): Run =>
  createRunBy(layer, createCursorCommit(layer, handle, dedup));

/**
 * Runs a stream's messages in order under one lease, while the next message is waiting in this process or parked. Messages run in groups of
 * up to `commitEvery`. Each group is one commit, and its deliveries are acked only after that commit.
 *
 * One delivery, the guard, always stays unacked: that of the next message, or else of the last message that had a delivery. The guard may
 * change after each commit. If the process crashes, Pub/Sub redelivers the guard, which resumes the stream.
 */
export function createRunBy(layer: FifoLayer, commit: Commit): Run {
  const { deliveries, telemetry } = layer;
  return async (turn, first) => {
    const { lease, cursor } = turn;
    const { round } = cursor;
    let { attempts, blocked } = cursor;
    // After a crash, run one message at a time, so that a crash is not blamed on the first message of the group.
    let size = attempts > 0 ? 1 : layer.commitEvery;
    let guard = first;
    let count = 0;
    let begun = 0;
    const following = createFollowing(layer, turn.isParked);
    const mayBeParked = turn.isParked || turn.place.seq <= turn.touched;
    const identified = (one: Item): Item => ({ ...one, work: validWorkOf(one.message, layer.dedup.rules) });
    /** The available, unfinished messages, starting at the head. */
    let items: Item[] = [identified({ ...turn, mayBeParked, delivery: first.place.seq === turn.place.seq ? first : undefined })];
    const after = ({ place }: Item): Place => ({ ...place, seq: place.seq + 1 });
    const item = async (index: number): Promise<Item | undefined> => {
      const last = items.at(-1);
      const next = last && items.length === index ? await following.next(after(last), guard) : undefined;
      if (next) items.push(identified(next));
      return items[index];
    };
    const begin = (one: Item): Context => {
      begun = Math.max(begun, items.indexOf(one) + 1);
      following.prefetch(after(one));
      const { context } = one.delivery ?? guard;
      const attempt = one === items[0] ? attempts + 1 : 1;
      // Protection: a replay uses new dedup keys.
      return lazyContext(() => anySignal(context.signal, lease.signal()), { fence: lease.fence, attempt, ...(round > 0 && { round }) });
    };
    const { turnOf, isUnrecorded, record } = createStandIns(layer, turn);
    const giveBack = (left: readonly Item[], verdict: Verdict): void => {
      for (const { delivery } of left) if (delivery && delivery !== guard) delivery.settle(verdict);
    };
    const free = async (change: (cursor: Cursor) => Cursor) => {
      await record();
      await lease.end(change, 'forever');
    };
    try {
      for (;;) {
        begun = 0;
        const end = await commit({ lease, attempts, blocked, size, guard, item, begin, turnOf, isUnrecorded, peek: following.peek });
        if (!end) {
          size = 1;
          continue;
        }
        const { passed, stops, isHeld } = end;
        for (const { item: done, verdict } of passed) if (done.delivery) done.delivery.verdict = verdict;
        for (const one of new Set([guard, ...passed.map(({ item: { delivery } }) => delivery)]))
          if (one && one !== end.guard) one.settle(one.verdict);
        ({ guard } = end);
        count += passed.length;
        items = items.slice(passed.length);
        attempts = 0;
        const last = passed.at(-1);
        if (last) ({ blocked } = last);
        const place = last?.item.place ?? turn.place;
        if (last) deliveries.moved(place.stream);
        if (last) deliveries.wake(place.stream, isHeld ? place.seq : place.seq + 1);
        if (isHeld) continue;
        const [stopped, ...rest] = items;
        giveBack(rest, nack('inProgress'));
        if (!stops || !stopped) return { last: place, guard, count, stop: undefined };
        // Protection: a timer ends the wait of a stream.
        if (stops.wait) await layer.wake?.(place.stream, stops.wait);
        // A guard whose own message is done is acked if the message that stopped the stream is safely parked.
        const stop = stops.verdict.kind === 'nack' || guard === stopped.delivery ? stops.verdict : guard.verdict;
        return { last: stopped.place, guard, count, stop };
      }
    } catch (error) {
      const verdict = verdictOfError(error);
      const { reason } = verdict;
      const place = items[0]?.place ?? turn.place;
      telemetry.log.warn({ stream: place.stream, seq: place.seq, reason: textOf(error) }, 'cursor not moved');
      if (reason === 'leaseLost') telemetry.count('ptk.fifo.lease_lost');
      // No part of the group is known to be written. A rejected handler write counts as a failure of its message.
      if (reason === 'leaseLost' || reason === 'storeUnavailable') await lease.drop();
      // If the stream were never released, this run would count as a crash.
      if (reason === 'storeUnavailable') void writtenLater(layer.system, layer.leaseMs, () => free(released));
      else if (reason === 'leaseLost') await record().catch(() => void writtenLater(layer.system, layer.leaseMs, record));
      else await free(reason === 'failed' ? failed : released).catch(() => lease.drop());
      giveBack(items.slice(0, begun), verdict);
      giveBack(items.slice(begun), nack('inProgress'));
      return { last: place, guard, count, stop: verdict };
    }
  };
}
