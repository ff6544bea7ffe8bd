import {
  attribute,
  hash,
  type OutgoingMessage,
  type SequenceRef,
  type StreamSource,
} from '../core/message.ts';
import type { Stored } from '../core/ports.ts';

// Computes the `ptk-source` attribute from the counter's existing write (protocol 3.14).

const dayMs = 86_400_000;

/** The publisher's database, as its messages describe it. */
export type Origin = Pick<StreamSource, 'restoredAtMs' | 'retentionDays'> & {
  readonly id: string;
  /** When the database got this id. */
  readonly sinceMs?: number | undefined;
};

/** A delayed message that may still wait. `key` is its id in the ledger. */
type Delayed = { readonly seq: number; readonly key: string; readonly dueAtMs: number };

/** What a counter remembers for the `ptk-source` of its next message (**wire**). */
export type CounterSource = {
  readonly origin: string;
  /** The counter's `next` at this write. If it differs, messages without a source have followed. */
  readonly next: number;
  /** The stamp of the last message. */
  readonly stamp: number;
  readonly delayed?: readonly Delayed[];
  /** Set once `delayed` has dropped a message that may still wait, and may be rescheduled. */
  readonly hasOverflowed?: true;
  /** When `delayed` was last compared with the ledger. */
  readonly checkedMs?: number;
  /** Covers the late messages that are not in `delayed`. */
  readonly late?: NonNullable<StreamSource['late']>;
};

/** What the delay ledger says about a message. */
export type LedgerEntry = {
  readonly state: string;
  readonly dueAtMs: number;
  readonly seqRef: SequenceRef | null;
};

type Numbered = {
  readonly message: OutgoingMessage;
  readonly dueAtMs?: number;
  readonly delayKey?: string;
};

/** This many delayed messages of a stream are followed in the ledger: those numbered last. */
const maxDelayed = 20;
/** A stream whose delayed messages are not due soon reads their ledger entries this often. */
const checkEveryMs = 60_000;
/**
 * A message that still waits may be rescheduled, or its release may fail. Its successor announces it
 * for at least this long, so that a subscription which receives the successor waits for it, although
 * that subscription is new and the clocks differ.
 */
const pendingMs = 60_000;
/** A message that is published this long after its numbering no longer covers that margin. */
const promptMs = pendingMs / 2;
/** A subscriber may have forgotten a stream that was idle for this long. */
const idleMs = 8 * dayMs;
/** Longer than a dedup record of a rolled-back message is usually kept. */
export const restoreNoticeMs = 32 * dayMs;

export const stampMs = (stamp: number): number => Math.floor(stamp / 1_000);

/**
 * The origin of a stream that is older than its database's id. Two databases that created its
 * counter in the same millisecond share it, so a subscriber takes the second for a restore.
 */
export const originOfEpoch = (epoch: number): string => hash(`${epoch}`).slice(0, 12);

/**
 * A backup from before the database got its id brings back older counters, but not the id. So their
 * origin comes from their epoch. The margin covers a counter that was read just before the id was
 * created.
 */
const originOfCounter = (epoch: number, { id, sinceMs = 0 }: Origin): string =>
  epoch < sinceMs - 60_000 ? originOfEpoch(epoch) : id;

function merged(late: StreamSource['late'], seq: number, untilMs: number) {
  return { seq: Math.max(late?.seq ?? 0, seq), untilMs: Math.max(late?.untilMs ?? 0, untilMs) };
}

/** The earlier messages that may be published after the last stamp. */
export function lateOf({ late, delayed = [], stamp }: CounterSource): StreamSource['late'] {
  const all = delayed.reduce((sum, { seq, dueAtMs }) => merged(sum, seq, dueAtMs), late);
  return all && all.untilMs > stampMs(stamp) ? all : undefined;
}

/** Announces the delayed messages that still wait for at least `pendingMs`. */
const withPendingMargin = (source: CounterSource, nowMs: number): CounterSource => ({
  ...source,
  delayed: (source.delayed ?? []).map((one) => ({
    ...one,
    dueAtMs: Math.max(one.dueAtMs, nowMs + pendingMs),
  })),
});

/** The source after one more message. */
function afterMessage(
  { delayed = [], checkedMs, late: before, ...source }: CounterSource,
  { message, dueAtMs, delayKey }: Numbered,
  nowMs: number,
): CounterSource {
  const seq = source.next;
  const stamp = Math.max(Math.floor(nowMs * 1_000), source.stamp + 1);
  let late = before && before.untilMs > nowMs ? before : undefined;
  const followed =
    dueAtMs === undefined || delayKey === undefined
      ? delayed
      : [...delayed, { seq, key: delayKey, dueAtMs }];
  for (const one of followed.slice(0, -maxDelayed)) late = merged(late, one.seq, one.dueAtMs);
  // A delay function holds this message, possibly without a ledger entry.
  const deliverAtMs = Date.parse(message.attributes[attribute.deliverAt] ?? '');
  if (deliverAtMs > nowMs) late = merged(late, seq, deliverAtMs);
  return {
    ...source,
    next: seq + 1,
    stamp,
    ...(late && { late }),
    ...(followed.length > maxDelayed && { hasOverflowed: true }),
    ...(followed.length > 0 && {
      delayed: followed.slice(-maxDelayed),
      checkedMs: checkedMs ?? nowMs,
    }),
  };
}

/**
 * The source of each message of a group, and what the counter remembers afterwards. A counter keeps
 * its origin, so a publisher that has no origin of its own continues it.
 * @returns `undefined` if neither the counter nor the publisher has an origin
 */
