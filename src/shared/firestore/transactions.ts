import type { DocumentSnapshot, Firestore, Transaction } from '@google-cloud/firestore';
import type { Clock } from '../core/ports.ts';
import type { DedupRecord } from '../dedup/decide.ts';
import type { InboxStore } from '../dedup/inbox.ts';
import type { FifoTransactions, Step } from '../fifo/store.ts';
import { codeOf, grpcCode } from '../google/grpc.ts';
import { parkedFields, parkedId } from './fifo.ts';
import { withWorkarounds } from './internals.ts';
import {
  fieldsOf,
  firestoreRecordStore,
  isConflict,
  recordOf,
  refusal,
  storedOf,
  storeError,
  unchangedSince,
  writeError,
} from './records.ts';

/**
 * The inbox: markers in the dedup collection, in one transaction with the user's own documents.
 *
 * @example
 * const inbox = createInbox({ store: firestoreInbox(db, system.clock, 'ptk-dedup'), consumer: 'billing', system, log });
 */
export function firestoreInbox(db: Firestore, clock: Pick<Clock, 'nowMs'>, collection: string): InboxStore<Transaction> {
  const { get } = firestoreRecordStore<DedupRecord>(db, clock, collection);
  const nothing = Symbol('nothing to commit');
  return {
    get,
    async transact(key, work, keepMs) {
      const ref = db.collection(collection).doc(key);
      let isHandling = false;
      const reads: Reads = { areLost: false };
      try {
        await db.runTransaction(
          async (transaction) => {
            const snapshot = await transaction.get(ref);
            isHandling = true;
            const write = await work(recordOf(snapshot), watchedTransaction(transaction, reads));
            isHandling = false;
            // A handler may have caught the error of a read that lost, and gone on by what was not so.
            if (!write || reads.areLost) throw nothing;
            // Not create: the read above already isolates, and an expired marker may stand here.
            transaction.set(ref, fieldsOf(write, clock, keepMs));
          },
          { maxAttempts: 1 },
        );
        return 'committed';
      } catch (error) {
        if (reads.areLost || codeOf(error) === grpcCode.aborted) return 'contended';
        if (error === nothing) return 'nothing';
        throw isConflict(error) || isHandling ? error : writeError(error);
      }
    },
  };
}

type Write = { readonly name: PropertyKey; readonly args: readonly unknown[] };

/**
 * One transaction for the handlers of several numbers: cursors in `ptk-cursors`, parked messages in `ptk-parked`, markers in `ptk-dedup`; all with the
 * prefix given. A transaction reads nothing after its first write, so what each handler writes is kept back until the last one is done.
 *
 * @example
 * const transactions = firestoreFifoTransactions(db, system.clock);
 * const inboxFifo = createInboxFifo({ store, transactions, inbox, deadLetters, consumer: 'billing', system, log });
 */
export function firestoreFifoTransactions(db: Firestore, clock: Pick<Clock, 'nowMs'>, prefix = ''): FifoTransactions<Transaction> {
  withWorkarounds(db);
  const park = db.collection(`${prefix}ptk-parked`);
  const lost = Symbol('another transaction won');
  return {
    async transact(cursorKey, work) {
      const cursorRef = db.collection(`${prefix}ptk-cursors`).doc(cursorKey);
      let isWorking = false;
      const reads: Reads = { areLost: false };
      try {
        await db.runTransaction(
          async (transaction) => {
            const kept: Write[] = [];
            const markers = new Map<string, DocumentSnapshot>();
            isWorking = true;
            const write = await work({ begin: () => step(transaction, kept, reads, markers) });
            // A handler may have caught the error of a read that lost, and gone on by what was not so.
            if (reads.areLost) throw lost;
            for (const { name, args } of kept)
              (Reflect.get(transaction, name) as (...args: unknown[]) => unknown).apply(transaction, [...args]);
            const parked = write.park && parkedFields(write.park, clock);
            isWorking = false;
            // The write goes by the version of the lease, and the transaction does not read the cursor: a process that died in it would leave the
            // cursor locked until Firestore ends the transaction, a minute later.
            transaction.update(cursorRef, fieldsOf(write.cursor, clock, 'forever'), unchangedSince(db, write.expected));
            for (const place of write.unpark) transaction.delete(park.doc(parkedId(place)));
            if (write.park && parked) transaction.set(park.doc(parkedId(write.park)), parked);
          },
          { maxAttempts: 1 },
        );
        return 'committed';
      } catch (error) {
        if (reads.areLost || codeOf(error) === grpcCode.aborted) return 'contended';
        // A write that is refused for good is a fault of the number whose handler wrote it, as a conflict is.
        throw isConflict(error) || refusal(error) || isWorking ? error : storeError(error);
      }
    },
  };

  /** @param kept what earlier steps write, which this one cannot see: a step that reads any of it is stale */
  function step(client: Transaction, kept: Write[], reads: Reads, markers: Map<string, DocumentSnapshot>): Step<Transaction> {
    const own: Write[] = [];
    let stale = false;
    const transaction = watchedTransaction(client, reads, {
      read: (args) => {
        stale ||= args.some((asked) => mayFind(asked, kept));
      },
      write: (name, args) => void own.push({ name, args }),
    });
    const markerRef = (documentId: string) => db.collection(`${prefix}ptk-dedup`).doc(documentId);
    return {
      transaction,
      async marker(documentId, following) {
        const ref = markerRef(documentId);
        stale ||= mayFind(ref, kept);
        if (!markers.has(documentId))
          for (const one of await heard(client.getAll(ref, ...(following?.() ?? []).map(markerRef)), reads)) markers.set(one.id, one);
        const snapshot = markers.get(documentId);
        return snapshot && storedOf<DedupRecord>(snapshot);
      },
      mark: (documentId, record, keepMs) => void own.push({ name: 'set', args: [markerRef(documentId), fieldsOf(record, clock, keepMs)] }),
      isStale: () => stale || reads.areLost,
      keep: () => void kept.push(...own),
    };
  }
}

