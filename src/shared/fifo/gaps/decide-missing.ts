import { attribute, type StreamSource } from '../../core/message.ts';
import {
  type Entry,
  isErasedEntry,
  isKeptAttribute,
  keptAttributesOf,
} from '../../outbox/decide.ts';
import { stampMs } from '../../outbox/decide-source.ts';
import { markLagMs, outboxOptions } from '../../outbox/options.ts';
import type { DatedEntry } from '../../outbox/store.ts';
import type { Recent } from '../cursor.ts';
import type { GapDelayState } from '../options.ts';
import { dueAtMsInAttributes, type Loss, predatesLoss } from './decide-loss.ts';
import type { Filter } from './filter.ts';

/**
 * Whether a missing message can still arrive. `undecided`: it may be in a backlog from before the
 * consumer's first start.
 */
export type MissingMessageOutlook = 'unreachable' | 'undecided' | 'expected';

/** What a consumer's subscriptions can receive from one stream. All times use the store's clock. */
export type SubscriptionCoverage = {
  /** The topic's full name; empty if the topic is not known. */
  readonly topic: string;
  /** The filter of each subscription. */
  readonly filters: readonly Filter[];
  /** Whether every subscription has a filter. */
  readonly isFiltered: boolean;
  /** Whether messages that predate the subscription are skipped. */
  readonly joins: boolean;
  /**
   * Nothing that was published by this instant can arrive: the subscription did not exist, or no
   * longer retains it.
   */
  readonly horizonMs: number;
  /** The subscription existed at this instant. */
  readonly existedMs: number;
  /** When the first `subscribe` recorded the subscription, before it resolved. */
  readonly beganMs: number;
  /**
   * Whether `subscribe` created the subscription just before `existedMs`, so that there is no
   * earlier backlog.
   */
  readonly isCreated: boolean;
  /**
   * A handled message shows that the subscription receives the messages of this stream that were
   * marked as published from this instant.
   */
  readonly handledMs: number | undefined;
  /** `hasPromptMessage`, for a stream whose outbox is in another database. */
  readonly hasHandledPrompt?: boolean;
  readonly nowMs: number;
  readonly gapTimeoutMs: number;
  /** For how long no message from before the consumer's first start has been delivered. */
  readonly quietMs: number;
  /** For how long the stream has waited. */
  readonly waitingMs: number;
  /** For how long messages have been delivered to this process. */
  readonly receivingMs: number;
  /** Set if an operator has declared a loss of messages. */
  readonly loss?: Loss | undefined;
};

const outlookAfterLoss = ({ isCertain }: Loss): MissingMessageOutlook =>
  isCertain ? 'unreachable' : 'undecided';

/**
 * How long a new subscription waits for a message that was published while it was being created.
 */
export const creationWaitMs = 3_000;
/**
 * A message that needs no retry, relay or release is published within this time of its numbering.
 * It also covers the difference between two clocks.
 */
export const creationLagMs = 10_000;

/** A published entry is kept at least this long. */
const entryKeepMs = outboxOptions.stubTtlSeconds.min * 1_000;

/**
 * From when the subscription has received this stream, judging by the outbox entry of its last
 * handled message.
 */
export function handledMsOf(
  { entry, createdAtMs, writtenAtMs }: DatedEntry,
  recent: readonly Recent[],
): number | undefined {
  // A delayed or republished message arrives out of turn, and proves nothing about the numbers
  // after it.
  if (entry.state !== 'published' || entry.dueAtMs !== undefined) return undefined;
  // A publish call that timed out can still succeed after its retry, so the subscription may have
  // received only that late duplicate.
  const publishTimes = recent.flatMap(({ publishedMs }) => publishedMs ?? []);
  if (publishTimes.length === 0) return writtenAtMs;
  const publishedMs = Math.min(...publishTimes);
  // The publisher may have needed retries, so its later entries may also have been marked long
  // after their publish.
  if (publishedMs > createdAtMs + creationLagMs)
    return Math.max(writtenAtMs, publishedMs + markLagMs);
  // A compact entry is always written before its publish.
  return entry.messageId === null ? writtenAtMs : Math.max(writtenAtMs, publishedMs);
}

/**
 * Decides on a missing sequence number by its outbox entry (protocol 4.13).
 * @param delay the message's record in the delay ledger
 */
