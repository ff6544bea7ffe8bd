import type { DocumentSnapshot, Firestore, Timestamp, WriteBatch } from '@google-cloud/firestore';
import { ToolkitError, textOf } from '../core/errors.ts';
import { textWithGrant } from '../core/grants.ts';
import type { Message } from '../core/message.ts';
import type { Clock, RecordStore, Revised, Stored, Version } from '../core/ports.ts';
import { codeOf, grpcCode } from '../google/grpc.ts';
import { commitOnce, sampleTimestampOf, withWorkarounds } from './internals.ts';

/**
 * A collection of records. The client is the caller's: connected, and closed by the caller. A put also throws REFUSED, for a record that
 * Firestore can never hold.
 *
 * @param beside adds to the commit of each put, and may refuse it by a throw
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
  withWorkarounds(db);
  const records = db.collection(collection);
  const documentOf = (key: string) => records.doc(key);
  const get = async (key: string) => recordOf<R>(await guarded(() => documentOf(key).get()));
  return {
    get,
    async put(key, record, expected, keepMs) {
      const ref = documentOf(key);
      const fields = fieldsOf(record, clock, keepMs);
      const batch = db.batch();
      beside?.(batch);
      try {
        if (expected === 'absent') batch.create(ref, fields);
        else batch.update(ref, clearsExpiry ? { expireAt: null, ...fields } : fields, unchangedSince(db, expected));
        return { version: (await committed(batch, db)).at(-1) ?? '' };
      } catch (error) {
        // Firestore may have refused what goes beside the record, and that is no reason to give the record up.
        if (!isConflict(error)) throw beside ? storeError(error) : writeError(error);
        return { conflict: await get(key) };
      }
    },
  };
}

/**
 * A document that must be a record.
 * @throws RECORD_UNREADABLE
 */
export function recordOf<R extends Revised>(snapshot: DocumentSnapshot): Stored<R> | undefined {
  const stored = storedOf<R>(snapshot);
  return stored && checkedRecord(snapshot.ref.path, stored);
}

/** @throws RECORD_UNREADABLE */
export function checkedRecord<R extends Revised>(path: string, stored: Stored<R>): Stored<R> {
  if (Number.isInteger(stored.record.rev) && typeof stored.record.runId === 'string') return stored;
  throw new ToolkitError('RECORD_UNREADABLE', `the document ${path} is no record of this toolkit: it has no rev and runId`);
}

/** A document as a stored record, with the store's own clock. */
export function storedOf<R>(snapshot: DocumentSnapshot): Stored<R> | undefined {
  const fields = snapshot.data();
  if (!fields || !snapshot.updateTime) return undefined;
  return {
    record: fromWire<R>(fields, (value) => (isTimestamp(value) ? value.toMillis() : undefined)),
    version: versionSeen(snapshot.ref.firestore, snapshot.updateTime),
    writtenAtMs: snapshot.updateTime.toMillis(),
    nowMs: snapshot.readTime.toMillis(),
  };
}

/** By shape: a second copy of the client has a class of its own. */
const isTimestamp = (value: unknown): value is { toMillis(): number } =>
  typeof value === 'object' && value !== null && typeof (value as { toMillis?: unknown }).toMillis === 'function';

/** A record as the fields of a document. Instants go in as `Date`: a client refuses the `Timestamp` of a second copy of the package. */
export function fieldsOf(record: object, clock: Pick<Clock, 'nowMs'>, keepMs: number | 'forever'): Record<string, unknown> {
  const fields = toWire(record, (atMs) => new Date(atMs));
  return keepMs === 'forever' ? fields : { ...fields, expireAt: expiryOf(clock, keepMs) };
}

/** The last ms of the year 9999, which is the last that Firestore holds. */
const latestMs = 253_402_300_799_999;

/** `expireAt` only lets the TTL policy collect garbage, so the worker's clock is good enough for it. */
export const expiryOf = (clock: Pick<Clock, 'nowMs'>, keepMs: number): Date => new Date(Math.min(clock.nowMs() + keepMs, latestMs));

/**
 * Stored records carry the names of the wire contract: a property `firstSeenAtMs` is stored as the instant `firstSeenAt`, `publishTimeMs` as
 * `publishTime`, and `sinceMs` as `since`; in objects within a record too.
 */
export function toWire<Instant>(record: object, instant: (atMs: number) => Instant): Record<string, unknown> {
  const fields: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(record)) {
    if (typeof value === 'number' && name.endsWith('Ms') && isInstant(name.slice(0, -2))) fields[name.slice(0, -2)] = instant(value);
    else fields[name] = isPlain(value) ? toWire(value, instant) : value;
  }
  return fields;
}

/** Without the fields that are only for the store: its time to live, and what queries go by. */
export function fromWire<R>(
  { expireAt: _, keyHash: __, ...fields }: Readonly<Record<string, unknown>>,
  ms: (value: unknown) => number | undefined,
): R {
  return named(fields, ms) as R;
}

