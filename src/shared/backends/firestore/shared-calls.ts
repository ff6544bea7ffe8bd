import type {
  DocumentReference,
  DocumentSnapshot,
  Firestore,
  ReadOptions,
  WriteBatch,
} from '@google-cloud/firestore';
import type { Version } from '../../core/ports.ts';
import { type SharedResult, type SharingClock, shareCalls } from '../../core/shared-calls.ts';
import { codeOf, grpcCode, isUnwritable } from '../google/grpc.ts';
import { isConflict } from './errors.ts';
import { commitTogether, type EncodedWrite, encodedWritesOf, writeEach } from './internals.ts';
import { committed, isInstantKnown } from './versions.ts';

/**
 * Reads and writes outside transactions. Those that a process makes at the same moment share a
 * call, and each has the result that it would have alone.
 */
type SharedCalls = {
  /** One snapshot of the documents, in their order. */
  read(refs: readonly DocumentReference[]): Promise<readonly DocumentSnapshot[]>;
  /** A `read` of these fields only. Its reads share calls with each other. */
  readerOf(fields: readonly string[]): SharedCalls['read'];
  /**
   * Applies all writes of the batch or none. They may be sent twice, so a conflict may be with this
   * very commit.
   * @returns the version of each write
   */
  commit(batch: WriteBatch): Promise<readonly Version[]>;
};

/**
 * A request holds 500 writes and 10 MiB, and 4 MiB in Google's emulator (`docs/internals/facts.md`
 * B.8). Smaller calls let client and server work side by side.
 */
const limits = { items: 100, bytes: 2 * 1024 * 1024 };
/**
 * A write waits for a transaction that has locked its document, and so does the response to its
 * call. This is a fifth of the default store timeout.
 */
export const slowWriteMs = 2_000;

type Commit = { readonly batch: WriteBatch; readonly writes: readonly EncodedWrite[] };

const byClient = new WeakMap<Firestore, WeakMap<SharingClock, SharedCalls>>();

/** The same for all stores of one client and clock, so that a call is shared across collections. */
export function sharedCallsOf(db: Firestore, clock: SharingClock): SharedCalls {
  const byClock = byClient.getOrInsertComputed(db, () => new WeakMap());
  return byClock.getOrInsertComputed(clock, () => createSharedCalls(db, clock));
}

function createSharedCalls(db: Firestore, clock: SharingClock): SharedCalls {
  const isInvalid = (error: unknown) =>
    codeOf(error) === grpcCode.invalidArgument || isUnwritable(error);
  const readerWith = (...options: ReadOptions[]): SharedCalls['read'] => {
    const sendAlone = (refs: readonly DocumentReference[]) => db.getAll(...refs, ...options);
    if (!clock.after) return sendAlone;
    return shareCalls({
      clock,
      limits,
      isDueToOne: isInvalid,
      sendAlone,
      sizeOf: (refs) => ({ items: refs.length, bytes: 0 }),
      async sendTogether(requests) {
        const snapshots = await sendAlone(requests.flat());
        return requests.map((refs) => ({ response: snapshots.splice(0, refs.length) }));
      },
    });
  };
  const reads = {
    read: readerWith(),
    readerOf: (fields: readonly string[]) => readerWith({ fieldMask: [...fields] }),
  };
  // Without a timer a locked document would hold up the others.
  if (!clock.after) return { ...reads, commit: (batch) => committed(batch, db) };

  const writing = {
    clock,
    limits,
    resendAfterMs: slowWriteMs,
    isDueToOne: (error: unknown) => isInvalid(error) || isConflict(error),
    sizeOf: ({ writes }: Commit) => ({
      items: writes.length,
      bytes: bytesOf(writes),
      ids: writes.map(({ path }) => path),
    }),
    sendAlone: ({ batch }: Commit): Promise<readonly Version[]> => committed(batch, db),
  };
  const writesOf = (commits: readonly Commit[]) => commits.flatMap(({ writes }) => writes);

  /** BatchWrite has a status for each write. */
  const writeOne = shareCalls({
    ...writing,
    // Protection: each write of a shared call gets its own result.
    sendTogether: async (commits) => (await writeEach(db, writesOf(commits))).map(resultOf),
  });

  /** Only a commit is atomic. It fails as a whole, and is then bisected. */
  const writeSeveral = shareCalls({
    ...writing,
    async sendTogether(commits) {
      const versions = await commitTogether(db, writesOf(commits));
      return commits.map(({ writes }) => ({ response: versions.splice(0, writes.length) }));
    },
  });

  return {
    ...reads,
    async commit(batch) {
      const writes = isInstantKnown(db) ? encodedWritesOf(batch) : undefined;
      if (!writes) return committed(batch, db);
      return (writes.length === 1 ? writeOne : writeSeveral)({ batch, writes });
    },
  };
}

/**
 * After any error other than a conflict, the write is sent alone, so that the client retries it and
 * reports the error as usual.
 */
function resultOf(status: Version | Error): SharedResult<readonly Version[]> {
  if (typeof status === 'string') return { response: [status] };
  // Protection: a write that fails in a shared call is sent again.
  return isConflict(status) ? { error: status } : 'alone';
}

/** An upper bound of the encoded size. */
function bytesOf(value: unknown): number {
  if (typeof value === 'string') return 3 * value.length + 8;
  if (typeof value !== 'object' || value === null) return 12;
  if (value instanceof Uint8Array) return 2 * value.length + 8;
  let bytes = 8;
  if (Array.isArray(value)) for (const item of value) bytes += bytesOf(item);
  else for (const name in value) bytes += 3 * name.length + bytesOf(value[name as keyof object]);
  return bytes;
}
