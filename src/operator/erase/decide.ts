import type { StoredEntry } from '../../shared/backends/store/rows.ts';
import { type Failure, withoutFailureDetails } from '../../shared/core/errors.ts';
import { userAttributesOf } from '../../shared/core/forwarded-messages.ts';
import { tryParseJson } from '../../shared/core/json.ts';
import { attribute, filterAttributes, type Message } from '../../shared/core/message.ts';
import type { Stored } from '../../shared/core/ports.ts';
import { isLeased } from '../../shared/core/records.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import { cancelled, freed, isActive } from '../../shared/delay/decide.ts';
import type { DelayRecord, PendingTombstone } from '../../shared/delay/ledger.ts';
import type { StoredMessage } from '../../shared/failures/dead-letters/store.ts';
import { bareTombstoneOf } from '../../shared/failures/removed/decide.ts';
import type { RetryRecord } from '../../shared/failures/retries/store.ts';
import { type Cursor, isDiverted, withoutWait } from '../../shared/fifo/cursor.ts';
import type { Parked } from '../../shared/fifo/store.ts';
import { isErasedEntry } from '../../shared/outbox/decide.ts';

// What each kind of record becomes when its message is erased (protocol 12).

type Attributes = Message['attributes'];

const hasUserAttributes = (attributes: Attributes | undefined): boolean =>
  Object.keys(userAttributesOf(attributes ?? {})).length > 0;

const isBareTombstone = (attributes: Attributes | undefined): boolean =>
  attributes?.[attribute.tombstone] !== undefined && !hasUserAttributes(attributes);

/**
 * The attributes that a tombstone needs to pass the same filters as its message.
 * @param filters those of the topic's subscriptions; `undefined` if they are not known
 */
export const routingAttributesOf = (
  attributes: Attributes,
  filters: readonly string[] | undefined,
): Attributes =>
  filterAttributes(
    userAttributesOf(attributes),
    (name) =>
      filters?.some((filter) => {
        const names = filter.matchAll(/attributes\s*[.:]\s*("(?:[^"\\]|\\.)*"|[\w-]+)/g);
        return [...names].some(([, named = '']) => named === name || tryParseJson(named) === name);
      }) ?? true,
  );

/** @returns `undefined` if nothing of the message is left in it */
export const erasedParked = ({ message, ...parked }: Parked): Parked | undefined =>
  isBareTombstone(message.attributes)
    ? undefined
    : {
        ...parked,
        message: { ...message, ...bareTombstoneOf(message.attributes), orderingKey: '' },
      };

/**
 * A pause stores the messages of a stream as retries, and such a record is all that is left of its
 * sequence number.
 * @returns `remove` unless a tombstone must take the message's place
 */
export function erasedRetry(
  { isCopy }: Pick<RetryRecord, 'isCopy'>,
  message: StoredMessage,
  attributes: Attributes,
): StoredMessage | 'remove' | undefined {
  if (isCopy || !(attribute.stream in attributes && attribute.sequence in attributes))
    return 'remove';
  if (isBareTombstone(attributes)) return undefined;
  const tombstone = bareTombstoneOf(attributes);
  return {
    ...message,
    orderingKey: '',
    attributes: JSON.stringify(tombstone.attributes),
    data: tombstone.data,
    payload: null,
  };
}

export function entryHoldsData(entry: StoredEntry): boolean {
  const { state, message, attributes } = entry;
  if (state === 'pending') return !isBareTombstone(message?.attributes);
  // The message of a dead entry may be invalid, and is then not listed.
  return (
    Boolean(message) || hasUserAttributes(attributes) || (state === 'dead' && !isErasedEntry(entry))
  );
}

/** The entry stays, so that a publisher's retry of its key gets no second sequence number. */
export const erasedEntry = (entry: StoredEntry): StoredEntry => ({
  ...entry,
  state: entry.state === 'dead' ? 'dead' : 'published',
  message: null,
  keepBody: false,
  messageId: '',
  attributes: filterAttributes(
    { ...entry.message?.attributes, ...entry.attributes },
    (name) => name === attribute.deliverAt || name === attribute.delayMs,
  ),
});