function named(fields: Readonly<Record<string, unknown>>, ms: (value: unknown) => number | undefined): Record<string, unknown> {
  const record: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields)) {
    const atMs = isInstant(name) ? ms(value) : undefined;
    if (atMs !== undefined) record[`${name}Ms`] = atMs;
    else record[name] = isPlain(value) ? named(value, ms) : value;
  }
  return record;
}

const isInstant = (name: string): boolean => name.endsWith('At') || name.endsWith('Time') || name === 'since';

const isPlain = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;

type Attributes = Message['attributes'];

/** Firestore keeps names like `__x__` for itself. */
const reserved = /^~*__.*__$/s;

const renamed = (attributes: Attributes, rename: (name: string) => string): Attributes =>
  Object.keys(attributes).some((name) => reserved.test(name))
    ? Object.fromEntries(Object.entries(attributes).map(([name, value]) => [reserved.test(name) ? rename(name) : name, value]))
    : attributes;

/** A message's attributes as a document holds them: names of that form have a `~` more in front (**wire**). */
export const storedAttributes = (attributes: Attributes): Attributes => renamed(attributes, (name) => `~${name}`);
export const attributesOf = (stored: Attributes): Attributes => renamed(stored, (name) => name.slice(1));

export const versionOf = (updateTime: Timestamp): Version => `${updateTime.seconds}.${updateTime.nanoseconds}`;

export function instantIn(version: Version, Instant: typeof Timestamp): Timestamp {
  const [seconds = '0', nanoseconds = '0'] = version.split('.');
  return new Instant(Number(seconds), Number(nanoseconds));
}

/** Each client's own `Timestamp` class, which its preconditions need. It is taken from a timestamp that the client returns. */
const instants = new WeakMap<Firestore, typeof Timestamp>();

/** The version of a write, which `unchangedSince` can take from now on. */
export function versionSeen(db: Firestore, updateTime: Timestamp): Version {
  instants.set(db, updateTime.constructor as typeof Timestamp);
  return versionOf(updateTime);
}

/** The precondition of a write. */
export const unchangedSince = (db: Firestore, version: Version) => ({
  lastUpdateTime: instantIn(version, (isInstantKnown(db) && instants.get(db)) || Reflect.get(db.constructor, 'Timestamp')),
});

/**
 * Commits, and returns the version of each write.
 * @param db the client, if `unchangedSince` is to accept the versions
 */
export async function committed(batch: WriteBatch, db?: Firestore): Promise<Version[]> {
  const versions = !db || isInstantKnown(db) ? await commitOnce(batch) : undefined;
  return versions ?? (await batch.commit()).map(({ writeTime }) => (db ? versionSeen(db, writeTime) : versionOf(writeTime)));
}

function isInstantKnown(db: Firestore): boolean {
  const sample = instants.has(db) ? undefined : sampleTimestampOf(db);
  if (sample) versionSeen(db, sample);
  return instants.has(db);
}

/** A refused precondition is one of four codes, and which one says nothing (protocol 0.7). */
const conflicts: readonly unknown[] = [grpcCode.notFound, grpcCode.alreadyExists, grpcCode.failedPrecondition, grpcCode.aborted];

export const isConflict = (error: unknown): boolean => conflicts.includes(codeOf(error));

export const storeError = (error: unknown): ToolkitError =>
  new ToolkitError('STORE_UNAVAILABLE', `Firestore: ${textWithGrant(error, 'datastore.user')}`, error);

/** @throws STORE_UNAVAILABLE for whatever the call throws */
export const guarded = <T>(call: () => Promise<T>): Promise<T> =>
  call().catch((error: unknown) => {
    throw storeError(error);
  });

/** @returns the answer, or `undefined` where a precondition is refused. @throws STORE_UNAVAILABLE */
export const unlessConflict = <T>(call: () => Promise<T>): Promise<T | undefined> =>
  call().catch((error: unknown) => {
    if (isConflict(error)) return undefined;
    throw storeError(error);
  });

/** Firestore calls a transaction that took too long an invalid argument too, and the next one may be quicker. */
const expired = /transaction has expired/;

/** Too long an id, too large a document, or a value that Firestore does not hold: no retry can fix it. */
export const refusal = (error: unknown): ToolkitError | undefined =>
  codeOf(error) === grpcCode.invalidArgument && !expired.test(textOf(error)) ? refused(error) : undefined;

/** Marks the error of a value that the client refuses before it sends anything. A client that is closed, or has no credentials, throws errors without a code too. */
const refusedValue = /\bValue for argument "/;

/** The error of a write that is no conflict, where all that it writes is ours. */
export const writeError = (error: unknown): ToolkitError =>
  codeOf(error) === undefined && refusedValue.test(textOf(error)) ? refused(error) : (refusal(error) ?? storeError(error));

const refused = (error: unknown) => new ToolkitError('REFUSED', `Firestore: ${textOf(error)}`, error);
