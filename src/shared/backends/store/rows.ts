import { malformed } from '../../core/errors.ts';
import { attribute, consumerIn, encodeName, streamSourceOf } from '../../core/message.ts';
import type { Stored } from '../../core/ports.ts';
import { type Formatted, isReadable } from '../../core/records.ts';
import { streamInId } from '../../core/stream-id.ts';
import { type DelayRecord, releaseFailureIn } from '../../delay/ledger.ts';
import { readHistogram } from '../../delay/status.ts';
import { type Cursor, cursorKeyOf } from '../../fifo/cursor.ts';
import type { Parked } from '../../fifo/store.ts';
import type { Counter, Entry } from '../../outbox/decide.ts';
import {
  type BlockedRow,
  type Count,
  type DelayRow,
  delayFields,
  type EntryRow,
  type LimitedRows,
  type ParkedRow,
  type ProgressRow,
  type RowPage,
  type Written,
} from './inspection.ts';

// Converts records to the rows of `Queries`, for all databases.

export type Listed<R> = Stored<R> & Written & { readonly id: string };

/** Only a pending entry has `nextAttemptAtMs`. */
export type StoredEntry = Omit<Entry, 'nextAttemptAtMs'> & { readonly nextAttemptAtMs?: number };

type MessageTable = 'parked' | 'outbox' | 'delays';

export const picked = <R, Name extends keyof R>(record: R, names: readonly Name[]) =>
  Object.fromEntries(names.map((name) => [name, record[name]])) as Pick<R, Name>;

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

export const counterRowOf = ({ record: { next, epoch, topic, source } }: Stored<Counter>) => ({
  next,
  epoch,
  topic,
  ...(source && { origin: source.origin }),
});

export function counterPageOf({ rows: counters, isMore }: LimitedRows<Listed<Counter>>) {
  const rows = counters.flatMap((counter) => {
    const stream = streamInId(counter.id);
    return stream === undefined ? [] : { stream, ...counterRowOf(counter) };
  });
  return { rows, isMore, next: isMore ? rows.at(-1)?.stream : undefined };
}

/** Begins the ids of a consumer's cursors in the streams whose names begin with `prefix`. */
export const cursorPrefixOf = (consumer: string, prefix: string): string =>
  prefix === '' ? `${encodeName(consumer, 'the consumer')}~` : cursorKeyOf(consumer, prefix);

export function cursorPageOf({ rows, isMore }: LimitedRows<Listed<Cursor>>): RowPage<ProgressRow> {
  const named = rows.flatMap((cursor) => {
    const stream = streamInId(cursor.id);
    return stream === undefined ? [] : { ...cursor, stream };
  });
  return {
    rows: named.filter(({ record }) => isReadable(record)),
    isMore,
    next: isMore ? named.at(-1)?.stream : undefined,
  };
}

export function blockedRowOf({ id, record }: Listed<Cursor>): BlockedRow | undefined {
  const [consumer, stream] = [consumerIn(id), streamInId(id)];
  if (!record.blocked || !isReadable(record) || consumer === undefined || stream === undefined)
    return undefined;
  return { ...record.blocked, consumer, stream };
}

export function parkedRowOf(found: Listed<Parked>): ParkedRow {
  const { message, ...parked } = found.record;
  const { attributes = {}, messageId, subscription } = message ?? {};
  const [publishedAs, source] = [attributes[attribute.stream], streamSourceOf({ attributes })];
  return {
    ...parked,
    ...storedIn('parked', found),
    key: attributes[attribute.key],
    messageId,
    ...(subscription && { subscription }),
    ...(publishedAs && { publishedAs }),
    ...(source && { source }),
  };
}

export function entryRowOf(found: Listed<StoredEntry>): EntryRow {
  const { message: _, nextAttemptAtMs, ...entry } = found.record;
  const pending = entry.state === 'pending' && nextAttemptAtMs !== undefined && { nextAttemptAtMs };
  return { ...entry, ...pending, ...storedIn('outbox', found) };
}

export function delayRowOf(found: Listed<DelayRecord>): DelayRow {
  const { state, key, erasedKey } = found.record;
  return {
    ...picked(found.record, delayFields),
    version: found.version,
    ...releaseFailureIn(found.record),
    ...(state === 'cancelled' && erasedKey === key && { isErased: true }),
    ...storedIn('delays', found),
  };
}

export const readableDelayRowOf = (found: Listed<DelayRecord>) =>
  isReadable(found.record) ? delayRowOf(found) : undefined;

export const listedDelayOf = (found: Listed<DelayRecord>): DelayRow | 'later' =>
  readableDelayRowOf(found) ?? 'later';

export const histogramOf = ({ record }: Stored<Formatted & { readonly counts: unknown }>) =>
  isReadable(record) ? readHistogram(record.counts) : undefined;

export const countUpTo = (limit: number, count: number): Count => ({
  count: Math.min(count, limit),
  isMore: count > limit,
});