export function decideMissing(
  stored: DatedEntry,
  delay: GapDelayState | undefined,
  coverage: SubscriptionCoverage,
): MissingMessageOutlook {
  const isErased = isErasedEntry(stored.entry);
  const dated = isErased ? { ...stored, writtenAtMs: stored.createdAtMs } : stored;
  const { entry, createdAtMs, writtenAtMs } = dated;
  // Nothing tells any more whether the filter takes the message.
  if (isErased && coverage.isFiltered && isOfTopic(entry, coverage)) return 'unreachable';
  // Protection: a message that the filter excludes is skipped.
  if (isFilteredOut(entry, coverage)) return 'unreachable';
  if (coverage.loss && predatesLoss(dated, delay, coverage.loss))
    return outlookAfterLoss(coverage.loss);
  if (!coverage.joins || createdAtMs > coverage.existedMs || entry.state === 'pending')
    return 'expected';
  if (entry.state === 'dead' || delay?.state === 'cancelled') return 'unreachable';
  if (entry.dueAtMs !== undefined) {
    // Without a record, the delay was replaced, at an unknown time.
    if (!delay) return decideUndated(coverage);
    // The ledger may record a release late, but a release is not earlier than its due time unless
    // an operator forced the task to run.
    if (delay.state !== 'fired' || Math.min(delay.dueAtMs, delay.writtenAtMs) > coverage.existedMs)
      return 'expected';
    // The ledger's time is rounded down to the millisecond.
    return decidePublished(delay.writtenAtMs, delay.writtenAtMs + 1, coverage);
  }
  const dueAtMs = dueAtMsInAttributes(dated);
  if (dueAtMs !== undefined)
    return dueAtMs + markLagMs < coverage.existedMs ? decideUndated(coverage) : 'expected';
  // The message passes through another service, which may take any time. An entry that lacks
  // `attributes` does not record whether it is delayed.
  if (!isOfTopic(entry, coverage))
    return keptAttributesOf(entry) && writtenAtMs <= coverage.existedMs + markLagMs
      ? decideUndated(coverage)
      : 'expected';
  // A compact entry is written before its message is published, any other one after.
  return decidePublished(
    writtenAtMs,
    writtenAtMs + (entry.messageId === null ? markLagMs : 0),
    coverage,
  );
}

/**
 * Decides on sequence numbers without an entry: their entries have expired, or their publisher
 * writes none.
 * @param hasLaterEntry whether a later number of the stream has an entry
 * @param next the source of the message that directly follows those numbers, if it has arrived
 */
export function decideWithoutEntry(
  epoch: number,
  hasLaterEntry: boolean,
  coverage: SubscriptionCoverage,
  next?: StreamSource,
): MissingMessageOutlook {
  if (coverage.loss?.coversGap) return outlookAfterLoss(coverage.loss);
  const expiredMs = coverage.nowMs - entryKeepMs;
  const hasExpired = hasLaterEntry && epoch < expiredMs;
  const isBeyondRetention = hasExpired && expiredMs < coverage.horizonMs;
  // The attributes expired with the entry. A message that the filter takes would have been
  // delivered in all that time, or before its successor.
  if (hasExpired && coverage.isFiltered)
    return isBeyondRetention || coverage.waitingMs >= coverage.gapTimeoutMs
      ? 'unreachable'
      : 'undecided';
  if (!coverage.joins || epoch + 1 > coverage.existedMs) return 'expected';
  const earlierMs = next && earlierUntilMs(next);
  if (earlierMs !== undefined) return decideBySource(earlierMs, coverage);
  return isBeyondRetention ? 'unreachable' : decideUndated(coverage);
}

/**
 * By when all earlier messages of its stream were numbered and due, as a message reports it;
 * `undefined` if it does not know its predecessor.
 */
export const earlierUntilMs = ({ previous, late }: StreamSource): number | undefined =>
  // Protection: a new subscription waits for an earlier message that is delayed.
  previous === undefined ? undefined : Math.max(stampMs(previous), late?.untilMs ?? 0);

/** A source without its late messages if they all come before this sequence number. */
export const withLateFrom = (source: StreamSource, seq: number): StreamSource =>
  // Protection: a new subscription does not wait for a delayed message that it has handled.
  lateUntilMs(source, seq) > 0 ? source : { ...source, late: undefined };

/** Until when a later message says that this sequence number may be delayed; otherwise 0. */
export const lateUntilMs = (later: StreamSource | undefined, seq: number): number =>
  later?.late && later.late.seq >= seq ? later.late.untilMs : 0;

/**
 * Decides on earlier messages without the publisher's outbox. When they were published is not
 * known, so they get `markLagMs` after they were numbered and due.
 */
