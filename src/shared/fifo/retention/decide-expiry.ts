import type { LeaseFields } from '../../core/coordination.ts';
import type { Stored } from '../../core/ports.ts';
import { isReadable } from '../../core/records.ts';
import type { Counter } from '../../outbox/decide.ts';
import { type CounterSource, lateOf, originOfEpoch } from '../../outbox/decide-source.ts';
import type { DatedEntry } from '../../outbox/store.ts';
import { type Cursor, hasHeadArrived, sourceOf } from '../cursor.ts';

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;

/** The progress of the search for idle counters, or for a consumer's idle cursors (**wire**). */
export type ExpiryRecord = LeaseFields & {
  /** The id at which the current round continues; empty between rounds. */
  readonly after?: string;
  /** How many records the current or last round has read. */
  readonly count?: number;
  /** Records that have been idle since this time may have been deleted. It never decreases. */
  readonly untilMs?: number;
};

/** A duplicate must not outlive the cursor that recognizes it. */
export const cursorKeepMs = (streamRetentionMs: number, messageRetentionMs: number): number =>
  Math.max(streamRetentionMs, messageRetentionMs + dayMs);

/**
 * The time until the next round, which reads every record. Rounds read one record a minute on
 * average, or more if a record would otherwise stay a quarter longer than it is kept.
 */
export function nextRoundInMs(progress: Stored<ExpiryRecord> | undefined, keepMs: number): number {
  if (!progress || progress.record.after) return 0;
  const restMs = Math.min(Math.max((progress.record.count ?? 0) * 60_000, 6 * hourMs), keepMs / 4);
  return progress.writtenAtMs + restMs - progress.nowMs;
}

/**
 * Whether a cursor may be deleted unless messages are parked. Its publisher must report on earlier
 * messages, or the stream could not continue.
 */
export function isIdleCursor({ record, writtenAtMs }: Stored<Cursor>, untilMs: number): boolean {
  const source = isReadable(record) ? sourceOf(record) : undefined;
  if (!source || source.seq !== record.last) return false;
  const isUnfinished = record.runId !== '' || hasHeadArrived(record) || record.blocked;
  // Protection: the cursor of an unfinished stream does not expire.
  return !isUnfinished && Math.max(writtenAtMs, source.lateMs ?? 0) < untilMs;
}

/**
 * Whether a counter may be deleted unless it has unpublished or delayed messages. A counter whose
 * origin is its epoch stays, because the next epoch would be another origin and not wait for it.
 */
export const isIdleCounter = ({ record, writtenAtMs }: Stored<Counter>, untilMs: number): boolean =>
  isReadable(record) &&
  record.source?.next === record.next &&
  record.source.origin !== originOfEpoch(record.epoch) &&
  !record.carried &&
  writtenAtMs < untilMs;

/** Whether a counter's delayed messages are all known to be released or cancelled by this time. */
export const hasNoLateMessage = (source: CounterSource, untilMs: number): boolean =>
  !source.hasOverflowed && !source.delayed?.length && (lateOf(source)?.untilMs ?? 0) < untilMs;

/** A message that a relay has published lately may still be on its way. */
export const wasPublishedBy = ({ entry, writtenAtMs }: DatedEntry, untilMs: number): boolean =>
  entry.state === 'published' && writtenAtMs < untilMs;
