import type { Context, Handler, Verdict } from '../core/delivery.ts';
import { ack, anySignal, lazyContext, nack, verdictOf, verdictOfError, waiting } from '../core/delivery.ts';
import { errorCodeOf, failureOf, ToolkitError, textOf } from '../core/errors.ts';
import type { Lease } from '../core/lease.ts';
import { attribute, type Message, traceIdOf } from '../core/message.ts';
import { writtenLater } from '../core/records.ts';
import type { StreamDedup, StreamTurn } from '../dedup/dedup.ts';
import { type Cursor, failed, keptFor, moved, released } from './cursor.ts';
import { arrivalOf, isRedrivenForOther, isUsedUp, recentOf } from './decide.ts';
import { createFailures, type HeadState, type Passes, type Stops } from './failures.ts';
import type { FifoLayer } from './options.ts';
import { type Parked, type Place, parkedFor } from './store.ts';
import { createFollowing, type Guard, type Item } from './waiting.ts';

/** A stream that this process holds, and the number whose turn it is. */
export type Turn = {
  readonly place: Place;
  readonly message: Message;
  readonly lease: Lease<Cursor>;
  readonly cursor: Cursor;
  /** Its message was parked, and those behind it may be too. */
  readonly isParked: boolean;
  /** `touchedIn` the cursor as it was before this turn. */
  readonly touched: number;
  /** When that was read, by the store's clock. */
  readonly readAtMs: number;
};

/** The last number of a run, the delivery that still guards the stream, how many numbers were run, and with `stop` the answer to a number that failed. */
export type RunEnd = { readonly last: Place; readonly guard: Guard; readonly count: number; readonly stop: Verdict | undefined };

/** Runs a stream for as long as the next number is known, and answers every delivery but the guard. */
export type Run = (turn: Turn, guard: Guard) => Promise<RunEnd>;

/** Numbers that follow each other and are committed together. */
export type Group = HeadState & {
  readonly lease: Lease<Cursor>;
  readonly size: number;
  readonly guard: Guard;
  /** The first number, the one behind it, …; `undefined` where none is known to follow. */
  item(index: number): Promise<Item | undefined>;
  peek(place: Place): Message | undefined;
  /** The context for the handler of a number, which begins now. */
  begin(item: Item): Context;
  /** For the dedup of a number that begins now; `undefined` where the cursor does not move with each number. */
  turnOf(item: Item): StreamTurn | undefined;
  /** Whether its number is done without a dedup record. */
  isUnrecorded(): boolean;
};

type Performed = { readonly passed: readonly (Passes & { readonly item: Item })[]; readonly stops: Stops | undefined };

/** `isHeld`: the next number is known, so the lease is kept; else it has been given up. */
export type GroupEnd = Performed & { readonly guard: Guard; readonly isHeld: boolean };

/**
 * Runs the handlers of a group and moves the cursor behind the numbers that are done.
 * @returns `undefined` where nothing of it was written, and it is to be tried again number by number
 * @throws LEASE_LOST, IN_PROGRESS, STORE_UNAVAILABLE, or the error of a write that was refused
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

/** Runs the handler for one number, or does in its place what its stream's state asks for. */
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
      layer.log.warn({ messageId: message.messageId, traceId: traceIdOf(message), ...failureOf(error) }, 'handler failed');
      verdict = verdictOfError(error);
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

/** Performs the numbers of a group in their order, until one stops the stream or, by `undefined`, belongs into the next commit. */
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

/** What a commit writes for the numbers that were performed: where the cursor goes, which messages leave the park, and which one enters it. */
export async function planCommit({ clock, sweepAfterMs, deliveries }: FifoLayer, group: Group, { passed, stops }: Performed) {
  const next = await group.item(passed.length);
  const guard = next?.delivery ?? passed.findLast(({ item }) => item.delivery)?.item.delivery ?? group.guard;
  const isHeld = !stops && next !== undefined;
  const last = passed.at(-1);
  const recent = passed.flatMap(({ item: { message, place } }) => recentOf(arrivalOf(message, place)) ?? []);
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
  // The store deletes parked messages of any format: to look first would cost a read for each number. A copy without a sign is left to the sweep.
  const unpark = passed.flatMap(({ item }) => (item.mayBeParked || deliveries.mayHaveParked(item.place) ? [item.place] : []));
  return { end, change, unpark, park };
}

/** The end of a group whose stopped message is too large for the park: it stays with its delivery, and comes again. */
export const notParked = (end: GroupEnd): GroupEnd =>
  end.stops?.parks ? { ...end, stops: { ...end.stops, verdict: end.stops.wait ? waiting(end.stops.wait) : nack('blocked') } } : end;