/**
 * Cancels the message of a ledger entry if it is selected, and removes the attributes of the
 * selected tombstones that the entry owes.
 * @returns `undefined` if nothing is to be changed
 */
export function erasedDelay(
  { record, nowMs }: Stored<DelayRecord>,
  isSelected: (one: Pick<DelayRecord, 'key' | 'seqRef'>) => boolean,
  opId: string,
): DelayRecord | undefined {
  const cancels = isActive(record) && isSelected(record);
  const isErased = (one: PendingTombstone) => one.attributes !== undefined && isSelected(one);
  if (!cancels && !record.owed.some(isErased)) return undefined;
  const changed = cancels
    ? { ...cancelled(freed(record), nowMs, opId), erasedKey: record.key }
    : freed(record, { opId });
  const bare = ({ attributes: _, ...one }: PendingTombstone) => one;
  return { ...changed, owed: changed.owed.map((one) => (isErased(one) ? bare(one) : one)) };
}

const hasDetails = (failure: Failure | undefined): boolean =>
  failure?.message !== undefined || failure?.stack !== undefined;

/** A note of a long transaction has the state `open`. */
export const isRunning = (stored: Stored<DedupRecord>): boolean =>
  ['running', 'open'].includes(stored.record.state) && isLeased(stored);

/**
 * A finished record stays finished, so that a redelivery is still a duplicate. Any other is given
 * up, as after a dead letter, so that no tool expects a retry.
 * @returns `remove` for an expired record, which a write would revive
 */
export function erasedRun({
  record,
  writtenAtMs,
  nowMs,
}: Stored<DedupRecord>): DedupRecord | 'remove' | undefined {
  const { state, result, failure, givenUp, retrying, rev, ttlMs } = record;
  const isOpen = (state === 'failed' && retrying !== null) || (state === 'running' && !givenUp);
  // `[]` stands for a handler that returned nothing.
  if (!isOpen && !hasDetails(failure) && (result ?? '[]') === '[]') return undefined;
  if (state !== 'running' && nowMs >= writtenAtMs + ttlMs) return 'remove';
  return {
    ...withoutFailureDetails(record),
    result: null,
    // A run that has outlived its lease can still record its end, and the lease is not restarted.
    ...(state === 'running' ? { leaseMs: 0 } : { rev: rev + 1 }),
    ...(isOpen && { givenUp: true, retrying: null }),
  };
}

/**
 * Removes the error details of an erased message from a cursor, and lets the stream continue if
 * that message holds it up. A diverted stream stays diverted.
 * @param isErased whether a sequence number of the cursor's epoch is that of an erased message
 * @param isHeadErased whether a tombstone is parked at the head
 * @returns `undefined` if nothing is to be changed
 */
export function erasedCursor(
  cursor: Cursor,
  isErased: (seq: number) => boolean,
  isHeadErased: boolean,
  opId: string,
): Cursor | undefined {
  const { tried, blocked, attempts, wait, last } = cursor;
  const quotes = (holder: typeof tried | typeof blocked) =>
    Boolean(holder && hasDetails(holder.failure) && isErased(holder.seq));
  const isBlocked = blocked?.reason === 'attempts' && !isDiverted(cursor);
  const resumes = isHeadErased && (isBlocked || attempts > 0 || wait?.seq === last + 1);
  if (!resumes && !quotes(tried) && !quotes(blocked)) return undefined;
  return {
    ...cursor,
    ...(tried && quotes(tried) && { tried: withoutFailureDetails(tried) }),
    ...(blocked && quotes(blocked) && { blocked: withoutFailureDetails(blocked) }),
    // An expired lease counts as a crash, so it is kept unless the message is gone.
    ...(resumes
      ? {
          runId: '',
          by: 0,
          attempts: 0,
          ...withoutWait(cursor),
          ...(isBlocked && { blocked: null }),
        }
      : { leaseMs: 0 }),
    rev: cursor.rev + 1,
    opId,
  };
}

/** A payload is stored before the record that refers to it. */
export const orphanAfterMs = 600_000;
