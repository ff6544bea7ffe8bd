import { BoundedCache } from '../../core/bounded-cache.ts';
import { textOf } from '../../core/errors.ts';
import { type StreamSource, streamSourceOf } from '../../core/message.ts';
import type { Stored } from '../../core/ports.ts';
import { settledPut } from '../../core/records.ts';
import { waitFor } from '../../core/wait.ts';
import type { DatedEntry } from '../../outbox/store.ts';
import {
  type Cursor,
  cursorKeyOf,
  cursorOf,
  freshCursor,
  originOf,
  passedOver,
} from '../cursor.ts';
import { streamLeaseRemainingMs } from '../decide.ts';
import { noDirective, outsidePauseMs } from '../directives/decide.ts';
import type { FifoLayer, PassOver, SubscriptionParts } from '../options.ts';
import type { StreamPosition } from '../store.ts';
import { isDerivedName, publishedNameOf } from '../stream-names.ts';
import { passedAsFiltered } from './decide-filtered.ts';
import { lossOf, mayHaveLost } from './decide-lost.ts';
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
 * The same in the first seconds of deliveries, so that a new subscription joins a stream before its
 * messages are parked.
 */
const firstLookUpsEveryMs = creationWaitMs / 3;
const rememberedStreams = 2_000;

/** The source of the lowest message that has arrived, and whether the outbox may be consulted. */
type Publisher = { readonly source: StreamSource | undefined; readonly isOwn: boolean };

/**
 * Skips the sequence numbers that a subscription can never receive: those that its filter excludes,
 * that predate it (protocol 4.13), or that an operator has declared lost (11.3).
 */