function decideBySource(earlierMs: number, coverage: SubscriptionCoverage): MissingMessageOutlook {
  const { existedMs, horizonMs, nowMs, quietMs, gapTimeoutMs, isCreated } = coverage;
  // Two databases' clocks may differ by this much.
  if (earlierMs > existedMs + creationLagMs) return 'expected';
  if (coverage.hasHandledPrompt && !(isCreated && earlierMs <= existedMs)) return 'expected';
  if (earlierMs + markLagMs <= horizonMs) return 'unreachable';
  if (isCreated && earlierMs <= existedMs && nowMs - earlierMs >= markLagMs) return 'unreachable';
  return Math.min(quietMs, nowMs - earlierMs) >= gapTimeoutMs ? 'unreachable' : 'undecided';
}

/**
 * Whether a handled message was published when it was numbered. The subscription then receives the
 * later messages too. A delayed or relayed message proves nothing about them.
 */
export const hasPromptMessage = (recent: readonly Recent[]): boolean =>
  recent.some(
    ({ originMs, publishedMs = Number.POSITIVE_INFINITY }) =>
      publishedMs - originMs < creationLagMs,
  );

/** No cursor expires sooner. */
const shortestIdleMs = 8 * 86_400_000;
/** Covers the difference between the clocks of two databases. */
const expiryMarginMs = 3_600_000;

/** Whether a stream was idle for so long before this message that its cursor may have expired. */
export const mayBeForgotten = (source: StreamSource, nowMs: number): boolean =>
  nowMs - (earlierUntilMs(source) ?? nowMs) >= shortestIdleMs;

/** Whether all earlier messages of its stream are from a time whose cursors have expired. */
export const isForgotten = (source: StreamSource, expiredUntilMs: number): boolean =>
  expiredUntilMs > 0 &&
  (earlierUntilMs(source) ?? Number.POSITIVE_INFINITY) < expiredUntilMs + expiryMarginMs;

function decidePublished(
  writtenAtMs: number,
  latestMs: number,
  coverage: SubscriptionCoverage,
): MissingMessageOutlook {
  const { existedMs, horizonMs, nowMs, quietMs, gapTimeoutMs } = coverage;
  const { handledMs = Number.POSITIVE_INFINITY } = coverage;
  if (writtenAtMs >= handledMs || writtenAtMs > existedMs + markLagMs) return 'expected';
  if (latestMs <= horizonMs || wasMissedAtCreation(writtenAtMs, coverage)) return 'unreachable';
  return Math.min(quietMs, nowMs - writtenAtMs) >= gapTimeoutMs ? 'unreachable' : 'undecided';
}

/**
 * Whether a message that was published while `subscribe` created the subscription has had its time
 * to arrive. A message with a later mark may have been published after `subscribe` had resolved.
 */
const wasMissedAtCreation = (
  writtenAtMs: number,
  { isCreated, beganMs, receivingMs, waitingMs }: SubscriptionCoverage,
): boolean =>
  isCreated && writtenAtMs <= beganMs && Math.max(receivingMs, waitingMs) >= creationWaitMs;

/** Whether an undecided message may be given up within `creationWaitMs`. */
export const isJustCreated = ({ isCreated, existedMs, nowMs }: SubscriptionCoverage): boolean =>
  isCreated && nowMs - existedMs < creationLagMs + 2 * creationWaitMs;

function decideUndated(coverage: SubscriptionCoverage): MissingMessageOutlook {
  const { handledMs, quietMs, waitingMs, gapTimeoutMs } = coverage;
  if (handledMs !== undefined) return 'expected';
  return Math.min(quietMs, waitingMs) >= gapTimeoutMs ? 'unreachable' : 'undecided';
}

const isOfTopic = (entry: Entry, { topic }: Pick<SubscriptionCoverage, 'topic'>): boolean =>
  topic === '' || topic === entry.topic || topic.endsWith(`/topics/${entry.topic}`);

/** True only if every filter is certain to exclude the message. */
export function isFilteredOut(
  entry: Entry,
  coverage: Pick<SubscriptionCoverage, 'topic' | 'filters'>,
): boolean {
  if (!isOfTopic(entry, coverage)) return false;
  const kept = keptAttributesOf(entry);
  const { key, stream, epoch, seq } = entry;
  const position = {
    [attribute.key]: key,
    [attribute.stream]: stream,
    [attribute.epoch]: String(epoch),
    [attribute.sequence]: String(seq),
  };
  // A delay removes its own attributes on the way.
  const isKnown = (name: string) =>
    Object.hasOwn(position, name) ||
    (kept !== undefined && isKeptAttribute(name) && !name.startsWith('ptk-'));
  return coverage.filters.every(
    (filter) => filter({ values: { ...kept, ...position }, isKnown }) === false,
  );
}
