import type { DocumentSnapshot, Firestore, Timestamp, WriteBatch } from '@google-cloud/firestore';
import { ToolkitError } from '../../core/errors.ts';
import type { Message } from '../../core/message.ts';
import type { Clock, RecordStore, Revised, Stored } from '../../core/ports.ts';
import { changedFields } from './decide.ts';
import { isConflict, storeError, withStoreErrors, writeError } from './errors.ts';
import { withWorkarounds } from './internals.ts';
import type { KnownRecords } from './known-records.ts';
import { sharedCallsOf } from './shared-calls.ts';
import { unchangedSince, versionSeen } from './versions.ts';

/**
 * A record store backed by a Firestore collection. The caller creates and closes the client. `put`
 * throws REFUSED for a record that Firestore can never store.
 *
 * @param beside adds writes to the commit of each `put`, and may throw to abort it
 * @param clearsExpiry whether a record that has an `expireAt` may later be written without one
 * @example
 * const store = firestoreRecordStore<DedupRecord>(firestoreClient(), system.clock, 'ptk-dedup');
 */
export function firestoreRecordStore<R extends Revised>(
  db: Firestore,
  clock: Pick<Clock, 'nowMs'>,
  collection: string,
  beside?: (batch: WriteBatch) => void,
  clearsExpiry = false,
): RecordStore<R> {
  return recordStoreFactory<R>(db, clock, collection, { clearsExpiry })(beside);
}

type RecordStoreOptions<R> = {
  readonly clearsExpiry?: boolean;
  /** Safe only if no caller changes a record in place. */
  readonly known?: KnownRecords<R>;
};

/**
 * `firestoreRecordStore`, with the options that only the toolkit uses. The setup is shared by the
 * stores for every `beside`.
 */
export function recordStoreFactory<R extends Revised>(
  db: Firestore,
  clock: Pick<Clock, 'nowMs'>,
  collection: string,
  { clearsExpiry, known }: RecordStoreOptions<R>,
): (beside?: (batch: WriteBatch) => void) => RecordStore<R> {
  withWorkarounds(db);
  const records = db.collection(collection);
  const calls = sharedCallsOf(db, clock);
  const get = async (key: string) => {
    const [snapshot] = await withStoreErrors(() => calls.read([records.doc(key)]));
    const stored = snapshot && recordOf<R>(snapshot);
    if (stored) known?.remember(key, stored);
    return stored;
  };
  return (beside) => ({
    get,
    async put(key, record, expected, keepMs) {
      const ref = records.doc(key);
      const fields = fieldsOf(changedFields(record, known?.at(key, expected)), clock, keepMs);
      const batch = db.batch();
      beside?.(batch);
      try {
        // Protection: a new record never overwrites an existing one.
        // Protection: a record is updated only if it is unchanged since the read.
        if (expected === 'absent') batch.create(ref, fields);
        else
          batch.update(
            ref,
            clearsExpiry ? { expireAt: null, ...fields } : fields,
            unchangedSince(db, expected),
          );
        const version = (await calls.commit(batch)).at(-1) ?? '';
        known?.remember(key, { record, version });
        return { version };
      } catch (error) {
        // Firestore may have rejected one of the additional writes, which is not a permanent
        // failure of the record itself.
        if (!isConflict(error)) throw beside ? storeError(error) : writeError(error);
        return { conflict: await get(key) };
      }
    },
  });
}

/**
 * Reads a document as a record, and validates the record.
 * @throws RECORD_UNREADABLE
 */
export function recordOf<R extends Revised>(snapshot: DocumentSnapshot): Stored<R> | undefined {
  const stored = storedOf<R>(snapshot);
  return stored && checkedRecord(snapshot.ref.path, stored);
}

/** @throws RECORD_UNREADABLE */
export function checkedRecord<R extends Revised>(path: string, stored: Stored<R>): Stored<R> {
  if (Number.isInteger(stored.record.rev) && typeof stored.record.runId === 'string') return stored;
  throw new ToolkitError(
    'RECORD_UNREADABLE',
    `the document ${path} is not a toolkit record: it has no rev and runId`,
  );
}

/** With microseconds, which order the writes of one millisecond. */
export const preciseMs = ({ seconds, nanoseconds }: Timestamp): number =>
  seconds * 1_000 + nanoseconds / 1e6;

