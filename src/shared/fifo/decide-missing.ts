import { attribute } from '../core/message.ts';
import { type Entry, isKeptAttribute, keptAttributesOf } from '../outbox/decide.ts';
import { outboxOptions } from '../outbox/options.ts';
import type { DatedEntry } from '../outbox/store.ts';
import type { Filter } from './filter.ts';
import type { DelayState } from './options.ts';

/** Whether a missing message can still arrive. `undecided`: it may be in a backlog from before the consumer's first start. */
export type Fate = 'unreachable' | 'undecided' | 'expected';

/** What a consumer's subscriptions can receive of one stream. All instants are by the store's clock. */
export type Reach = {
  /** The full name; empty if it is not known. */
  readonly topic: string;
  /** One for each subscription. */
  readonly filters: readonly Filter[];
  /** Whether messages from before the subscription are passed over. */
  readonly joins: boolean;
  /** Nothing that was published by this instant can arrive: the subscription did not exist, or no longer retains it. */
  readonly horizonMs: number;
  /** The subscription existed at this instant. */
  readonly existedMs: number;
  /** When a message of the stream was published that the consumer has handled. */
  readonly handledMs: number | undefined;
  readonly nowMs: number;
  readonly gapTimeoutMs: number;
  /** For how long no message from before the consumer's first start has been delivered. */
  readonly quietMs: number;
  /** For how long the stream has waited. */
  readonly waitingMs: number;
};

/** How much earlier than its entry says a message may have been published, or a compact one later. */
const markLagMs = 2 * outboxOptions.handoffMs.default;
/** A published entry is kept at least this long. */
const entryKeepMs = outboxOptions.stubTtlSeconds.min * 1_000;

/** Decides on a missing sequence number by its outbox entry (protocol 4.13). @param delay its record in the delay ledger */
export function decideMissing({ entry, createdAtMs, writtenAtMs }: DatedEntry, delay: DelayState | undefined, reach: Reach): Fate {
  if (isFilteredOut(entry, reach)) return 'unreachable';
  if (!reach.joins || createdAtMs > reach.existedMs || entry.state === 'pending') return 'expected';
  if (entry.state === 'dead' || delay?.state === 'cancelled') return 'unreachable';
  if (entry.dueAtMs !== undefined) {
    // Without a record it was replaced, at an unknown time.
    if (!delay) return decideUndated(reach);
    // The ledger's time is rounded down to the millisecond.
    return delay.state === 'fired' ? decidePublished(delay.writtenAtMs, delay.writtenAtMs + 1, reach) : 'expected';
  }
  const attributes = keptAttributesOf(entry);
  const { [attribute.deliverAt]: deliverAt, [attribute.delayMs]: delayMs } = attributes ?? {};
  if (deliverAt !== undefined || delayMs !== undefined) {
    const dueAtMs = deliverAt === undefined ? writtenAtMs + Number(delayMs) : Date.parse(deliverAt);
    return dueAtMs + markLagMs < reach.existedMs ? decideUndated(reach) : 'expected';
  }
  // It comes through another service, which may take any time. An entry of 0.2.0 does not tell whether that delays it.
  if (!isOfTopic(entry, reach)) return attributes && writtenAtMs <= reach.existedMs + markLagMs ? decideUndated(reach) : 'expected';
  // A compact entry is written before its message is published, any other one after.
  return decidePublished(writtenAtMs, writtenAtMs + (entry.messageId === null ? markLagMs : 0), reach);
}

/**
 * Decides on sequence numbers without an entry: their entries have expired, or their publisher writes none.
 * @param hasLaterEntry whether a later number of the stream has one
 */
export function decideWithoutEntry(epoch: number, hasLaterEntry: boolean, reach: Reach): Fate {
  if (!reach.joins || epoch + 1 > reach.existedMs) return 'expected';
  const expiredMs = reach.nowMs - entryKeepMs;
  return hasLaterEntry && epoch < expiredMs && expiredMs < reach.horizonMs ? 'unreachable' : decideUndated(reach);
}

function decidePublished(writtenAtMs: number, latestMs: number, reach: Reach): Fate {
  const { handledMs = Number.POSITIVE_INFINITY, existedMs, horizonMs, nowMs, quietMs, gapTimeoutMs } = reach;
  if (writtenAtMs >= handledMs || writtenAtMs > existedMs + markLagMs) return 'expected';
  if (latestMs <= horizonMs) return 'unreachable';
  return Math.min(quietMs, nowMs - writtenAtMs) >= gapTimeoutMs ? 'unreachable' : 'undecided';
}

function decideUndated({ handledMs, quietMs, waitingMs, gapTimeoutMs }: Reach): Fate {
  if (handledMs !== undefined) return 'expected';
  return Math.min(quietMs, waitingMs) >= gapTimeoutMs ? 'unreachable' : 'undecided';
}

const isOfTopic = (entry: Entry, { topic }: Pick<Reach, 'topic'>): boolean =>
  topic === '' || topic === entry.topic || topic.endsWith(`/topics/${entry.topic}`);

/** True only if every filter is certain to exclude the message. */
export function isFilteredOut(entry: Entry, reach: Pick<Reach, 'topic' | 'filters'>): boolean {
  if (!isOfTopic(entry, reach)) return false;
  const kept = keptAttributesOf(entry);
  const place = { [attribute.stream]: entry.stream, [attribute.epoch]: String(entry.epoch), [attribute.sequence]: String(entry.seq) };
  // A delay removes its own attributes on the way.
  const isKnown = (name: string) => Object.hasOwn(place, name) || (kept !== undefined && isKeptAttribute(name) && !name.startsWith('ptk-'));
  return reach.filters.every((filter) => filter({ values: { ...kept, ...place }, isKnown }) === false);
}
