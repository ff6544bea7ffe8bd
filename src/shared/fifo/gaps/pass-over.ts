import { BoundedCache } from '../../core/bounded-cache.ts';
import { streamSourceOf } from '../../core/message.ts';
import type { Stored } from '../../core/ports.ts';
import { waitFor } from '../../core/wait.ts';
import type { DatedEntry } from '../../outbox/store.ts';
import { type Cursor, freshCursor, hasHeadArrived, originOf, passedOver } from '../cursor.ts';
import { writeCursor } from '../cursor-access.ts';
import { streamLeaseRemainingMs } from '../decide.ts';
import { noDirective, outsidePauseMs } from '../directives/decide.ts';
import type { FifoLayer, PassOver, SubscriptionParts } from '../options.ts';
import type { StreamPosition } from '../store.ts';
import { publishedNameOf } from '../stream-names.ts';
import { isFilteredAndDerived, passedAsFiltered } from './decide-filtered.ts';
import { lossOf } from './decide-loss.ts';
import {
  creationLagMs,
  creationWaitMs,
  decideMissing,
  decideWithoutEntry,
  earlierUntilMs,
  handledMsOf,
  hasPromptMessage,
  isFilteredOut,
  isJustCreated,
  type MissingMessageOutlook,
  type SubscriptionCoverage,
  withLateFrom,
} from './decide-missing.ts';
import { parseFilter } from './filter.ts';
import { createGapTimer } from './filtered-gaps.ts';
import { type GapPublisher, warnOfFailedLookUp } from './gaps.ts';

/**
 * Entries are read in pages of these sizes, so a stream that must wait costs few reads. After the
 * last page the cursor is saved.
 */
const pages = [2, 8, 32, 128, 500, 500, 500];
/**
 * A delivery that waits checks its cursor several times a second, and the outbox at most this
 * often.
 */
const lookUpEveryMs = 5_000;
/**
 * The interval in the first seconds of deliveries, so that a new subscription joins a stream before
 * its messages are parked.
 */
const firstLookUpsEveryMs = creationWaitMs / 3;
const rememberedStreams = 2_000;

/** The missing sequence numbers between a cursor and the lowest message that has arrived. */
type Gap = GapPublisher & {
  readonly from: number;
  readonly arrived: StreamPosition;
  /** When the stream's lowest parked message was parked, if that message was read. */
  readonly parkedAtMs: number | undefined;
};

/** Whether a message that was numbered by this time may still be ahead of the cursor. */
const mayAwaitMessageFrom = ({ epoch, recent }: Cursor, timeMs: number): boolean =>
  Math.max(epoch, recent.at(-1)?.originMs ?? 0) <= timeMs;

const skipLogLevelOf = ({ loss, joins }: SubscriptionCoverage) =>
  loss ? 'warn' : joins ? 'info' : 'debug';

/**
 * Skips the sequence numbers that a subscription can never receive: those that its filter excludes,
 * that predate it (protocol 4.13), or that belong to a loss that an operator declared (11.3).
 */