export function createPassOver(
  layer: Omit<FifoLayer, 'passOver'>,
  subscription: SubscriptionParts,
): PassOver {
  const { consumer, store, clock, deliveries, gapTimeoutMs } = layer;
  const { log } = layer.telemetry;
  const { membership, hasFilter, hasOpaqueFilter = false } = subscription;
  const isFilteredAndDerived = (stream: string) =>
    (hasFilter || hasOpaqueFilter) && isDerivedName(stream);
  const gapTimer = createGapTimer(layer, subscription.isPushed);
  const directive = () => layer.directive?.() ?? noDirective;
  const history: SubscriptionParts['history'] = (range, limit) =>
    subscription.history({ ...range, stream: publishedNameOf(range.stream) }, limit);
  const lookUps = new BoundedCache<
    string,
    {
      readonly head: string;
      readonly atMs: number;
      readonly outcome: ReturnType<PassOver['attempt']>;
    }
  >(rememberedStreams);

  /**
   * False, without a read, for a stream that began after the subscription or has moved beyond that,
   * and where an operator has moved the cursor back.
   */
  const mayJoin = (
    { epoch, last, round, commanded = 0, tried, recent }: Cursor,
    existedMs: number,
  ): boolean =>
    subscription.joins &&
    !subscription.isUnread?.() &&
    Math.max(epoch, recent.at(-1)?.originMs ?? 0) <= existedMs &&
    round === 0 &&
    // A resume does not move the cursor, but it clears the attempts of a message that has arrived.
    commanded <= (tried?.seq === last + 1 ? last : last + 1);

  const hasLoss = (cursor: Cursor): boolean => {
    const { lostBeforeMs } = directive();
    return lostBeforeMs !== undefined && mayHaveLost(cursor, lostBeforeMs);
  };
  const mayJoinOrHaveLost = (cursor: Cursor) =>
    hasLoss(cursor) || mayJoin(cursor, membership.existedMs() ?? Number.POSITIVE_INFINITY);

  /**
   * What the last handled message proves: the subscription receives whatever was published after
   * it.
   */
  const evidenceOf = async (
    { stream, epoch }: StreamPosition,
    { last, start, skipped, recent }: Cursor,
    { source, isOwn }: Publisher,
  ): Promise<Pick<SubscriptionCoverage, 'joins' | 'handledMs' | 'hasHandledPrompt'>> => {
    const seq = skipped.reduceRight(
      (highest, one) => (one === highest ? highest - 1 : highest),
      last,
    );
    if (seq < start) return { joins: true, handledMs: undefined };
    const [handled] = isOwn ? await history({ stream, epoch, from: seq, to: seq }, 1) : [];
    if (!handled && source?.previous !== undefined)
      return { joins: true, handledMs: undefined, hasHandledPrompt: hasPromptMessage(recent) };
    return { joins: handled !== undefined, handledMs: handled && handledMsOf(handled, recent) };
  };

  const reachOf = async (
    position: StreamPosition,
    cursor: Cursor,
    waitingMs: number,
    publisher: Publisher,
  ): Promise<SubscriptionCoverage> => {
    const { subscriptions, quietMs, nowMs } = await membership.read();
    const earliest = (field: 'existedMs' | 'absentMs' | 'beganMs') =>
      Math.min(...subscriptions.map((one) => one[field]));
    const existedMs = earliest('existedMs');
    // A subscription with another filter may be about to register.
    const areAllKnown =
      !subscription.mayHaveSiblings || nowMs - earliest('beganMs') >= gapTimeoutMs;
    const { lostBeforeMs: beforeMs } = directive();
    const source = publisher.source && withLateFrom(publisher.source, cursor.last + 1);
    const loss =
      beforeMs !== undefined && mayHaveLost(cursor, beforeMs)
        ? lossOf({
            beforeMs,
            earlierMs: source && earlierUntilMs(source),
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
        ? await evidenceOf(position, cursor, publisher)
        : { joins: false, handledMs: undefined }),
      existedMs,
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
    reach: SubscriptionCoverage,
  ) => {
    const { key, dueAtMs, seq } = entry;
    const needsLedger =
      dueAtMs !== undefined && (reach.joins || reach.loss) && !isFilteredOut(entry, reach);
    const stream = publishedNameOf(position.stream);
    return needsLedger
      ? layer.gaps?.delayOf?.({ ...position, stream, seq }, { key, dueAtMs })
      : undefined;
  };

  /**
   * The first sequence number from `from` that cannot be skipped, at most `arrived.seq`, and why
   * the search stopped there.
   */
  const search = async (
    arrived: StreamPosition,
    from: number,
    reach: SubscriptionCoverage,
    publisher: Publisher,
  ): Promise<{ readonly next: number; readonly fate: MissingMessageOutlook }> => {
    const { stream, epoch, seq: to } = arrived;
    const source = publisher.source && withLateFrom(publisher.source, from);
    const { isOwn } = publisher;
    let next = from;
    for (const limit of pages) {
      const entries = isOwn ? await history({ stream, epoch, from: next, to }, limit) : [];
      for (const dated of entries) {
        const following = dated.entry.seq === to ? source : undefined;
        const before =
          dated.entry.seq > next
            ? decideWithoutEntry(epoch, true, reach, following)
            : 'unreachable';
        if (before !== 'unreachable') return { next, fate: before };
        next = dated.entry.seq;
        if (next === to) break;
        const fate = decideMissing(dated, await delayOf(arrived, dated, reach), reach);
        if (fate !== 'unreachable') return { next, fate };
        next += 1;
      }
      if (next === to) break;
      if (entries.length === limit) continue;
      const fate = decideWithoutEntry(epoch, false, reach, source);
      return { next: fate === 'unreachable' ? to : next, fate };
    }
    return { next, fate: 'expected' };
  };

  const publisherOf = async (arrived: StreamPosition): Promise<Publisher | undefined> => {
    const message = deliveries.messageOf(arrived) ?? (await store.ahead(arrived, 1))[0];
    if (!message) return undefined;
    const source = streamSourceOf(message);
    // Protection: a subscriber reads only its publisher's outbox.
    const isOwn = !source || (await layer.database?.numbers(arrived, source.origin)) !== false;
    return { source, isOwn };
  };

  /**
   * Whether a further origin has a message from `from` to before `arrived` that was parked under
   * the stream's own name, before that name had a cursor.
   */
  const hasMisplaced = async (arrived: StreamPosition, from: number, origin: string) => {
    const stream = publishedNameOf(arrived.stream);
    if (stream === arrived.stream) return false;
    const position = await store.lowestFrom?.({ ...arrived, stream, seq: from });
    if (position?.epoch !== arrived.epoch || position.seq >= arrived.seq) return false;
    const [message] = await store.ahead(position, 1);
    return message === undefined || streamSourceOf(message)?.origin === origin;
  };

  const pass = async (
    position: StreamPosition,
    cursor: Cursor,
    current: Stored<Cursor> | undefined,
    waitingMs: number,
  ) => {
    const { stream, epoch } = position;
    const from = cursor.last + 1;
    const isDerived = isFilteredAndDerived(stream);
    // Never skip a message that has arrived. A parked duplicate of a completed message hides later
    // ones until a sweep removes it.
    const parked =
      isDerived || mayJoinOrHaveLost(cursor) ? await store.lowest(consumer, stream) : undefined;
    if (parked && (parked.epoch < epoch || (parked.epoch === epoch && parked.seq <= from)))
      return 'expected';
    const lowestHere = deliveries.lowestAfter({ ...position, seq: cursor.last });
    const seq = Math.min(
      position.seq,
      lowestHere ?? position.seq,
      parked?.epoch === epoch ? parked.seq : position.seq,
    );
    if (seq === from) return 'expected';
    const publisher = await publisherOf({ ...position, seq });
    if (!publisher) return 'expected';
    const origin = publisher.source?.origin;
    // A message of another origin may be parked under this name until a sweep moves it.
    if (origin !== undefined && (originOf(cursor) ?? origin) !== origin) return 'expected';
    if (origin !== undefined && (await hasMisplaced({ ...position, seq }, from, origin)))
      return 'expected';
    const assumesFilter = isDerived && (hasOpaqueFilter || !publisher.isOwn);
    const skipTo = async (next: number, level: 'debug' | 'info' | 'warn') => {
      const passed = assumesFilter ? passedAsFiltered : passedOver;
      const write = passed(cursor, layer.peers.newId(), next - 1, origin);
      const key = cursorKeyOf(consumer, stream);
      const put = await settledPut(layer, key, write, current?.version ?? 'absent', 'forever');
      if (put.kind === 'applied')
        log[level](
          { stream, epoch, from, to: next - 1 },
          'skipped sequence numbers that this subscription cannot receive',
        );
      deliveries.wake(stream, next);
      return 'changed' as const;
    };
    if (
      assumesFilter &&
      (await gapTimer.hasTimedOut(from, { ...position, seq }, parked?.parkedAtMs))
    )
      return skipTo(seq, 'debug');
    const reach = await reachOf(position, cursor, waitingMs, publisher);
    if (assumesFilter && !reach.joins && !reach.loss) return 'undecided';
    if (!reach.joins && !hasFilter && !reach.loss) return 'expected';
    // The margin covers the clock of the process that parked the message.
    const waitedBefore = parked && parked.parkedAtMs < reach.existedMs - creationLagMs;
    const keepsGap = subscription.keepsEarlierGaps && waitedBefore;
    if (keepsGap && !reach.loss) return 'expected';
    const searched = keepsGap ? { ...reach, joins: false } : reach;
    const { next, fate } = await search({ ...position, seq }, from, searched, publisher);
    // The early message may be parked, and then looks no more.
    if (fate === 'undecided' && isJustCreated(reach))
      await layer.wake?.(stream, waitFor(creationWaitMs));
    if (next === from) return fate === 'undecided' ? fate : 'expected';
    return skipTo(next, reach.loss ? 'warn' : reach.joins ? 'info' : 'debug');
  };

  return {
    onDelivery(position) {
      if (isFilteredAndDerived(position.stream)) gapTimer.onDelivery(position);
    },
    joinsUntilMs: () =>
      subscription.joins ? (membership.existedMs() ?? Number.POSITIVE_INFINITY) : undefined,
    isLikely: (cursor) =>
      hasFilter || hasLoss(cursor) || mayJoin(cursor, (membership.existedMs() ?? 0) - 1),

    async attempt(position, current, waitingMs) {
      const { stream, epoch } = position;
      const cursor = current
        ? cursorOf(current.record, `of stream ${stream}`)
        : freshCursor(epoch, Number(layer.startAt));
      const hasHeadArrived = cursor.attempts > 0 || cursor.started > cursor.last;
      // A message that was nacked before the loss may be among the lost ones.
      const mayBeGone = current && current.writtenAtMs < (directive().lostBeforeMs ?? 0);
      if ((hasHeadArrived && !mayBeGone) || streamLeaseRemainingMs(current) > 0) return 'expected';
      if (!hasFilter && !isFilteredAndDerived(stream) && !mayJoinOrHaveLost(cursor))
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
        return await before.outcome;
      const outcome = pass(position, cursor, current, waitingMs ?? 0).catch((error: unknown) => {
        log.warn(
          { stream, seq: cursor.last + 1, reason: textOf(error) },
          'could not look up a missing sequence number',
        );
        return 'expected' as const;
      });
      lookUps.set(stream, { head, atMs: clock.monotonicMs(), outcome });
      // A cursor that is deleted later looks the same as before, so a change is not remembered.
      if ((await outcome) === 'changed' && lookUps.get(stream)?.outcome === outcome)
        lookUps.delete(stream);
      return await outcome;
    },
  };
}