export function planSources(
  counter: { readonly next: number; readonly epoch: number; readonly source?: CounterSource },
  group: readonly Numbered[],
  origin: Origin | undefined,
  nowMs: number,
): { readonly sources: readonly StreamSource[]; readonly source: CounterSource } | undefined {
  const { next, epoch, source: stored } = counter;
  const id = stored?.origin ?? (origin && originOfCounter(epoch, origin));
  if (id === undefined) return undefined;
  const { restoredAtMs = 0, retentionDays } = origin ?? {};
  let source: CounterSource = { stamp: 0, ...stored, origin: id, next };
  let isPreviousKnown = next === (stored?.next ?? 1);
  const sources = group.map((one): StreamSource => {
    const before = source;
    source = afterMessage(before, one, nowMs);
    const previous = isPreviousKnown ? before.stamp : undefined;
    isPreviousKnown = true;
    return {
      origin: id,
      stamp: source.stamp,
      previous,
      // The release of a delayed message checks its predecessors again.
      late: lateOf(one.dueAtMs === undefined ? withPendingMargin(before, nowMs) : before),
      previousDelayKey: before.delayed?.find(({ seq }) => seq === before.next - 1)?.key,
      dueAtMs: one.dueAtMs,
      restoredAtMs:
        restoredAtMs > 0 && nowMs - restoredAtMs < restoreNoticeMs ? restoredAtMs : undefined,
      retentionDays,
    };
  });
  return { sources, source };
}

/** What to read before numbering: the ledger entries of delayed messages, and the outbox. */
export const planChecks = (
  { delayed = [], checkedMs = 0, stamp }: CounterSource,
  nowMs: number,
) => {
  // While one of them is not due soon, a subscription waits for them all, whatever the ledger says.
  const isCurrent =
    nowMs - checkedMs < checkEveryMs && delayed.some(({ dueAtMs }) => dueAtMs > nowMs + pendingMs);
  return {
    ledgerKeys: isCurrent ? [] : delayed.map(({ key }) => key),
    readsOutbox: nowMs - stampMs(stamp) >= idleMs,
  };
};

/** By when a message reports that all earlier messages were numbered and due. */
const reportedUntilMs = ({ previous = 0, late }: StreamSource): number =>
  Math.max(stampMs(previous), late?.untilMs ?? 0);

/**
 * Whether a subscriber may have forgotten the earlier messages by the time this message arrives,
 * and they may have become late since it was numbered.
 */
export const isOutdated = (source: StreamSource, nowMs: number): boolean =>
  Boolean(source.previous) &&
  nowMs - stampMs(source.stamp) >= checkEveryMs &&
  nowMs - reportedUntilMs(source) >= idleMs - dayMs;

/**
 * Whether a message announces delayed predecessors that may have been rescheduled since it was
 * numbered, and so could still be waiting.
 */
export const mayHideRescheduled = (source: StreamSource, nowMs: number): boolean =>
  source.late !== undefined &&
  source.late.untilMs < nowMs + promptMs &&
  (source.dueAtMs !== undefined || nowMs - stampMs(source.stamp) >= promptMs);

/**
 * The delayed messages before a message. If the counter's list has overflowed, the predecessor is
 * enough: a predecessor that was published long ago is either handled or parked at the subscriber.
 */
export function delayedBefore(
  counter: CounterSource | undefined,
  sequence: number,
  { previousDelayKey: key }: StreamSource,
): readonly Delayed[] {
  const listed = counter?.delayed?.filter(({ seq }) => seq < sequence) ?? [];
  return key && counter?.hasOverflowed && listed.length === 0
    ? [{ seq: sequence - 1, key, dueAtMs: 0 }]
    : listed;
}

/** Reports that the messages up to `seq` may be published until this time, if that is news. */
export const withLate = (source: StreamSource, seq: number, untilMs: number): StreamSource =>
  untilMs > reportedUntilMs(source) + checkEveryMs
    ? { ...source, late: merged(source.late, seq, untilMs) }
    : source;

/** Reports the delayed messages that still wait, as `withLedger` has found them. */
export function withPending(
  source: StreamSource,
  delayed: readonly Delayed[],
  nowMs: number,
): StreamSource {
  const late = lateOf(withPendingMargin({ origin: '', next: 0, stamp: 0, delayed }, nowMs));
  return late ? { ...source, late: merged(source.late, late.seq, late.untilMs) } : source;
}

/** Notes that earlier messages are still in the outbox, and may be published at any time. */
export const withUnpublished = (source: CounterSource, nowMs: number): CounterSource => ({
  ...source,
  late: merged(source.late, source.next - 1, nowMs + checkEveryMs),
});

/**
 * Updates the delayed messages from their ledger entries, given in the same order. A message may
 * have been released, rescheduled, replaced or cancelled since it was numbered.
 */
export function withLedger(
  { delayed: before = [], checkedMs: _, ...source }: CounterSource,
  place: { readonly stream: string; readonly epoch: number },
  entries: readonly (Stored<LedgerEntry> | undefined)[],
  nowMs: number,
): CounterSource {
  let { late } = source;
  const delayed = before.flatMap((one, index) => {
    const { record, writtenAtMs = one.dueAtMs } = entries[index] ?? {};
    const { stream, epoch, sequence } = record?.seqRef ?? {};
    const isThis = stream === place.stream && epoch === place.epoch && sequence === one.seq;
    if (isThis && (record?.state === 'pending' || record?.state === 'releasing'))
      return { ...one, dueAtMs: Math.max(record.dueAtMs, nowMs) };
    // A tombstone stays in `owed` after it is published, so that list says nothing about lateness.
    // An entry that another message has taken over may have been written long after this message.
    late = merged(late, one.seq, isThis ? writtenAtMs : Math.min(writtenAtMs, one.dueAtMs));
    return [];
  });
  return {
    ...source,
    ...(late && { late }),
    ...(delayed.length > 0 && { delayed, checkedMs: nowMs }),
  };
}
