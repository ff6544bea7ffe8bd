import {
  ack,
  anySignal,
  type DeliveryContext,
  lazyContext,
  nack,
  type Verdict,
  verdictOfError,
  waitOf,
} from '../../core/delivery.ts';
import { textOf } from '../../core/errors.ts';
import type { Lease } from '../../core/lease.ts';
import { attribute, type Message } from '../../core/message.ts';
import type { Version } from '../../core/ports.ts';
import { firstRev, isWrite, retryFailedWrite } from '../../core/records.ts';
import { type Wait, waitFor } from '../../core/wait.ts';
import { validWorkOf } from '../../dedup/dedup.ts';
import type { CursorTurn, StreamTurn } from '../../dedup/strategy.ts';
import { holdOn } from '../../execution/admission.ts';
import { crashesOf, outcomeOf } from '../../execution/decide.ts';
import { hasExhaustedAttempts } from '../../execution/decide-retry.ts';
import { finish } from '../../execution/finish.ts';
import type { Hold, Outcome } from '../../execution/job.ts';
import {
  advancedTo,
  blockAfterHead,
  type Cursor,
  cursorKeyOf,
  failed,
  keptFor,
  waitingFor,
  withHeadSource,
  withLeaseReleased,
  withPassedSource,
} from '../cursor.ts';
import { arrivalOf, follows, isRedrivenForOther, recentOf, shortFingerprintOf } from '../decide.ts';
import type { FifoLayer } from '../options.ts';
import { hasParkedCopy, isPositionTaken, withoutConflicts } from '../parking/conflicts.ts';
import { createPrefetcher, type Guard, type StreamItem } from '../parking/waiting.ts';
import {
  type Parked,
  type ParkReason,
  parkedFor,
  type StreamPosition,
  unlessTooLarge,
} from '../store.ts';
import {
  checkLease,
  endUnsuccessful,
  endWithoutHandler,
  type HeadState,
  type SequenceDone,
  type SequenceEnd,
  type SequenceStopped,
  streamLostError,
} from './failures.ts';

/** A stream that this process holds, and the message to run next. */
export type Turn = {
  readonly position: StreamPosition;
  readonly message: Message;
  readonly lease: Lease<Cursor>;
  readonly cursor: Cursor;
  /** The message was parked, so later messages may be parked too. */
  readonly isParked: boolean;
  /** The cursor's `highestTouchedSequence` value before this turn. */
  readonly touched: number;
  /** When the cursor was read, by the store's clock. */
  readonly readAtMs: number;
};

/**
 * The result of a run: its last position, its guard delivery, how many messages ran, and in `stop`
 * the verdict after a failure.
 */
type StreamRunEnd = {
  readonly last: StreamPosition;
  readonly guard: Guard;
  readonly count: number;
  readonly stop: Verdict | undefined;
};

/**
 * Runs a stream while the next message is available, and settles every delivery except the guard.
 */
export type RunStream = (turn: Turn, guard: Guard) => Promise<StreamRunEnd>;

/** Consecutive messages that are committed together. */
export type Group = HeadState & {
  readonly lease: Lease<Cursor>;
  readonly size: number;
  readonly guard: Guard;
  /**
   * The message at this index of the group; `undefined` if it is not available.
   * @param isInTransaction with row locks, it then uses only what `readAhead` has read
   */
  item(index: number, isInTransaction?: boolean): Promise<StreamItem | undefined>;
  /**
   * Reads the parked messages that a commit needs. A read inside its transaction would wait for a
   * second connection, which a pooler may never grant.
   */
  readAhead(): Promise<unknown>;
  peek(position: StreamPosition): Message | undefined;
  /** The stream's lease, as the first message holds it. */
  readonly hold: Hold;
  /** Marks a message as started, and returns the arguments for `runInStream`. */
  begin(item: StreamItem): readonly [DeliveryContext, StreamTurn];
  /** Whether the message completed without a dedup record. */
  isUnrecorded(): boolean;
};

export type Performed = {
  readonly passed: readonly (SequenceDone & { readonly item: StreamItem })[];
  readonly stops?: SequenceStopped | undefined;
};

