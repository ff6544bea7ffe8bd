import { malformed } from '../core/errors.ts';
import { attribute, consumerIn, decodeName } from '../core/message.ts';
import type { Stored } from '../core/ports.ts';
import { type Formatted, isReadable } from '../core/records.ts';
import { type DelayRecord, releaseFailureIn } from '../delay/ledger.ts';
import { readHistogram } from '../delay/status.ts';
import type { Cursor } from '../fifo/cursor.ts';
import type { Parked } from '../fifo/store.ts';
import type { Counter, Entry } from '../outbox/decide.ts';
import type {
  BlockedRow,
  DelayRow,
  EntryRow,
  LimitedRows,
  ParkedRow,
  Written,
} from './inspection.ts';

// Converts records to the rows of `Queries`, for all databases.

export type Listed<R> = Stored<R> & Written & { readonly id: string };

/** Only a pending entry has `nextAttemptAtMs`. */
export type StoredEntry = Omit<Entry, 'nextAttemptAtMs'> & { readonly nextAttemptAtMs?: number };

type MessageTable = 'parked' | 'outbox' | 'delays';

const storedIn = (table: MessageTable, { id, createdAtMs, writtenAtMs }: Listed<unknown>) => ({
  createdAtMs,
  writtenAtMs,
  body: `ptk-${table}/${id}`,
});

/** The table and id that a row's `body` names. @throws MALFORMED_MESSAGE */
export function parseBodyPath(body: string) {
  const [, table, id] = /^ptk-(parked|outbox|delays)\/([^/]+)$/s.exec(body) ?? [];
  if (id === undefined) throw malformed('no message or result is stored at this path');
  return { table: table as MessageTable, id };
}

export const counterRowOf = ({ record: { next, epoch, topic } }: Stored<Counter>) => ({
  next,
  epoch,
  topic,
});

export function counterPageOf({ rows: counters, isMore }: LimitedRows<Listed<Counter>>) {
  const rows = counters.flatMap((counter) => {
    const stream = decodeName(counter.id);
    return stream === undefined ? [] : { stream, ...counterRowOf(counter) };
  });
  return { rows, isMore, next: isMore ? rows.at(-1)?.stream : undefined };
}

export function blockedRowOf({ id, record }: Listed<Cursor>): BlockedRow | undefined {
  const [consumer, stream] = [consumerIn(id), decodeName(id.slice(id.indexOf('~') + 1))];
  if (!record.blocked || !isReadable(record) || consumer === undefined || stream === undefined)
    return undefined;
  return { ...record.blocked, consumer, stream };
}

export function parkedRowOf(found: Listed<Parked>): ParkedRow {
  const { message, ...parked } = found.record;
  const key = message?.attributes?.[attribute.key];
  return { ...parked, ...storedIn('parked', found), key, messageId: message?.messageId };
}

export function entryRowOf(found: Listed<StoredEntry>): EntryRow {
  const { message: _, nextAttemptAtMs, ...entry } = found.record;
  const pending = entry.state === 'pending' && nextAttemptAtMs !== undefined && { nextAttemptAtMs };
  return { ...entry, ...pending, ...storedIn('outbox', found) };
}

/** Names its fields, because the record also holds the message's attributes. */
export function delayRowOf(found: Listed<DelayRecord>): DelayRow {
  const { id, key, state, dueAtMs, target, seqRef, messageId, generation, recurrence, queue } =
    found.record;
  return {
    id,
    key,
    state,
    dueAtMs,
    target,
    seqRef,
    messageId,
    generation,
    recurrence,
    queue,
    version: found.version,
    ...releaseFailureIn(found.record),
    ...storedIn('delays', found),
  };
}

export const readableDelayRowOf = (found: Listed<DelayRecord>) =>
  isReadable(found.record) ? delayRowOf(found) : undefined;

export const histogramOf = ({ record }: Stored<Formatted & { readonly counts: unknown }>) =>
  isReadable(record) ? readHistogram(record.counts) : undefined;
