import { errorCodeOf, errorCodes, type Failure } from '../../shared/core/errors.ts';
import type { SequenceRef } from '../../shared/core/message.ts';
import type { Stored } from '../../shared/core/ports.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import type { Cursor } from '../../shared/fifo/cursor.ts';
import { heldMs } from '../../shared/fifo/decide.ts';
import type { Parked, ParkReason } from '../../shared/fifo/store.ts';
import type { Entry } from '../../shared/outbox/decide.ts';
import type { DelayRow, Written } from '../../shared/store/inspection.ts';

/** What happened to a message. `written`: into the outbox, without a number. */
export type Step = {
  readonly what:
    | ('written' | 'numbered' | 'published' | 'refused' | 'delayed' | 'released' | 'cancelled')
    | ('parked' | 'running' | 'failed' | 'done');
  /** `undefined` where nobody wrote it down. */
  readonly atMs: number | undefined;
};

/** Where a message stands now. */
export type Whereabouts =
  /** Written down, and due for a relay then. */
  | { readonly kind: 'unpublished'; readonly dueAtMs: number; readonly attempts: number }
  /** Its topic does not take it. */
  | { readonly kind: 'refused' }
  | { readonly kind: 'delayed'; readonly dueAtMs: number }
  | { readonly kind: 'cancelled' }
  /** Published, and this consumer has written nothing down about it. */
  | { readonly kind: 'published' }
  /** `next`: the number that its stream waits for; `undefined` where no number of it is done. */
  | { readonly kind: 'parked'; readonly reason: ParkReason; readonly next: number | undefined }
  /** Where its lease is over its process has died, and its message comes again. */
  | { readonly kind: 'running'; readonly attempt: number; readonly leaseEndsAtMs: number }
  /** `isStopped`: its stream stands still there until somebody frees it; else the message comes again. */
  | { readonly kind: 'failed'; readonly attempts: number; readonly failure: Failure | undefined; readonly isStopped: boolean }
  /** It went to the dead letters: its stream has gone on without it, or no retry can mend its error. */
  | { readonly kind: 'givenUp'; readonly attempts: number; readonly failure: Failure | undefined }
  /** Passed over by an operator, or below the number at which this consumer began. */
  | { readonly kind: 'skipped' }
  | { readonly kind: 'done' };

/** What is stored about one message, as far as it concerns one consumer. */
export type Traces = {
  readonly place: SequenceRef | undefined;
  readonly entry: (Pick<Entry, 'state' | 'attempts' | 'dueAtMs'> & Written & { readonly nextAttemptAtMs?: number | undefined }) | undefined;
  readonly delay: (Pick<DelayRow, 'state' | 'dueAtMs'> & Written) | undefined;
  readonly record: (Stored<DedupRecord> & Partial<Written>) | undefined;
  readonly cursor: Stored<Cursor> | undefined;
  readonly parked: (Pick<Parked, 'reason'> & Written) | undefined;
  readonly nowMs: number;
};

/** Decides where a message stands. What its consumer knows of it counts before what its publisher does. */
export function decideWhereabouts(traces: Traces): Whereabouts {
  const { place, record, cursor, parked, entry, delay, nowMs } = traces;
  const { state, attempts = 0 } = record?.record ?? {};
  const failure = record && failureOf(record.record);
  if (state === 'done') return { kind: 'done' };
  const passed = place && cursor && passedBy(cursor.record, place);
  if (passed === 'done' && state === 'failed') return { kind: 'givenUp', attempts, failure };
  if (passed) return { kind: passed };
  const leaseEndsAtMs = record ? record.writtenAtMs + record.record.leaseMs : 0;
  if (state === 'running' && leaseEndsAtMs > (record?.nowMs ?? 0)) return { kind: 'running', attempt: attempts, leaseEndsAtMs };
  if (place && cursor && cursor.record.epoch === place.epoch && cursor.record.last + 1 === place.sequence) {
    const { blocked, attempts: tries, started } = cursor.record;
    if (blocked?.reason === 'attempts' && blocked.lane === undefined)
      return { kind: 'failed', attempts: tries, failure: blocked.failure ?? failure, isStopped: true };
    const leftMs = heldMs(cursor);
    if (leftMs > 0 && started === place.sequence) return { kind: 'running', attempt: tries + 1, leaseEndsAtMs: cursor.nowMs + leftMs };
  }
  if (parked) return { kind: 'parked', reason: parked.reason, next: cursor && cursor.record.last + 1 };
  if (state === 'running') return { kind: 'running', attempt: attempts, leaseEndsAtMs };
  if (state === 'failed')
    return endsMessage(failure) ? { kind: 'givenUp', attempts, failure } : { kind: 'failed', attempts, failure, isStopped: false };
  if (delay?.state === 'cancelled') return { kind: 'cancelled' };
  if (delay && delay.state !== 'fired') return { kind: 'delayed', dueAtMs: delay.dueAtMs };
  if (entry?.state === 'pending') return { kind: 'unpublished', dueAtMs: entry.nextAttemptAtMs ?? nowMs, attempts: entry.attempts };
  if (entry?.state === 'dead') return { kind: 'refused' };
  return !delay && entry?.dueAtMs !== undefined && entry.dueAtMs > nowMs
    ? { kind: 'delayed', dueAtMs: entry.dueAtMs }
    : { kind: 'published' };
}