export type GroupEnd = Pick<Performed, 'passed'> & {
  readonly guard: Guard;
  /** Whether the lease is kept, because the next message is available. */
  readonly isHeld: boolean;
  /** The verdict on the message that stopped the stream, and the delay before its retry. */
  readonly stops?: { readonly verdict: Verdict; readonly wait: Wait | undefined } | undefined;
};

/**
 * Runs a group's handlers and advances the cursor past the completed messages.
 * @returns `undefined` if nothing was written and the group must be retried one message at a time
 * @throws LEASE_LOST, IN_PROGRESS, STORE_UNAVAILABLE, or the error of a rejected write
 */
export type Commit = (group: Group) => Promise<GroupEnd | undefined>;

/** When a sweep first looks at a parked message that has failed. It then follows the back-off. */
const firstRetryMs = 1_000;

/**
 * The verdict of a guard whose stream must continue later at a parked message. Its redelivery does
 * that, unless nacks would make Pub/Sub dead-letter the guard: then the stream's timer does.
 */
export async function continueLater(
  { wake }: FifoLayer,
  guard: Guard,
  { stream }: StreamPosition,
  nacked: Verdict,
  inMs = (nacked.kind === 'nack' && nacked.retryAfterMs) || 0,
): Promise<Verdict> {
  if (!guard.isCounted || !wake) return nacked;
  return (await wake(stream, waitFor(inMs))) === false ? nacked : guard.verdict;
}

export const phaseOfNextRun = (layer: FifoLayer) =>
  layer.dedup.executor.phaseOfClaim(crashLimitOf(layer) === 1);

/** Without claims on keys, the cursor counts crashes towards `dedup.maxAttempts` too. */
export function crashLimitOf({ fencesByCursor, maxAttempts, plan }: FifoLayer): number {
  const ofKey = (fencesByCursor && plan.keyAttempts) || maxAttempts;
  return Math.min(ofKey, maxAttempts || ofKey);
}

/**
 * A cursor that provides fences keeps up with the clock, from which the fences of dedup records
 * start.
 */
export const withClockRevision = ({ fencesByCursor, clock }: FifoLayer, cursor: Cursor): Cursor =>
  fencesByCursor ? { ...cursor, rev: Math.max(cursor.rev, firstRev(clock.nowMs())) } : cursor;

/**
 * Whether a message only takes up its sequence number: a tombstone, or a message that this consumer
 * has handled under another number.
 */
export const isPlaceholder = ({ lease }: Group, { message }: StreamItem): boolean =>
  message.attributes[attribute.tombstone] !== undefined ||
  isRedrivenForOther(lease.record(), message);

/** False if the stream is diverted, or the message has no attempt left. */
export const mayRun = ({ maxAttempts }: FifoLayer, { attempts, blocked }: HeadState): boolean =>
  blocked?.lane === undefined && !hasExhaustedAttempts(attempts, maxAttempts);

/**
 * Takes a group's messages in order until one stops the stream.
 * @param run may return `undefined` to leave its message to the next group
 * @param onEnd called once the stream has passed a message or stopped at it
 */
export async function performGroup(
  layer: FifoLayer,
  group: Group,
  run: (item: StreamItem) => Promise<Outcome | undefined>,
  onEnd?: (item: StreamItem, end: SequenceEnd) => void,
): Promise<Performed> {
  const perform = async (item: StreamItem, state: HeadState): Promise<SequenceEnd | undefined> => {
    const isEmpty = isPlaceholder(group, item);
    const head = { ...(isEmpty ? asTombstone(item) : item), ...state, lease: group.lease };
    if (!mayRun(layer, state)) return endWithoutHandler(layer, head);
    const outcome = isEmpty ? outcomeOf(ack('tombstone')) : await run(item);
    return outcome?.kind === 'done'
      ? { kind: 'passes', verdict: outcome.verdict, blocked: state.blocked }
      : outcome && endUnsuccessful(layer, head, outcome);
  };
  const passed: Performed['passed'][number][] = [];
  let { attempts, blocked } = group;
  while (passed.length < group.size) {
    const item = await group.item(passed.length);
    if (item) await checkLease(group.lease);
    const end = item && (await perform(item, { attempts, blocked }));
    if (!end) break;
    onEnd?.(item, end);
    if (end.kind === 'stops') return { passed, stops: end };
    passed.push({ ...end, item });
    ({ blocked } = end);
    attempts = 0;
    if (passed.length < group.size && group.lease.signal().aborted) break;
  }
  return { passed };
}