/** Handlers first, and then the cursor in a write of its own: a process that dies in between repeats the group. */
function createCursorCommit(layer: FifoLayer, handle: Handler, dedup: StreamDedup | undefined): Commit {
  const perform = createPerform(layer);
  const handlerFor = (turn: StreamTurn | undefined) => (turn && dedup?.consumer === layer.consumer ? dedup.inTurn(turn) : handle);
  return async (group) => {
    const performed = await performGroup(group, (item, head) => perform(handlerFor(group.turnOf(item)), item, head, group.begin(item)));
    return commitCursor(layer, group, performed);
  };
}

/** Moves the cursor behind the numbers that are done, in a write of its own. */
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

/** Offers the cursor in place of a dedup record, to the first run of each number (protocol 6.5). */
function createStandIns({ commitEvery }: FifoLayer, { lease, touched, readAtMs }: Turn) {
  let begun = touched;
  let unrecorded: { readonly record: (() => Promise<unknown>) | undefined } | undefined;
  const standIn: StreamTurn['standIn'] = (record) => {
    unrecorded = { record };
  };
  return {
    turnOf({ message, place }: Item): StreamTurn | undefined {
      const { seq } = place;
      const isFirst = seq > begun;
      begun = Math.max(begun, seq);
      unrecorded = undefined;
      const { tried, ousted } = lease.record();
      if (commitEvery > 1 || tried?.seq !== seq) return undefined;
      const other = ousted?.findLast(({ key }) => key === arrivalOf(message, place).key);
      return { sinceMs: tried.sinceMs, standIn: isFirst ? standIn : undefined, busyMs: other ? other.untilMs - readAtMs : 0 };
    },
    isUnrecorded: () => unrecorded !== undefined,
    /** The cursor has not moved: without its record the number would run again. */
    record: async () => void (await unrecorded?.record?.()),
  };
}

export const createRun = (layer: FifoLayer, handle: Handler, dedup: StreamDedup | undefined): Run =>
  createRunBy(layer, createCursorCommit(layer, handle, dedup));

/**
 * Runs the numbers of a stream in their order, under one lease, for as long as the next one is known: its delivery waits in this process, or its
 * message is parked. They go in groups of up to `commitEvery`; each group is one commit, and only then its deliveries are acked.
 *
 * One delivery stays unacked all the while, the guard: the one of the next number, or else of the last that had one. When a commit has moved the cursor,
 * the guard may change; when the process dies, the guard comes again and looks where the stream stands.
 */
export function createRunBy(layer: FifoLayer, commit: Commit): Run {
  const { deliveries, telemetry } = layer;
  return async (turn, first) => {
    const { lease, cursor } = turn;
    const { round } = cursor;
    let { attempts, blocked } = cursor;
    // After a death one number at a time: the one that takes its process down must not be mistaken for the first of its group.
    let size = attempts > 0 ? 1 : layer.commitEvery;
    let guard = first;
    let count = 0;
    let begun = 0;
    const following = createFollowing(layer, turn.isParked);
    const mayBeParked = turn.isParked || turn.place.seq <= turn.touched;
    /** Known and not done, from the head. */
    let items: Item[] = [{ ...turn, mayBeParked, delivery: first.place.seq === turn.place.seq ? first : undefined }];
    const after = ({ place }: Item): Place => ({ ...place, seq: place.seq + 1 });
    const item = async (index: number): Promise<Item | undefined> => {
      const last = items.at(-1);
      const next = last && items.length === index ? await following.next(after(last), guard) : undefined;
      if (next) items.push(next);
      return items[index];
    };
    const begin = (one: Item): Context => {
      begun = Math.max(begun, items.indexOf(one) + 1);
      following.prefetch(after(one));
      const { context } = one.delivery ?? guard;
      const attempt = one === items[0] ? attempts + 1 : 1;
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
        if (stops.wait) await layer.wake?.(place.stream, stops.wait);
        // A guard whose own number is done is acked, where the message that stops the stream is safe in the park.
        const stop = stops.verdict.kind === 'nack' || guard === stopped.delivery ? stops.verdict : guard.verdict;
        return { last: stopped.place, guard, count, stop };
      }
    } catch (error) {
      const verdict = verdictOfError(error);
      const { reason } = verdict;
      const place = items[0]?.place ?? turn.place;
      telemetry.log.warn({ stream: place.stream, seq: place.seq, reason: textOf(error) }, 'cursor not moved');
      if (reason === 'leaseLost') telemetry.count('ptk.fifo.lease_lost');
      // Nothing of the group is known to be written. A write of a handler that was refused is a failure of its number.
      if (reason === 'leaseLost' || reason === 'storeUnavailable') await lease.drop();
      // A stream that nobody gave free would count the run as one that took its process down.
      if (reason === 'storeUnavailable') void writtenLater(layer.system, layer.leaseMs, () => free(released));
      else if (reason === 'leaseLost') await record().catch(() => void writtenLater(layer.system, layer.leaseMs, record));
      else await free(reason === 'failed' ? failed : released).catch(() => lease.drop());
      giveBack(items.slice(0, begun), verdict);
      giveBack(items.slice(begun), nack('inProgress'));
      return { last: place, guard, count, stop: verdict };
    }
  };
}
