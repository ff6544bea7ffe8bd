import type { DocumentSnapshot, Firestore } from '@google-cloud/firestore';
import { ToolkitError } from '../../core/errors.ts';
import { asBuffer } from '../../core/message.ts';
import type { Clock, PayloadRef, PayloadStore } from '../../core/ports.ts';
import { isReadable, refuseUnreadable } from '../../core/records.ts';
import { chunkBytes, chunkId, chunksAtOnce, chunksOf, isPayload } from '../../delay/payloads.ts';
import { unlessConflict, withStoreErrors } from './errors.ts';
import { withWorkarounds } from './internals.ts';
import { expiryOf } from './records.ts';

/**
 * Workers that write a chunk at the same time write the same bytes, so a second attempt nearly
 * always succeeds.
 */
const tries = 5;

/**
 * How a payload is split: every chunk except the last has this size, and each chunk records the
 * chunk count (**wire**).
 */
type Chunking = { readonly chunkBytes: number; readonly of: number };

type Chunk = {
  readonly v: 1;
  readonly bytes: Buffer;
  readonly sha256: string;
  readonly of: number;
};

/**
 * Stores large payloads in chunks in the collection `ptk-payloads`, with the given prefix. Writing
 * different bytes under an existing id replaces the payload. The caller creates and closes the
 * client. Any call may throw RECORD_UNREADABLE for data stored by a newer version.
 * @example
 * const payloads = firestorePayloadStore(firestoreClient(), system.clock);
 */
export function firestorePayloadStore(
  db: Firestore,
  clock: Pick<Clock, 'nowMs'>,
  prefix = '',
): PayloadStore {
  withWorkarounds(db);
  const collection = db.collection(`${prefix}ptk-payloads`);
  const documentOf = (ref: PayloadRef, chunk: number) => collection.doc(chunkId(ref, chunk));

  /**
   * Stores one chunk (protocol 5.9). Another worker or an earlier attempt may already have written
   * some chunks. An identical chunk has its expiry extended; a chunk that is damaged or belongs to
   * another payload is overwritten. Rejecting the write instead would leave damaged chunks in
   * place, or make a guarantee that the next put could not keep. A reference contains the digest,
   * so a reader with the old reference learns that its payload is gone.
   * @returns the existing chunking if another version has split the payload differently; nothing is
   * written then
   */
  const store = async (
    ref: PayloadRef,
    payload: Uint8Array,
    index: number,
    { chunkBytes, of }: Chunking,
    expireAtMs: number,
  ): Promise<Chunking | undefined> => {
    const document = documentOf(ref, index);
    const part = payload.subarray(index * chunkBytes, (index + 1) * chunkBytes);
    // The client accepts bytes only as a Buffer. This view avoids a copy.
    const chunk: Chunk = {
      v: 1,
      bytes: asBuffer(part),
      sha256: ref.sha256,
      of,
    };
    for (let attempt = 1; attempt <= tries; attempt++) {
      if (await unlessConflict(() => document.create({ ...chunk, expireAt: new Date(expireAtMs) })))
        return undefined;
      const there = await withStoreErrors(() => document.get());
      if (!there.updateTime) continue;
      refuseUnreadable({ v: there.get('v') }, document.path);
      const isFirst = index === 0 && there.get('sha256') === ref.sha256;
      const found = isFirst ? chunkingOf(payload, there) : undefined;
      if (found && found.of !== of) return found;
      const keptUntilMs = expireAtMsOf(there);
      const isWhole = isOf(there, chunk) && chunk.bytes.equals(there.get('bytes'));
      if (isWhole && keptUntilMs >= expireAtMs) return undefined;
      const expireAt = new Date(Math.max(keptUntilMs, expireAtMs));
      const changes = isWhole ? { expireAt } : { ...chunk, expireAt };
      const { updateTime: lastUpdateTime } = there;
      if (await unlessConflict(() => document.update(changes, { lastUpdateTime })))
        return undefined;
    }
    throw new ToolkitError(
      'STORE_UNAVAILABLE',
      `Firestore: ${document.path} was changed concurrently in each of ${tries} attempts`,
    );
  };

  return {
    async put(ref, bytes, keepMs) {
      const expireAtMs = expiryOf(clock, keepMs).getTime();
      const own: Chunking = { chunkBytes, of: chunksOf(ref) };
      // The first chunk defines the chunking, so if two versions write a payload concurrently, the
      // second follows the first. That costs a round trip above 1 MB. Putting the chunking in the
      // reference would be free, but the stored references in tasks and entries do not have it.
      const other = await store(ref, bytes, 0, own, expireAtMs);
      const chunking = other ?? own;
      await inTurn(other ? 0 : 1, chunking.of, (index) =>
        store(ref, bytes, index, chunking, expireAtMs),
      );
    },
    async get(ref) {
      const chunks: Uint8Array[] = [];
      for (let of = chunksOf(ref); chunks.length < of;) {
        const count = Math.min(chunksAtOnce, of - chunks.length);
        const documents = Array.from({ length: count }, (_, index) =>
          documentOf(ref, chunks.length + index),
        );
        for (const document of await withStoreErrors(() => db.getAll(...documents))) {
          refuseUnreadable({ v: document.get('v') }, 'a chunk of the payload');
          if (chunks.length === 0) of = Number(document.get('of'));
          // If one chunk is missing, the others are of no use and need not be read.
          if (!isOf(document, { sha256: ref.sha256, of })) return undefined;
          chunks.push(document.get('bytes'));
          if (chunks.length === of) break;
        }
      }
      const whole = Buffer.concat(chunks);
      return isPayload(ref, whole) ? whole : undefined;
    },
    async remove(ref) {
      const [first] = await withStoreErrors(() =>
        db.getAll(documentOf(ref, 0), { fieldMask: ['v', 'of'] }),
      );
      // A newer version wrote this payload, so leave it to the TTL policy.
      if (!isReadable({ v: first?.get('v') })) return;
      const of = Math.max(chunksOf(ref), Number(first?.get('of') ?? 0));
      await inTurn(0, of, (index) => withStoreErrors(() => documentOf(ref, index).delete()));
    },
  };
}

async function inTurn(first: number, end: number, work: (index: number) => Promise<unknown>) {
  for (let from = first; from < end; from += chunksAtOnce)
    await Promise.all(
      Array.from({ length: Math.min(chunksAtOnce, end - from) }, (_, index) => work(from + index)),
    );
}

/**
 * Reads the chunking of a stored payload from its first chunk; `undefined` if that chunk is damaged
 * or belongs to another payload.
 */
function chunkingOf(payload: Uint8Array, first: DocumentSnapshot): Chunking | undefined {
  const bytes: unknown = first.get('bytes');
  if (
    !(bytes instanceof Uint8Array) ||
    Buffer.compare(bytes, payload.subarray(0, bytes.length)) !== 0
  )
    return undefined;
  const of = Math.max(1, Math.ceil(payload.length / Math.max(bytes.length, 1)));
  return of === first.get('of') ? { chunkBytes: bytes.length, of } : undefined;
}

/** Whether a document is a chunk of this payload, whatever its bytes are. */
const isOf = (document: DocumentSnapshot, { sha256, of }: Pick<Chunk, 'sha256' | 'of'>): boolean =>
  document.get('sha256') === sha256 &&
  document.get('of') === of &&
  document.get('bytes') instanceof Uint8Array;

/** Timestamps are recognised by shape, because another copy of the client has its own class. */
export function expireAtMsOf(document: DocumentSnapshot): number {
  const expireAt: { toMillis?: () => number } | undefined = document.get('expireAt');
  return expireAt?.toMillis?.() ?? 0;
}