const asTombstone = ({ message, ...item }: StreamItem): StreamItem => ({
  ...item,
  message: {
    ...message,
    attributes: { [attribute.tombstone]: 'duplicate', ...message.attributes },
  },
});

const mayHaveCopy = ({ deliveries }: FifoLayer, item: StreamItem): boolean =>
  item.mayBeParked || deliveries.mayHaveParked(item.position);

const mayRead = ({ locksRows }: FifoLayer, isInTransaction: boolean): boolean =>
  !(isInTransaction && locksRows);

/** Plans a group's commit: the new cursor, and the messages to unpark. */
async function planCommit(
  layer: FifoLayer,
  group: Group,
  { passed, stops }: Performed,
  isInTransaction = false,
) {
  const { clock, passOver } = layer;
  const next = await group.item(passed.length, isInTransaction);
  const guard =
    next?.delivery ?? passed.findLast(({ item }) => item.delivery)?.item.delivery ?? group.guard;
  const isHeld = !stops && next !== undefined;
  const last = passed.at(-1);
  const existedMs = passOver?.joinsUntilMs();
  const recent = passed.flatMap(({ item: { message, arrival, work } }) => {
    const done = recentOf(arrival, message.publishTimeMs, existedMs);
    return done ? { ...done, ...(work && { content: shortFingerprintOf(work.fingerprint) }) } : [];
  });
  const alone = last && group.isUnrecorded() && { unrecorded: last.item.position.seq };
  const wait = stops && waitOf(stops.action.verdict);
  const phase = isHeld ? phaseOfNextRun(layer) : undefined;
  const change = (before: Cursor): Cursor => {
    const held = withClockRevision(layer, before);
    // A batch's transaction that seemed to fail has moved the cursor further.
    if (next && held.last >= next.position.seq) return withLeaseReleased(held);
    const advanced = last
      ? {
          ...advancedTo(held, last.item.position.seq, recent),
          ...alone,
          blocked: blockAfterHead(last.blocked),
        }
      : held;
    const behind = passed.reduce(
      (cursor, { item: { arrival } }) =>
        arrival.source ? withPassedSource(cursor, arrival.sequence, arrival.source) : cursor,
      advanced,
    );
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

/** Advances the cursor past the completed messages in a separate write. */
export async function commitCursor(
  layer: FifoLayer,
  group: Group,
  performed: Performed,
): Promise<GroupEnd> {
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
    const parked = parkedFor(
      item.position,
      item.message,
      reason,
      layer.clock.nowMs(),
      layer.sweepAfterMs,
    );
    layer.deliveries.parks(item.position);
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

/**
 * Lets the first attempt at each message use the cursor instead of a dedup record (protocol 6.5).
 */
function createCursorCompletions(
  { commitEvery, consumer, dedup }: FifoLayer,
  { lease, touched, readAtMs }: Turn,
) {
  let begun = touched;
  let unrecorded: { readonly record: (() => Promise<unknown>) | undefined } | undefined;
  const recordInCursor: CursorTurn['recordInCursor'] = (record) => {
    unrecorded = { record };
  };
  return {
    turnOf({ arrival, position }: StreamItem): CursorTurn | undefined {
      const { seq } = position;
      // Protection: the cursor replaces the dedup record only for the first run.
      const isFirst = seq > begun;
      begun = Math.max(begun, seq);
      unrecorded = undefined;
      const { tried, ousted } = lease.record();
      if (
        commitEvery > 1 ||
        dedup.executor.isBatched ||
        dedup.rules.consumer !== consumer ||
        tried?.seq !== seq
      )
        return undefined;
      const other = ousted?.findLast(({ key }) => key === arrival.key);
      return {
        sinceMs: tried.sinceMs,
        recordInCursor: isFirst ? recordInCursor : undefined,
        busyMs: other ? other.untilMs - readAtMs : 0,
      };
    },
    isUnrecorded: () => unrecorded !== undefined,
    /**
     * Writes the dedup record if the cursor did not move. Otherwise the message would run again.
     */
    record: async () => void (await unrecorded?.record?.()),
  };
}

/**
 * Runs the handlers, then saves the cursor in a separate write. After a crash in between, the group
 * runs again.
 */
export const createRun = (layer: FifoLayer): RunStream =>
  createRunBy(layer, async (group) =>
    commitCursor(
      layer,
      group,
      await performGroup(layer, group, (item) =>
        layer.dedup.runInStream(item.message, ...group.begin(item)),
      ),
    ),
  );

/**
 * Runs a stream's messages in order under one lease, while the next message is waiting in this
 * process or parked. Messages run in groups of up to `commitEvery`. Each group is one commit, and
 * its deliveries are acked only after that commit.
 *
 * One delivery, the guard, always stays unacked: that of the next message, or else of the last
 * message that had a delivery. The guard may change after each commit. If the process crashes,
 * Pub/Sub redelivers the guard, which resumes the stream.
 */
export function createRunBy(layer: FifoLayer, commit: Commit): RunStream {
  const { deliveries, telemetry, maxAttempts } = layer;
  const { executor } = layer.dedup;
  // A write for each message that waits for a connection would slow down every busy stream.
  const recordsStart = executor.isBatched && Boolean(layer.plan.backOff?.attempts);
  const writeLater = (write: () => Promise<unknown>) =>
    executor.trackWrite(retryFailedWrite(layer.system, layer.leaseMs, write));
  return async (turn, first) => {
    const { lease, cursor } = turn;
    const { round } = cursor;
    let { attempts, blocked } = cursor;
    // After a crash, run one message at a time, so that a crash is not blamed on the first message
    // of the group.
    let size = attempts > 0 || crashesOf(cursor) > 0 ? 1 : layer.commitEvery;
    let guard = first;
    let count = 0;
    let begun = 0;
    let hold: Hold;
    const following = createPrefetcher(layer, turn.isParked);
    const mayBeParked = turn.isParked || turn.position.seq <= turn.touched;
    const identified = (one: Omit<StreamItem, 'arrival'>): StreamItem => ({
      ...one,
      arrival: arrivalOf(one.message, one.position),
      work: validWorkOf(one.message, layer.dedup.rules),
    });
    // After a restore, a guard at this position may be another message, which is a dead letter.
    // Protection: a rolled-back message keeps its dead letter when it guards its replacement.
    const isOwnTurn =
      first.position.seq === turn.position.seq && first.verdict.kind !== 'deadLetter';
    /** The available, unfinished messages, starting at the head. */
    let items: StreamItem[] = [
      identified({
        ...turn,
        mayBeParked,
        delivery: isOwnTurn ? first : undefined,
      }),
    ];
    const after = ({ position }: StreamItem): StreamPosition => ({
      ...position,
      seq: position.seq + 1,
    });
    const item: Group['item'] = async (index, isInTransaction = false) => {
      const last = items.at(-1);
      if (!last || items.length !== index) return items[index];
      const position = after(last);
      // Protection: a run continues only with a message that names its predecessor.
      const accepts = (message: Message) => follows(last.arrival, arrivalOf(message, position));
      const next = await following.next(position, guard, accepts, mayRead(layer, isInTransaction));
      if (next) items.push(identified(next));
      return items[index];
    };
    const readCopy = async (one: StreamItem) => {
      one.isParkedCopy ??= await hasParkedCopy(layer, one);
    };
    const readAhead = () => {
      const [last] = items.slice(-1);
      const copies = items.filter((one) => one.delivery && mayHaveCopy(layer, one));
      return Promise.all([
        last && following.load(after(last), executor.isBatched ? 1 : size),
        ...copies.map(readCopy),
      ]);
    };
    const begin: Group['begin'] = (one) => {
      begun = Math.max(begun, items.indexOf(one) + 1);
      if (executor.isBatched || mayRead(layer, true)) following.prefetch(after(one));
      const { context } = one.delivery ?? guard;
      const isHead = one === items[0];
      const known = {
        fence: lease.record().rev,
        attempt: isHead ? attempts + 1 : 1,
        scope: one.delivery?.context.scope,
      };
      // The cursor counts only the crashes of its head. After an operator's command, that message
      // has a new attempt.
      const runsOnce =
        maxAttempts === 1 && executor.isBatched && (cursor.commanded ?? 0) < one.position.seq;
      return [
        // Protection: a replay uses new dedup keys.
        lazyContext(() => anySignal(context.signal, lease.signal()), {
          ...known,
          ordering: 'stream',
          ...(round > 0 && { round }),
        }),
        {
          hold: isHead ? hold : { ...hold, phase: undefined, isLastAttempt: false, crashes: 0 },
          work: one.work,
          hasOneAttempt: crashLimitOf(layer) === 1,
          runsOnce,
          cursor: turnOf(one),
        },
      ];
    };
    const { turnOf, isUnrecorded, record } = createCursorCompletions(layer, turn);
    const giveBack = (left: readonly StreamItem[], verdict: Verdict): void => {
      for (const { delivery } of left) if (delivery && delivery !== guard) delivery.settle(verdict);
    };
    const free = async (change: (cursor: Cursor) => Cursor) => {
      await record();
      await lease.end(change, 'forever');
    };
    try {
      for (;;) {
        begun = 0;
        hold = holdOn(lease, recordsStart, attempts + 1 === crashLimitOf(layer));
        const end = await commit({
          lease,
          attempts,
          blocked,
          size,
          guard,
          hold,
          item,
          readAhead,
          begin,
          isUnrecorded,
          peek: following.peek,
        });
        if (!end) {
          size = 1;
          continue;
        }
        const { passed, stops, isHeld } = end;
        for (const { item: done, verdict } of passed)
          if (done.delivery) done.delivery.verdict = verdict;
        for (const one of new Set([guard, ...passed.map(({ item: { delivery } }) => delivery)]))
          if (one && one !== end.guard) one.settle(one.verdict);
        ({ guard } = end);
        count += passed.length;
        items = items.slice(passed.length);
        attempts = 0;
        const last = passed.at(-1);
        if (last) ({ blocked } = last);
        const position = last?.item.position ?? turn.position;
        if (last) deliveries.moved(position.stream);
        if (last) deliveries.wake(position.stream, isHeld ? position.seq : position.seq + 1);
        if (isHeld) continue;
        const [stopped, ...rest] = items;
        giveBack(rest, nack('inProgress'));
        if (!stops || !stopped) return { last: position, guard, count, stop: undefined };
        // No delivery may come for a parked message that a pause or close has left.
        const wait =
          stops.wait ??
          (!stopped.delivery &&
            stops.verdict.reason === 'inProgress' &&
            executor.isStopped() &&
            waitFor(0));
        // Protection: a timer ends the wait of a stream.
        const isTimerSet = wait && (await layer.wake?.(position.stream, wait));
        // The redelivery sets the timer.
        if (wait && isTimerSet === false)
          return { last: stopped.position, guard, count, stop: nack('storeUnavailable') };
        // A guard whose own message is done is acked if the message that stopped the stream is
        // safely parked.
        let stop =
          stops.verdict.kind === 'nack' || guard === stopped.delivery
            ? stops.verdict
            : guard.verdict;
        if (stop.kind === 'nack' && !stopped.delivery)
          stop = await continueLater(layer, guard, position, stop, firstRetryMs);
        return { last: stopped.position, guard, count, stop };
      }
    } catch (error) {
      const verdict = verdictOfError(error);
      const { reason } = verdict;
      const position = items[0]?.position ?? turn.position;
      telemetry.log.warn(
        { stream: position.stream, seq: position.seq, reason: textOf(error) },
        'cursor not moved',
      );
      if (reason === 'leaseLost') telemetry.count('ptk.fifo.lease_lost');
      // No part of the group is known to be written. A rejected handler write counts as a failure
      // of its message.
      if (reason === 'leaseLost' || reason === 'storeUnavailable') await lease.drop();
      // If the stream were never released, this run would count as a crash.
      if (reason === 'storeUnavailable') writeLater(() => free(withLeaseReleased));
      else if (reason === 'leaseLost') await record().catch(() => writeLater(record));
      else await free(reason === 'failed' ? failed : withLeaseReleased).catch(() => lease.drop());
      giveBack(items.slice(0, begun), verdict);
      giveBack(items.slice(begun), nack('inProgress'));
      return { last: position, guard, count, stop: verdict };
    }
  };
}