export function createPassOver(
  layer: Omit<FifoLayer, 'passOver'>,
  subscription: SubscriptionParts,
): PassOver {
  const { consumer, store, clock, deliveries, gapTimeoutMs } = layer;
  const { log } = layer.telemetry;
  const { membership, hasFilter, hasOpaqueFilter = false } = subscription;
  const gapTimer = createGapTimer(layer, subscription.isPushed);
  const directive = () => layer.directive?.() ?? noDirective;
  const history = ({ stream, epoch }: StreamPosition, from: number, to: number, limit: number) =>
    subscription.history({ stream: publishedNameOf(stream), epoch, from, to }, limit);
  const lookUps = new BoundedCache<
    string,
    {
      readonly head: string;
      readonly atMs: number;
      readonly result: ReturnType<PassOver['attempt']>;
    }
  >(rememberedStreams);

  /**
   * Whether the subscription may still have to join the stream. That is ruled out if the stream
   * began after the subscription or has moved beyond that time, or an operator moved the cursor
   * back.
   */
  const mayJoin = (cursor: Cursor, existedMs: number): boolean => {
    const { last, round, commanded = 0, tried } = cursor;
    return (
      subscription.joins &&
      !subscription.isUnread?.() &&
      mayAwaitMessageFrom(cursor, existedMs) &&
      round === 0 &&
      // A resume does not move the cursor, but it clears the attempts of a message that has
      // arrived.
      commanded <= (tried?.seq === last + 1 ? last : last + 1)
    );
  };

  const hasLoss = (cursor: Cursor): boolean => {
    const { lostBeforeMs } = directive();
    return lostBeforeMs !== undefined && mayAwaitMessageFrom(cursor, lostBeforeMs);
  };
  const mayJoinOrHasLoss = (cursor: Cursor) =>
    hasLoss(cursor) || mayJoin(cursor, membership.existedMs() ?? Number.POSITIVE_INFINITY);

  /**
   * What the last handled message proves: the subscription receives whatever was published after
   * it.
   */
  const evidenceOf = async (
    { arrived, source, isOwn }: Gap,
    { last, start, skipped, recent }: Cursor,
  ): Promise<Pick<SubscriptionCoverage, 'joins' | 'handledMs' | 'hasHandledPrompt'>> => {
    const seq = skipped.reduceRight(
      (highest, one) => (one === highest ? highest - 1 : highest),
      last,
    );
    if (seq < start) return { joins: true, handledMs: undefined };
    const [handled] = isOwn ? await history(arrived, seq, seq, 1) : [];
    if (!handled && source?.previous !== undefined)
      return { joins: true, handledMs: undefined, hasHandledPrompt: hasPromptMessage(recent) };
    return { joins: handled !== undefined, handledMs: handled && handledMsOf(handled, recent) };
  };

  const readCoverage = async (
    gap: Gap,
    cursor: Cursor,
    waitingMs: number,
  ): Promise<SubscriptionCoverage> => {
    const { subscriptions, quietMs, nowMs } = await membership.read();
    const earliest = (field: 'existedMs' | 'absentMs' | 'beganMs') =>
      Math.min(...subscriptions.map((one) => one[field]));
    const existedMs = earliest('existedMs');
    // A subscription with another filter may be about to register.
    const areAllKnown =
      !subscription.mayHaveSiblings || nowMs - earliest('beganMs') >= gapTimeoutMs;
    const { lostBeforeMs: beforeMs } = directive();
    const loss =
      beforeMs !== undefined && mayAwaitMessageFrom(cursor, beforeMs)
        ? lossOf({
            beforeMs,
            earlierMs: gap.source && earlierUntilMs(gap.source),
            nowMs,
            retentionMs: subscription.retentionMs,
            gapTimeoutMs,
            waitingMs,
            quietMs: outsidePauseMs(membership.quietBeforeMs(beforeMs), directive(), nowMs),
          })
        : undefined;
    return {
      loss,
      ...(mayJoin(cursor, existedMs)
        ? await evidenceOf(gap, cursor)
        : { joins: false, handledMs: undefined }),
      existedMs,
      beganMs: earliest('beganMs'),
      quietMs: outsidePauseMs(quietMs, directive(), nowMs),
      nowMs,
      waitingMs,
      gapTimeoutMs,
      receivingMs: membership.receivingMs(),
      isCreated: earliest('absentMs') > 0,
      isFiltered: areAllKnown && subscriptions.every(({ filter }) => filter !== ''),
      topic: subscriptions[0]?.topic ?? '',
      filters: subscriptions.map(
        ({ filter }) => (areAllKnown && parseFilter(filter)) || (() => undefined),
      ),
      horizonMs: Math.max(earliest('absentMs'), nowMs - subscription.retentionMs),
    };
  };

  const delayOf = (
    position: StreamPosition,
    { entry }: DatedEntry,
    coverage: SubscriptionCoverage,
  ) => {
    const { key, dueAtMs, seq } = entry;
    const needsLedger =
      dueAtMs !== undefined && (coverage.joins || coverage.loss) && !isFilteredOut(entry, coverage);
    const stream = publishedNameOf(position.stream);
    return needsLedger
      ? layer.gaps?.delayOf?.({ ...position, stream, seq }, { key, dueAtMs })
      : undefined;
  };

  /**
   * The first sequence number of a gap that cannot be skipped, at most `arrived.seq`, and why
   * the search stopped there.
   */
  const search = async (
    { from, arrived, source, isOwn }: Gap,
    coverage: SubscriptionCoverage,
  ): Promise<{ readonly next: number; readonly outlook: MissingMessageOutlook }> => {
    const { epoch, seq: to } = arrived;
    let next = from;
    /** Decides on the sequence numbers from `next` to before an entry, which have no entries. */
    const outlookBefore = ({ seq }: DatedEntry['entry']) =>
      seq > next
        ? decideWithoutEntry(epoch, true, coverage, seq === to ? source : undefined)
        : 'unreachable';
    for (const limit of pages) {
      const entries = isOwn ? await history(arrived, next, to, limit) : [];
      for (const dated of entries) {
        const before = outlookBefore(dated.entry);
        if (before !== 'unreachable') return { next, outlook: before };
        next = dated.entry.seq;
        if (next === to) break;
        const outlook = decideMissing(dated, await delayOf(arrived, dated, coverage), coverage);
        if (outlook !== 'unreachable') return { next, outlook };
        next += 1;
      }
      if (next === to) break;
      if (entries.length === limit) continue;
      const outlook = decideWithoutEntry(epoch, false, coverage, source);
      return { next: outlook === 'unreachable' ? to : next, outlook };
    }
    return { next, outlook: 'expected' };
  };

  /**
   * Whether a further origin has a message from `from` to before `arrived` that was parked under
   * the stream's own name, before that name had a cursor.
   */
  const hasMisplaced = async (arrived: StreamPosition, from: number, origin: string) => {
    const stream = publishedNameOf(arrived.stream);
    if (stream === arrived.stream) return false;
    const position = await store.lowestFrom({ ...arrived, stream, seq: from });
    if (position?.epoch !== arrived.epoch || position.seq >= arrived.seq) return false;
    const [message] = await store.ahead(position, 1);
    return message === undefined || streamSourceOf(message)?.origin === origin;
  };

  /** @returns `undefined` if the cursor's next message has arrived, or may have */
  const findGap = async (position: StreamPosition, cursor: Cursor): Promise<Gap | undefined> => {
    const { stream, epoch } = position;
    const from = cursor.last + 1;
    // Never skip a message that has arrived. A parked duplicate of a completed message hides later
    // ones until a sweep removes it.
    const parked =
      isFilteredAndDerived(subscription, stream) || mayJoinOrHasLoss(cursor)
        ? await store.lowest(consumer, stream)
        : undefined;
    if (parked && (parked.epoch < epoch || (parked.epoch === epoch && parked.seq <= from)))
      return undefined;
    const lowestHere = deliveries.lowestAfter({ ...position, seq: cursor.last });
    const seq = Math.min(
      position.seq,
      lowestHere ?? position.seq,
      parked?.epoch === epoch ? parked.seq : position.seq,
    );
    if (seq === from) return undefined;
    const arrived = { ...position, seq };
    const message = deliveries.messageOf(arrived) ?? (await store.ahead(arrived, 1))[0];
    if (!message) return undefined;
    const gap = { from, arrived, parkedAtMs: parked?.parkedAtMs };
    const source = streamSourceOf(message);
    if (!source) return { ...gap, source, isOwn: true };
    const { origin } = source;
    // Protection: a subscriber reads only its publisher's outbox.
    const isOwn = (await layer.database?.numbers(arrived, origin)) !== false;
    // A message of another origin may be parked under this name until a sweep moves it.
    if ((originOf(cursor) ?? origin) !== origin || (await hasMisplaced(arrived, from, origin)))
      return undefined;
    return { ...gap, source: withLateFrom(source, from), isOwn };
  };

  /** Moves the cursor over the part of its gap that cannot arrive. */
  const pass = async (
    position: StreamPosition,
    cursor: Cursor,
    current: Stored<Cursor> | undefined,
    waitingMs: number,
  ) => {
    const gap = await findGap(position, cursor);
    if (!gap) return 'expected';
    const { stream, epoch } = position;
    const { from, arrived, parkedAtMs } = gap;
    const assumesFilter =
      isFilteredAndDerived(subscription, stream) && (hasOpaqueFilter || !gap.isOwn);
    const skipTo = async (next: number, level: 'debug' | 'info' | 'warn') => {
      const passed = assumesFilter ? passedAsFiltered : passedOver;
      const write = passed(cursor, layer.peers.newId(), next - 1, gap.source?.origin);
      const put = await writeCursor(layer, stream, write, current);
      if (put.kind === 'applied')
        log[level](
          { stream, epoch, from, to: next - 1 },
          'skipped sequence numbers that this subscription cannot receive',
        );
      deliveries.wake(stream, next);
      return 'changed' as const;
    };
    if (assumesFilter && (await gapTimer.hasTimedOut(from, arrived, parkedAtMs)))
      return skipTo(arrived.seq, 'debug');
    const coverage = await readCoverage(gap, cursor, waitingMs);
    const { joins, loss, existedMs } = coverage;
    const needsFilter = !joins && !loss;
    if (needsFilter && assumesFilter) return 'undecided';
    // The margin covers the clock of the process that parked the message.
    const keepsGap =
      subscription.keepsEarlierGaps &&
      parkedAtMs !== undefined &&
      parkedAtMs < existedMs - creationLagMs;
    if ((needsFilter && !hasFilter) || (keepsGap && !loss)) return 'expected';
    const { next, outlook } = await search(gap, { ...coverage, joins: joins && !keepsGap });
    // The early message may be parked, and its delivery then makes no further attempt.
    if (outlook === 'undecided' && isJustCreated(coverage))
      await layer.wake?.(stream, waitFor(creationWaitMs));
    if (next === from) return outlook === 'undecided' ? outlook : 'expected';
    return skipTo(next, skipLogLevelOf(coverage));
  };

  return {
    onDelivery(position) {
      if (isFilteredAndDerived(subscription, position.stream)) gapTimer.onDelivery(position);
    },
    joinsUntilMs: () =>
      subscription.joins ? (membership.existedMs() ?? Number.POSITIVE_INFINITY) : undefined,
    isLikely: (cursor) =>
      hasFilter || hasLoss(cursor) || mayJoin(cursor, (membership.existedMs() ?? 0) - 1),

    async attempt(position, current, waitingMs) {
      const { stream, epoch } = position;
      const cursor = current?.record ?? freshCursor(epoch, Number(layer.startAt));
      // A message that was nacked before the loss may be part of the loss.
      const mayBeGone = current && current.writtenAtMs < (directive().lostBeforeMs ?? 0);
      if ((hasHeadArrived(cursor) && !mayBeGone) || streamLeaseRemainingMs(current) > 0)
        return 'expected';
      if (!hasFilter && !isFilteredAndDerived(subscription, stream) && !mayJoinOrHasLoss(cursor))
        return 'expected';
      // Deliveries that see the same cursor share one look-up.
      const head = `${epoch} ${cursor.last} ${current?.version}`;
      const before = lookUps.get(stream);
      const everyMs =
        membership.receivingMs() < lookUpEveryMs + creationWaitMs
          ? firstLookUpsEveryMs
          : lookUpEveryMs;
      if (
        waitingMs === undefined &&
        before?.head === head &&
        clock.monotonicMs() - before.atMs < everyMs
      )
        return await before.result;
      const result = pass(position, cursor, current, waitingMs ?? 0).catch((error: unknown) => {
        warnOfFailedLookUp(log, stream, cursor.last + 1, error);
        return 'expected' as const;
      });
      lookUps.set(stream, { head, atMs: clock.monotonicMs(), result });
      // A cursor that is deleted later looks the same as before, so a change is not remembered.
      if ((await result) === 'changed' && lookUps.get(stream)?.result === result)
        lookUps.delete(stream);
      return await result;
    },
  };
}
