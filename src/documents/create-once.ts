import type { DocumentReference, WriteBatch } from '@google-cloud/firestore';
import { refusedWriteError } from '../shared/backends/firestore/errors.ts';
import { committed } from '../shared/backends/firestore/versions.ts';
import { codeOf } from '../shared/backends/google/grpc.ts';
import { ack, deadLetter, type Verdict } from '../shared/core/delivery.ts';
import { ToolkitError, textOf } from '../shared/core/errors.ts';
import { refuseIgnored } from '../shared/core/ignored-members.ts';
import type { System } from '../shared/core/ports.ts';
import { jittered, pause, system as realSystem, withTimeout } from '../shared/core/time.ts';

/**
 * The part of a `DocumentReference` that `createOnce` uses. The reference may come from this
 * package's Firestore client, from `firebase-admin`, or from another copy of the client.
 */
export type CreatableDocument = {
  readonly path: string;
  create(data: object): Promise<unknown>;
  get(): Promise<{ readonly exists: boolean; data(): object | undefined }>;
  /**
   * The Firestore client. Without it, a conflict reported as a bare HTTP 409 takes longer to
   * detect.
   */
  readonly firestore?: { batch(): object };
};

type StoredIn<Ref extends CreatableDocument> = NonNullable<
  ReturnType<Awaited<ReturnType<Ref['get']>>['data']>
>;
type WrittenTo<Ref extends CreatableDocument> = Parameters<Ref['create']>[0];

export type CreateOnceOptions<Ref extends CreatableDocument> = {
  /**
   * Whether the stored document came from the same message. By default, every field in `data` must
   * equal the stored field. Additional stored fields and server-computed values are ignored.
   */
  readonly same?: (stored: StoredIn<Ref>, data: WrittenTo<Ref>) => boolean;
  readonly system?: System;
  /** How long to wait for Firestore to confirm the outcome. Defaults to 10,000 ms. */
  readonly storeTimeoutMs?: number;
};

const retryPauseMs = 100;

/**
 * Creates a document that serves as its own dedup record, and returns a verdict for the handler to
 * return: `processed` if this call created it, `duplicate` if a matching document exists, or a
 * `conflict` dead letter if a different one does. The dead letter contains the path and the names
 * of the differing fields, but no values.
 *
 * After a lost response, the call cannot distinguish its own document from a duplicate's. It
 * returns `duplicate`, so `processed` is never returned twice for one document.
 * @throws STORE_UNAVAILABLE after `storeTimeoutMs`, in which case the document may exist or appear
 * later; REFUSED if Firestore cannot store the data
 * @example
 * const handle = (message: Message) => createOnce(db.doc(`payments/${message.attributes.id}`), { amount: Number(message.attributes.amount) });
 */
export async function createOnce<Ref extends CreatableDocument>(
  ref: Ref,
  data: WrittenTo<Ref>,
  options: CreateOnceOptions<Ref> = {},
): Promise<Verdict> {
  refuseIgnored('createOnce', options);
  const { same, system = realSystem, storeTimeoutMs = 10_000 } = options;
  const { clock } = system;
  const untilMs = clock.monotonicMs() + storeTimeoutMs;
  const bounded = <T>(what: string, work: Promise<T>) =>
    withTimeout(clock, Math.max(untilMs - clock.monotonicMs(), 1), what, work);
  for (;;) {
    try {
      await bounded('create', created(ref, data));
      return ack('processed');
    } catch (error) {
      const refused = refusedWriteError(error);
      // An error without a code was thrown by the client before it sent anything.
      if (refused || codeOf(error) === undefined) throw refused ?? error;
      const found = await bounded('get', ref.get()).catch((): undefined => undefined);
      if (found?.exists) {
        const stored = found.data() as StoredIn<Ref>;
        const differing = differingFields(stored, data);
        const isSame = same ? same(stored, data) : differing.length === 0;
        return isSame
          ? ack('duplicate')
          : deadLetter('conflict', JSON.stringify({ path: ref.path, differing }));
      }
      if (clock.monotonicMs() >= untilMs)
        throw new ToolkitError('STORE_UNAVAILABLE', `create ${ref.path}: ${textOf(error)}`, error);
      // The document is missing or could not be read. Retrying is safe, because at most one create
      // can succeed.
      await pause(clock, jittered(system, retryPauseMs));
    }
  }
}

