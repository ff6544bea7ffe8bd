import type {
  DocumentReference,
  DocumentSnapshot,
  Precondition,
  Transaction,
} from '@google-cloud/firestore';
import type { Clock } from '../../core/ports.ts';
import { createTransactionCalls, type TransactionCalls } from '../../outbox/transaction-calls.ts';
import { hasReturned, hookAttempts, mayHaveWritten, readAfterWrites } from './internals.ts';

/** `value` is what a later read in the same attempt gets. */
type Write = {
  readonly kind: 'create' | 'set' | 'update';
  readonly ref: DocumentReference;
  readonly fields: Readonly<Record<string, unknown>>;
  readonly value?: unknown;
  /**
   * Fails the commit if an update through a wrapper of the same transaction, which has its own
   * attempt, came first.
   */
  readonly unchanged?: () => Precondition;
};

/**
 * The toolkit's reads and writes in one attempt of a transaction. Firestore's client rejects a read
 * after a write, and no read sees its own write transaction. So the toolkit holds its writes back
 * until the commit, and looks them up here.
 */
export type FirestoreAttempt = {
  readonly calls?: TransactionCalls;
  /** The documents as they were before the transaction. */
  read(refs: readonly DocumentReference[]): Promise<DocumentSnapshot[]>;
  write(write: Write): void;
  /** The `value` of the last write of a document in this attempt. */
  written<Value>(ref: DocumentReference): Value | undefined;
};

type BufferedAttempt = FirestoreAttempt & {
  readonly calls: ReturnType<typeof createTransactionCalls>;
  /** Rejects further reads and writes. @returns one write for each document */
  end(): readonly Write[];
  /**
   * Ends an attempt that will not commit. It waits for the pending calls, so that none writes into
   * the next attempt, and ignores their errors.
   * @param clock given for a handler's attempt, which is never reused, and so waits only briefly
   * @param transaction as that handler has received it
   */
  abandon(clock?: Clock, transaction?: object): Promise<void>;
};

const ended = () =>
  new Error(
    'the transaction has ended, so this message is not published: await publish inside the transaction function',
  );

/**
 * @param below what this attempt reads from: the transaction itself, or the attempt that it is a
 * step of
 */
export function createAttempt(
  below: Pick<FirestoreAttempt, 'read'> & Partial<Pick<FirestoreAttempt, 'written'>>,
): BufferedAttempt {
  const writes = new Map<string, Write>();
  const calls = createTransactionCalls();
  /** What the running call has overwritten. */
  let undo: Map<string, Write | undefined> | undefined;
  let hasEnded = false;

  /**
   * A call that fails leaves no write, so a caller may catch its error and commit: a sequence
   * number without its message would stall the stream.
   */
  const allOrNothing = async <T>(call: () => Promise<T>): Promise<T> => {
    if (hasEnded) throw ended();
    const overwritten = new Map<string, Write | undefined>();
    undo = overwritten;
    try {
      return await call();
    } catch (error) {
      for (const [path, write] of overwritten)
        write ? writes.set(path, write) : writes.delete(path);
      throw error;
    } finally {
      undo = undefined;
    }
  };

  return {
    calls: { ...calls, run: (call) => calls.run(() => allOrNothing(call)) },
    read: (refs) => (hasEnded ? Promise.reject(ended()) : below.read(refs)),
    write(write) {
      if (hasEnded) throw ended();
      const { path } = write.ref;
      const before = writes.get(path);
      if (!undo?.has(path)) undo?.set(path, before);
      writes.set(
        path,
        before && write.kind === 'update'
          ? { ...write, kind: before.kind, fields: { ...before.fields, ...write.fields } }
          : write,
      );
    },
    written: <Value>(ref: DocumentReference) =>
      (writes.get(ref.path)?.value as Value | undefined) ?? below.written?.<Value>(ref),
    end() {
      hasEnded = true;
      return [...writes.values()];
    },
    async abandon(clock, transaction = {}) {
      await (clock ? calls.abandon(clock, transaction) : calls.finish().catch(() => undefined));
      hasEnded = true;
    },
  };
}

export function writeTo(transaction: Transaction, { kind, ref, fields, unchanged }: Write): void {
  if (kind === 'create') transaction.create(ref, fields);
  else if (kind === 'set') transaction.set(ref, fields);
  else if (unchanged && mayHaveWritten(transaction, ref))
    transaction.update(ref, fields, unchanged());
  else transaction.update(ref, fields);
}

/**
 * The property of a transaction that holds its current attempt. It is registered, so two copies of
 * this package share one attempt.
 */
export const attemptKey = Symbol.for('pubsub-toolkit.attempt');

/**
 * The current attempt of a transaction. A user's transaction gets one at the toolkit's first call;
 * its commit then waits for pending calls.
 */
export function firestoreAttemptOf(transaction: Transaction): FirestoreAttempt {
  const known: FirestoreAttempt | undefined = Reflect.get(transaction, attemptKey);
  if (known) return known;
  let attempt: BufferedAttempt;
  const begin = () => {
    attempt = createAttempt({ read: (refs) => readAfterWrites(transaction, refs) });
    Reflect.set(transaction, attemptKey, attempt);
    return attempt;
  };
  const isHooked = hookAttempts(transaction, {
    begin,
    async commit() {
      await attempt.calls.finish();
      for (const write of attempt.end()) writeTo(transaction, write);
    },
    rollback: () => attempt.abandon(),
  });
  if (!isHooked) return unbuffered(transaction);
  const first = begin();
  if (hasReturned(transaction)) first.end();
  return first;
}

/**
 * For a read-only transaction, or a wrapper that hides the client's own. The client's rules then
 * apply: it rejects a read after a write.
 */
const unbuffered = (transaction: Transaction): FirestoreAttempt => ({
  read: async (refs) => transaction.getAll(...refs),
  write: (write) => writeTo(transaction, write),
  written: () => undefined,
});