/** A document as a stored record, with the store's own clock. */
export function storedOf<R>(snapshot: DocumentSnapshot): Stored<R> | undefined {
  const fields = snapshot.data();
  if (!fields || !snapshot.updateTime) return undefined;
  return {
    record: fromWire<R>(fields, (value) => (isTimestamp(value) ? value.toMillis() : undefined)),
    version: versionSeen(snapshot.ref.firestore, snapshot.updateTime),
    writtenAtMs: snapshot.updateTime.toMillis(),
    preciseWrittenAtMs: preciseMs(snapshot.updateTime),
    nowMs: snapshot.readTime.toMillis(),
  };
}

/** The records that a query found, with their ids. */
export const recordsIn = <R>({ docs }: { readonly docs: readonly DocumentSnapshot[] }) =>
  docs.flatMap((document) => {
    const stored = storedOf<R>(document);
    return stored ? { ...stored, id: document.id } : [];
  });

/** By shape: a second copy of the client has its own class. */
const isTimestamp = (value: unknown): value is { toMillis(): number } =>
  typeof (value as { toMillis?: unknown } | null)?.toMillis === 'function';

/**
 * A record as the fields of a document. Timestamps are written as `Date`: a client rejects the
 * `Timestamp` of a second copy of the package.
 */
export function fieldsOf(
  record: object,
  clock: Pick<Clock, 'nowMs'>,
  keepMs: number | 'forever',
): Record<string, unknown> {
  const fields = toWire(record, (atMs) => new Date(atMs));
  // Protection: a record has a TTL.
  return keepMs === 'forever' ? fields : { ...fields, expireAt: expiryOf(clock, keepMs) };
}

/** The last millisecond of the year 9999, the latest timestamp that Firestore can store. */
const latestMs = 253_402_300_799_999;

/**
 * `expireAt` only lets the TTL policy collect garbage, so the worker's clock is good enough for it.
 */
export const expiryOf = (clock: Pick<Clock, 'nowMs'>, keepMs: number): Date =>
  new Date(Math.min(clock.nowMs() + keepMs, latestMs));

/**
 * Stored records carry the names of the wire contract: a property `firstSeenAtMs` is stored as the
 * timestamp `firstSeenAt`, `publishTimeMs` as `publishTime`, and `sinceMs` as `since`; in objects
 * within a record too.
 */
export function toWire<Instant>(
  record: object,
  instant: (atMs: number) => Instant,
): Record<string, unknown> {
  const fields: Record<string, unknown> = {};
  for (const name of Object.keys(record)) {
    const value: unknown = record[name as keyof object];
    if (typeof value === 'number' && name.endsWith('Ms') && isInstant(name.slice(0, -2)))
      fields[name.slice(0, -2)] = instant(value);
    else fields[name] = isPlain(value) ? toWire(value, instant) : value;
  }
  return fields;
}

/** Drops the storage-only fields: the TTL and the fields used by queries. */
export function fromWire<R>(
  { expireAt: _, keyHash: __, ...fields }: Readonly<Record<string, unknown>>,
  ms: (value: unknown) => number | undefined,
): R {
  return named(fields, ms) as R;
}

function named(
  fields: Readonly<Record<string, unknown>>,
  ms: (value: unknown) => number | undefined,
): Record<string, unknown> {
  const record: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields)) {
    const atMs = isInstant(name) ? ms(value) : undefined;
    if (atMs !== undefined) record[`${name}Ms`] = atMs;
    else record[name] = isPlain(value) ? named(value, ms) : value;
  }
  return record;
}

const isInstant = (name: string): boolean =>
  name.endsWith('At') || name.endsWith('Time') || name === 'since';

const isPlain = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;

type Attributes = Message['attributes'];

/** Firestore reserves names like `__x__`. */
const reserved = /^~*__.*__$/s;

const renamed = (attributes: Attributes, rename: (name: string) => string): Attributes =>
  Object.keys(attributes).some((name) => reserved.test(name))
    ? Object.fromEntries(
        Object.entries(attributes).map(([name, value]) => [
          reserved.test(name) ? rename(name) : name,
          value,
        ]),
      )
    : attributes;

/**
 * Encodes a message's attributes for a document: reserved names get an extra leading
 * `~` (**wire**).
 */
export const storedAttributes = (attributes: Attributes): Attributes =>
  renamed(attributes, (name) => `~${name}`);
export const attributesOf = (stored: Attributes): Attributes =>
  renamed(stored, (name) => name.slice(1));

/**
 * The document id field as a string, because a client rejects a `FieldPath` from another copy of
 * its package.
 */
export const idField = '__name__';
