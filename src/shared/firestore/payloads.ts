import type { DocumentSnapshot, Firestore } from '@google-cloud/firestore';
import { ToolkitError } from '../core/errors.ts';
import type { Clock, PayloadRef, PayloadStore } from '../core/ports.ts';
import { isReadable, refuseUnreadable } from '../core/records.ts';
import { chunkBytes, chunkId, chunksAtOnce, chunksOf, isPayload } from '../delay/payloads.ts';
import { guarded, unlessConflict } from './errors.ts';
import { withWorkarounds } from './internals.ts';
import { expiryOf } from './records.ts';

/** Workers that write a chunk at the same time write the same bytes, so a second try nearly always settles it. */
const tries = 5;

/** How a payload is cut: each chunk but the last has the size, and each tells how many there are (**wire**). */
type Chunking = { readonly chunkBytes: number; readonly of: number };

type Chunk = { readonly v: 1; readonly bytes: Buffer; readonly sha256: string; readonly of: number };

/**
 * Payloads in chunks, in `ptk-payloads` with the prefix given. Other bytes under an id that is in use take the place of those that are
 * there. The client is the caller's: connected, and closed by the caller. Every call also throws RECORD_UNREADABLE, for what a later version stored.
 * @example
 * const payloads = firestorePayloadStore(firestoreClient(), system.clock);
 */
export function firestorePayloadStore(db: Firestore, clock: Pick<Clock, 'nowMs'>, prefix = ''): PayloadStore {
  withWorkarounds(db);
  const collection = db.collection(`${prefix}ptk-payloads`);
  const documentOf = (ref: PayloadRef, chunk: number) => collection.doc(chunkId(ref, chunk));

  /**
   * Stores one chunk (protocol 5.9). Another worker, or an earlier try, may have written it, or half of the chunks. Then what is there decides: the expiry
   * of the same chunk is raised, and a chunk that is damaged or of another payload is written over. To refuse there would leave damaged chunks as
   * they are, or promise what the next put could not keep. A reference has the digest, so whoever holds the old one is told that its payload is gone.
   * @returns how the payload is cut, where another version has cut it otherwise: then nothing is written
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
    // No copy: the client takes no other kind of bytes than a buffer.
    const chunk: Chunk = { v: 1, bytes: Buffer.from(part.buffer, part.byteOffset, part.length), sha256: ref.sha256, of };
    for (let attempt = 1; attempt <= tries; attempt++) {
      if (await unlessConflict(() => document.create({ ...chunk, expireAt: new Date(expireAtMs) }))) return undefined;
      const there = await guarded(() => document.get());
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
      if (await unlessConflict(() => document.update(changes, { lastUpdateTime }))) return undefined;
    }
    throw new ToolkitError('STORE_UNAVAILABLE', `Firestore: ${document.path} was changed by others in each of ${tries} tries`);
  };

  return {
    async put(ref, bytes, keepMs) {
      const expireAtMs = expiryOf(clock, keepMs).getTime();
      const own: Chunking = { chunkBytes, of: chunksOf(ref) };
      // The first chunk says how all are cut: where two versions put the payload at once, the second one goes by the first.
      // That costs a round trip above 1 MB. The reference could say it for nothing, but references of 0.1.0, in tasks and entries, do not.
      const other = await store(ref, bytes, 0, own, expireAtMs);
      const chunking = other ?? own;
      await inTurn(other ? 0 : 1, chunking.of, async (index) => void (await store(ref, bytes, index, chunking, expireAtMs)));
    },
    async get(ref) {
      const chunks: Uint8Array[] = [];
      for (let of = chunksOf(ref); chunks.length < of; ) {
        const count = Math.min(chunksAtOnce, of - chunks.length);
        const documents = Array.from({ length: count }, (_, index) => documentOf(ref, chunks.length + index));
        for (const document of await guarded(() => db.getAll(...documents))) {
          refuseUnreadable({ v: document.get('v') }, 'a chunk of the payload');
          if (chunks.length === 0) of = Number(document.get('of'));
          // Where one chunk is missing, the others are of no use and need not be read.
          if (!isOf(document, { sha256: ref.sha256, of })) return undefined;
          chunks.push(document.get('bytes'));
          if (chunks.length === of) break;
        }
      }
      const whole = Buffer.concat(chunks);
      return isPayload(ref, whole) ? whole : undefined;
    },
    async remove(ref) {
      const [first] = await guarded(() => db.getAll(documentOf(ref, 0), { fieldMask: ['v', 'of'] }));
      // A later version wrote it: its time to live takes it.
      if (!isReadable({ v: first?.get('v') })) return;
      const of = Math.max(chunksOf(ref), Number(first?.get('of') ?? 0));
      await inTurn(0, of, async (index) => void (await guarded(() => documentOf(ref, index).delete())));
    },
  };
}

async function inTurn(first: number, end: number, work: (index: number) => Promise<void>): Promise<void> {
  for (let from = first; from < end; from += chunksAtOnce)
    await Promise.all(Array.from({ length: Math.min(chunksAtOnce, end - from) }, (_, index) => work(from + index)));
}

/** How a payload is cut that is stored already, by its first chunk; `undefined` where that is none of this payload, or damaged. */
function chunkingOf(payload: Uint8Array, first: DocumentSnapshot): Chunking | undefined {
  const bytes: unknown = first.get('bytes');
  if (!(bytes instanceof Uint8Array) || Buffer.compare(bytes, payload.subarray(0, bytes.length)) !== 0) return undefined;
  const of = Math.max(1, Math.ceil(payload.length / Math.max(bytes.length, 1)));
  return of === first.get('of') ? { chunkBytes: bytes.length, of } : undefined;
}

/** Whether a document is a chunk of this payload, whatever its bytes are. */
const isOf = (document: DocumentSnapshot, { sha256, of }: Pick<Chunk, 'sha256' | 'of'>): boolean =>
  document.get('sha256') === sha256 && document.get('of') === of && document.get('bytes') instanceof Uint8Array;

/** A timestamp is known by its shape, as a second copy of the client has a class of its own. */
function expireAtMsOf(document: DocumentSnapshot): number {
  const expireAt: { toMillis?: () => number } | undefined = document.get('expireAt');
  return expireAt?.toMillis?.() ?? 0;
}