/** Whether an argument of a read may find what was written before. A query may find anything, and an option of a read finds nothing. */
function mayFind(asked: unknown, written: readonly Write[]): boolean {
  if (typeof asked !== 'object' || asked === null || !('path' in asked || 'where' in asked || 'query' in asked)) return false;
  const path = 'where' in asked ? undefined : pathOf(asked);
  return written.some(({ args }) => path === undefined || path === pathOf(args[0]));
}

/** By shape: a second copy of the client has classes of its own. */
function pathOf(target: unknown): string | undefined {
  const path = (target as { path?: unknown } | null | undefined)?.path;
  return typeof path === 'string' ? path : undefined;
}

const hasWrittenMark = Symbol('whether it has written');

/** Whether a transaction, of a client or of a handler, has written: after that it reads nothing. */
export const hasWritten = (transaction: Transaction): boolean => {
  const { _writeBatch: batch }: { readonly _writeBatch?: { readonly isEmpty?: boolean } } = transaction as object;
  return Reflect.get(transaction, hasWrittenMark) === true || batch?.isEmpty === false;
};

const readNames: readonly PropertyKey[] = ['get', 'getAll', 'execute'];
const writeNames: readonly PropertyKey[] = ['create', 'set', 'update', 'delete'];

/** Whether one of a transaction's reads was broken off: by another transaction that won, or by Firestore. Its handler may have caught that error. */
type Reads = { areLost: boolean };
/** Of such a read; 8, 13 and 14 are Firestore's own trouble. They say nothing of what is stored, and the next try may be answered. */
const lostCodes: readonly unknown[] = [grpcCode.aborted, 8, 13, 14];

const heard = <T>(read: Promise<T>, reads: Reads): Promise<T> =>
  read.catch((error: unknown) => {
    reads.areLost ||= lostCodes.includes(codeOf(error));
    throw error;
  });

/**
 * A transaction in which a read after a write is an error that names both documents: the client's own error names neither.
 * All else is the client's.
 *
 * @param instead hears of each read before it is sent, and takes each write in place of the client
 */
function watchedTransaction(
  client: Transaction,
  reads: Reads,
  instead?: { read(args: readonly unknown[]): void; write(name: PropertyKey, args: readonly unknown[]): void },
): Transaction {
  let written: string | undefined;
  const watched =
    (name: PropertyKey, method: Method): Method =>
    (...args) => {
      const what = pathOf(args[0]) ?? 'a query';
      if (readNames.includes(name)) {
        if (written !== undefined)
          throw new Error(`${what} is read after ${written} was written: in a transaction all reads come before all writes`);
        instead?.read(args);
        return heard(Promise.resolve(method.apply(client, args)), reads);
      }
      const isWrite = writeNames.includes(name);
      const result = isWrite && instead ? instead.write(name, args) : method.apply(client, args);
      if (isWrite) written ??= what;
      return isWrite || result === client ? transaction : result;
    };
  const transaction = new Proxy(client, {
    get(target, name) {
      if (name === hasWrittenMark) return written !== undefined;
      const member: unknown = Reflect.get(target, name, target);
      return typeof member === 'function' ? watched(name, member as Method) : member;
    },
  });
  return transaction;
}

type Method = (...args: unknown[]) => unknown;