/** Prefers a batch, because `ref.create` retries apparent contention for minutes. */
async function created(ref: CreatableDocument, data: object): Promise<void> {
  const batch = ref.firestore?.batch() as WriteBatch | undefined;
  if (batch) await committed(batch.create(ref as DocumentReference, data));
  else await ref.create(data);
}

/**
 * The names of the fields in `written` that differ in `stored`. Ignores additional stored fields,
 * which other writers may have added, server-computed values (`FieldValue.serverTimestamp()`,
 * `increment()`, …), and `undefined`, which is never stored.
 */
export function differingFields(stored: object, written: object): string[] {
  const held = stored as Readonly<Record<string, unknown>>;
  return Object.entries(written).flatMap(([name, value]) =>
    value === undefined || isSame(held[name], value) ? [] : [name],
  );
}

/** Compares structurally, because another copy of the client has different classes. */
function isSame(stored: unknown, written: unknown): boolean {
  if (isTransform(written)) return true;
  if (typeof written === 'bigint' || typeof stored === 'bigint')
    return isNumeric(stored) && String(stored) === String(written);
  if (!isObject(stored) || !isObject(written))
    return stored === written || (Number.isNaN(stored) && Number.isNaN(written));
  const form = formOf(written);
  if (form !== undefined) return formOf(stored) === form;
  if (typeof written.isEqual === 'function') return written.isEqual(stored) === true;
  if (Array.isArray(written)) {
    return (
      Array.isArray(stored) &&
      stored.length === written.length &&
      written.every((value, index) => isSame(stored[index], value))
    );
  }
  if (Array.isArray(stored) || formOf(stored) !== undefined) return false;
  // A nested map must have exactly the same keys, except for server-computed values.
  const [held, wanted] = [fieldsOf(stored), fieldsOf(written)];
  return [...new Set([...held.keys(), ...wanted.keys()])].every((key) =>
    isSame(held.get(key), wanted.get(key)),
  );
}

const fieldsOf = (value: object): ReadonlyMap<string, unknown> =>
  value instanceof Map ? value : new Map(Object.entries(value));

/** A canonical string for a Firestore value, or `undefined` for maps, arrays and other types. */
function formOf(value: Members): string | undefined {
  if (value instanceof Uint8Array) return `bytes ${Buffer.from(value).toString('base64')}`;
  if (value instanceof Date)
    return instant(Math.floor(value.getTime() / 1000), value.getMilliseconds() * 1000);
  if (typeof value.toMillis === 'function')
    return instant(Number(value.seconds), Math.floor(Number(value.nanoseconds) / 1000));
  if (typeof value.isEqual !== 'function') return undefined;
  if (typeof value.toArray === 'function') return `vector ${JSON.stringify(value.toArray())}`;
  if (typeof value.latitude === 'number') return `point ${value.latitude} ${value.longitude}`;
  return typeof value.path === 'string' ? `document ${value.path}` : undefined;
}

/** Firestore keeps microseconds. */
const instant = (seconds: number, micros: number): string => `instant ${seconds} ${micros}`;

type Members = Readonly<Record<string, unknown>>;
const isObject = (value: unknown): value is Members => typeof value === 'object' && value !== null;
const isNumeric = (value: unknown): boolean => typeof value === 'bigint' || Number.isInteger(value);
const isTransform = (value: unknown): boolean => {
  const name = isObject(value) ? value.methodName : undefined;
  return typeof name === 'string' && name.startsWith('FieldValue.');
};
