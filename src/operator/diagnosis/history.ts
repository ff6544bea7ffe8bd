import type { DelayRow, EntryRow, Written } from '../../shared/backends/store/inspection.ts';
import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import type { SequenceRef } from '../../shared/core/message.ts';
import type { Stored } from '../../shared/core/ports.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import { lastFailureOf } from '../../shared/dedup/record.ts';
import { closingOf } from '../../shared/failures/dead-letters/decide.ts';
import type { Cursor } from '../../shared/fifo/cursor.ts';
import type { LetterFacts } from './facts.ts';

/**
 * What happened to a message. `written`: into the outbox, without a sequence number. `dead`: it
 * became a dead letter. `closed`: that was closed, and its record does not say how.
 */
export type HistoryEvent = {
  readonly what:
    | ('written' | 'numbered' | 'published' | 'refused' | 'delayed' | 'released' | 'cancelled')
    | ('parked' | 'running' | 'failed' | 'done')
    | ('dead' | 'discarded' | 'redriven' | 'erased' | 'closed');
  /** `undefined` if the time was not stored. */
  readonly atMs: number | undefined;
};

/** The stored records of one message that concern one consumer. */
export type MessageRecords = {
  readonly place: SequenceRef | undefined;
  readonly entry: (Pick<EntryRow, 'state' | 'dueAtMs'> & Written) | undefined;
  readonly delay:
    | (Pick<DelayRow, 'state'> & Partial<Pick<DelayRow, 'target'>> & Written)
    | undefined;
  readonly record: (Stored<DedupRecord> & Partial<Written>) | undefined;
  readonly cursor: Stored<Cursor> | undefined;
  readonly parked: Written | undefined;
  readonly letter?: LetterFacts | undefined;
};

/** The history of a message in order of time. */
export function historyEventsOf(
  { place, entry, delay, record, parked, letter }: Omit<MessageRecords, 'cursor'>,
  { cause, sinceMs }: Pick<Diagnosis, 'cause' | 'sinceMs'>,
): readonly HistoryEvent[] {
  const steps: HistoryEvent[] = [];
  const add = (what: HistoryEvent['what'], atMs: number | undefined) =>
    void steps.push({ what, atMs });
  if (entry) add(place ? 'numbered' : 'written', entry.createdAtMs);
  if (entry?.state === 'dead') add('refused', entry.writtenAtMs);
  if (delay && delay.target !== '') add('delayed', delay.createdAtMs);
  else if (entry?.dueAtMs !== undefined) add('delayed', entry.createdAtMs);
  if (delay?.state === 'cancelled' && cause !== 'erased') add('cancelled', delay.writtenAtMs);
  if (delay?.state === 'fired') add('released', delay.writtenAtMs);
  if (parked) add('parked', parked.createdAtMs);
  if (record) {
    // A message that is only queued or delayed has a record too.
    const { state, attempts, failure: stored, wait } = record.record;
    if (state !== 'failed' || attempts > 0 || stored || wait) add('running', begunAtMs(record));
    const failure = lastFailureOf(record.record);
    if (failure) add('failed', failure.failedAtMs);
  }
  // The dead letter of a conflict is about a second message with the key.
  const own = letter?.reason === 'conflict' && record?.record.state === 'done' ? undefined : letter;
  const closing = own?.state === 'closed' ? (closingOf(own) ?? 'closed') : undefined;
  // That time is by a worker's clock.
  if (own) add('dead', Math.max(own.deadAtMs, entry?.createdAtMs ?? 0));
  if (closing && closing !== 'handled') add(closing, own?.writtenAtMs);
  if (!closing && (cause === 'erased' || (cause === 'cancelled' && !delay))) add(cause, sinceMs);
  if (record?.record.state === 'done') add('done', record.writtenAtMs);
  else if (cause === 'done' && (closing || entry?.dueAtMs === undefined || delay))
    add('done', own?.writtenAtMs);
  if (entry?.state === 'published' && entry.dueAtMs === undefined) {
    // The publisher marks the entry after the publish, when the message may already have been
    // handled.
    const later = steps.flatMap(({ what, atMs }) =>
      what === 'numbered' || what === 'written' ? [] : (atMs ?? []),
    );
    steps.splice(1, 0, { what: 'published', atMs: Math.min(entry.writtenAtMs, ...later) });
  }
  return steps.sort(
    (one, other) => (one.atMs ?? Number.MAX_VALUE) - (other.atMs ?? Number.MAX_VALUE),
  );
}

/**
 * When a message first ran, which is when its record was created. For a record from an earlier use
 * of the key, or one created as done, only the worker's timestamp is available.
 */
function begunAtMs({
  record,
  createdAtMs,
  writtenAtMs,
}: NonNullable<MessageRecords['record']>): number {
  const { firstSeenAtMs, ttlMs, state } = record;
  const tells =
    createdAtMs !== undefined &&
    firstSeenAtMs - createdAtMs < ttlMs &&
    !(state === 'done' && createdAtMs === writtenAtMs);
  return tells ? createdAtMs : Math.min(firstSeenAtMs, writtenAtMs);
}