/** Whether a consumer is behind a number, and how it came there. */
function passedBy({ epoch, last, start, skipped, prevEpoch, prevLast }: Cursor, place: SequenceRef): 'done' | 'skipped' | undefined {
  if (place.epoch === prevEpoch && place.epoch < epoch) return place.sequence <= prevLast ? 'done' : 'skipped';
  if (place.epoch !== epoch || place.sequence > last) return undefined;
  return place.sequence < start || skipped.includes(place.sequence) ? 'skipped' : 'done';
}

/** Whether a message is a dead letter after this error, and does not come again. */
export const endsMessage = (failure: Failure | undefined): boolean => {
  const code = errorCodeOf(failure);
  return code !== undefined && errorCodes[code].fate === 'deadLetter';
};

/** That of an earlier life of the key may still stand there. */
export const failureOf = ({ failure, firstSeenAtMs }: Pick<DedupRecord, 'failure' | 'firstSeenAtMs'>): DedupRecord['failure'] =>
  failure && failure.failedAtMs >= firstSeenAtMs ? failure : undefined;

/** The life of a message in order of time. */
export function stepsOf({ place, entry, delay, record, parked, cursor }: Traces): readonly Step[] {
  const steps: Step[] = [];
  const add = (what: Step['what'], atMs: number | undefined) => void steps.push({ what, atMs });
  if (entry) add(place ? 'numbered' : 'written', entry.createdAtMs);
  if (entry?.state === 'dead') add('refused', entry.writtenAtMs);
  if (delay) add('delayed', delay.createdAtMs);
  if (delay?.state === 'cancelled') add('cancelled', delay.writtenAtMs);
  if (delay?.state === 'fired') add('released', delay.writtenAtMs);
  if (parked) add('parked', parked.createdAtMs);
  if (record) {
    add('running', begunAtMs(record));
    const failure = failureOf(record.record);
    if (failure) add('failed', failure.failedAtMs);
  }
  if (record?.record.state === 'done') add('done', record.writtenAtMs);
  else if (place && cursor && record?.record.state !== 'failed' && passedBy(cursor.record, place) === 'done') add('done', undefined);
  if (entry?.state === 'published' && entry.dueAtMs === undefined) {
    // Its publisher writes that down after the message is out, when it may have been handled already.
    const later = steps.flatMap(({ what, atMs }) => (what === 'numbered' || what === 'written' ? [] : (atMs ?? [])));
    steps.splice(1, 0, { what: 'published', atMs: Math.min(entry.writtenAtMs, ...later) });
  }
  return steps.sort((one, other) => (one.atMs ?? Number.MAX_VALUE) - (other.atMs ?? Number.MAX_VALUE));
}

/**
 * When a message was first run: its record is made then. One that was there in an earlier life of the key, or was made when all was done, says it by the
 * worker's clock.
 */
function begunAtMs({ record, createdAtMs, writtenAtMs }: NonNullable<Traces['record']>): number {
  const { firstSeenAtMs, ttlMs, state } = record;
  const tells = createdAtMs !== undefined && firstSeenAtMs - createdAtMs < ttlMs && !(state === 'done' && createdAtMs === writtenAtMs);
  return tells ? createdAtMs : Math.min(firstSeenAtMs, writtenAtMs);
}
