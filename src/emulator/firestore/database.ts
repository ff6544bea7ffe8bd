import { aborted, invalidArgument, RpcError, status } from '../core/grpc.ts';
import type { Time } from '../core/time.ts';
import { type Change, createDocuments, type Documents } from './documents.ts';
import { type Timestamp, timestampOf } from './instants.ts';
import type { CommitResponse, DatabaseJournal, KeptDatabase } from './journaled.ts';
import { createLockWaits } from './lock-waits.ts';
import { createPast } from './past.ts';
import { runQuery, takesPart } from './query.ts';
import { createReadLocks } from './read-locks.ts';
import { readableMicros, type Snapshot, snapshotAt } from './snapshot.ts';
import {
  type CommitResult,
  contention,
  createTransactions,
  type Transaction,
} from './transactions.ts';
import type { CountCommit } from './usage.ts';
import { writeLocksOf } from './write-locks.ts';
import { type CommitPlan, planCommit, targetOf, type Write } from './writes.ts';

export type TransactionOptions =
  | {
      readonly mode?: 'readWrite';
      readonly readWrite?: { readonly retryTransaction: Buffer } | null;
    }
  | { readonly mode: 'readOnly'; readonly readOnly: { readonly readTime: Timestamp | null } };

/**
 * The request fields that select which version of the data a read sees. An empty `transaction`
 * counts as absent.
 */
export type Consistency = {
  readonly transaction?: Buffer;
  readonly newTransaction?: TransactionOptions | null;
  readonly readTime?: Timestamp | null;
};

/** The data access of one read request. All its results are from the same instant. */
export type Reader = Snapshot & {
  readonly readTime: Timestamp;
  /** The id of the transaction that this read began; empty if it began none. */
  readonly begun: Buffer;
};

export type Database = {
  /**
   * Starts a read without waiting for locks. If the read may be part of a transaction, use
   * `readWith`, because in the emulator's production mode such a read may have to wait.
   */
  read(consistency: Consistency): Reader;
  /**
   * Runs `use` with a reader. In the emulator's production mode, a read in a transaction may have
   * to wait for a lock. `use` then runs again, so it must have no side effect before its last read.
   */
  readWith<Answer>(
    consistency: Consistency,
    use: (reader: Reader) => Answer,
  ): Answer | Promise<Answer>;
  begin(options: TransactionOptions | null): Buffer;
  /** Commits synchronously. Returns a promise only if the commit has to wait for a lock. */
  commit(writes: readonly Write[], transaction?: Buffer): CommitResponse | Promise<CommitResponse>;
  /** Commits one write outside a transaction, and returns the resulting document. */
  commitOne(write: Write): Change['after'] | Promise<Change['after']>;
  rollback(transaction: Buffer): void;
  /** Calls the watcher with the changes after each commit. Returns a function that removes it. */
  watch(watcher: Watcher): () => void;
  /** How many requests wait for a lock. */
  waiting(): number;
  liveTransactions(): number;
  readonly documents: Documents;
  /** Ends the open transactions, and rejects the requests that wait for locks. */
  close(): void;
  /** Closes the database, and deletes its records from the data folder. */
  erase(): void;
};

export type Watcher = (changes: readonly Change[], commitAtMicros: number) => void;

export type DatabaseParts = {
  readonly name: string;
  readonly time: Time;
  readonly journal: DatabaseJournal;
  /** The database's state as loaded from the data folder after a restart. */
  readonly kept?: KeptDatabase | undefined;
  /** How long a request waits for a lock. */
  readonly lockTimeoutMs: number;
  /** In production mode, transactions also wait for locks. */
  readonly production?: boolean | undefined;
  /** Whether an injected fault aborts the current transactional commit. */
  readonly abortsNext: () => boolean;
  readonly countCommit?: CountCommit;
};

const noneBegun = Buffer.alloc(0);

/**
 * One database with its transactions.
 *
 * A transaction reads the current data and records what it read. The first commit wins: it aborts
 * every other transaction that has read a document that it changes. The reads of an open
 * transaction are therefore always current, and the whole transaction appears to run at its commit
 * time. Only a non-transactional commit waits, for the transactions that had read its documents
 * before it arrived. It holds no locks while it waits, so there are no deadlocks.
 *
 * In production mode the older transaction wins instead, and the younger waits: see
 * `lock-waits.ts`.
 */
export function createDatabase({
  name,
  time,
  journal,
  kept,
  lockTimeoutMs,
  production,
  abortsNext,
  countCommit,
}: DatabaseParts): Database {
  /** The latest commit time or read time given out. Every new commit gets a later time. */
  let latestMicros = kept?.committedAtMicros ?? 0;
  const documents = createDocuments(kept?.documents);
  const past = createPast(latestMicros);
  const locks = createReadLocks<Transaction>();
  const transactions = createTransactions({
    time,
    journal,
    kept: kept?.outcomes ?? [],
    whenEnded(transaction) {
      locks.release(transaction);
      if (transaction.snapshotAtMicros !== undefined) past.release(transaction.id);
      lockWaits?.wake();
    },
  });
  const lockWaits = production
    ? createLockWaits({ time, timeoutMs: lockTimeoutMs, locks, transactions })
    : undefined;
  const watchers = new Set<Watcher>();

  const presentMicros = () => {
    latestMicros = Math.max(Math.floor(time.nowMs() * 1_000), latestMicros);
    return latestMicros;
  };
  const planUncounted = (writes: readonly Write[]) =>
    planCommit(
      name,
      writes,
      documents.get,
      Math.max(Math.floor(time.nowMs() * 1_000), latestMicros + 1),
    );
  const locksFor = (writes: readonly Write[]) => () =>
    writeLocksOf(writes, planUncounted, documents.get);
  const plan = (writes: readonly Write[]) => {
    try {
      return planUncounted(writes);
    } catch (error) {
      countCommit?.(writes, 'refused');
      throw error;
    }
  };

  const apply = ({ writes, changes, results, commitAtMicros }: CommitPlan): CommitResponse => {
    countCommit?.(writes, 'applied');
    latestMicros = commitAtMicros;
    documents.apply(changes.values());
    past.note(changes.values(), commitAtMicros);
    journal.commit(changes.values(), commitAtMicros);
    const invalidated = locks.holdersOf(changes.values());
    if (invalidated.size > 0) {
      const lost: CommitResult = { kind: 'refused', error: contention() };
      for (const holder of invalidated) transactions.end(holder, lost);
    }
    if (watchers.size > 0) {
      const made = [...changes.values()].filter(({ before, after }) => before !== after);
      for (const watcher of watchers) watcher(made, commitAtMicros);
    }
    return { writeResults: results, commitTime: timestampOf(commitAtMicros) };
  };

  /** The reject function of each commit that waits for a lock. */
  const waiting = new Set<(error: RpcError) => void>();
  const whenEnded = async (holders: ReadonlySet<Transaction>): Promise<void> => {
    const ends = [...holders].map(
      (holder) => new Promise<void>((resolve) => holder.whenEnded.add(resolve)),
    );
    const { promise: rejected, reject } = Promise.withResolvers<never>();
    const cancelTimeout = time.after(lockTimeoutMs, () =>
      reject(aborted('Transaction lock timeout.')),
    );
    waiting.add(reject);
    try {
      await Promise.race([Promise.all(ends), rejected]);
    } finally {
      waiting.delete(reject);
      cancelTimeout();
    }
  };

  const commitWithoutTransaction = <Answer>(
    writes: readonly Write[],
    applied: (plan: CommitPlan) => Answer,
  ): Answer | Promise<Answer> => {
    if (lockWaits)
      return lockWaits.commit(undefined, locksFor(writes), () => applied(plan(writes)));
    const planned = plan(writes);
    const holders = locks.holdersOf(planned.changes.values());
    return holders.size === 0
      ? applied(planned)
      : whenEnded(holders).then(() => applied(plan(writes)));
  };

  const commitNow = (writes: readonly Write[], id: string): CommitResponse => {
    const outcome = transactions.outcomeOf(id);
    if (outcome?.kind === 'committed') return outcome.response;
    const transaction = transactions.live(id);
    try {
      if (abortsNext()) throw contention();
      if (transaction.snapshotAtMicros !== undefined && writes.length > 0)
        throw invalidArgument('a read-only transaction cannot write');
      const planned = plan(writes);
      // Release the transaction's own read locks first. A commit aborts every transaction that has
      // read a changed document, and would otherwise abort its own transaction.
      locks.release(transaction);
      const response = apply(planned);
      transactions.end(transaction, { kind: 'committed', response });
      return response;
    } catch (error) {
      if (error instanceof RpcError) transactions.end(transaction, { kind: 'refused', error });
      throw error;
    }
  };
  const commitTransaction = (writes: readonly Write[], id: string) => {
    if (!lockWaits || transactions.outcomeOf(id)) return commitNow(writes, id);
    const transaction = transactions.live(id);
    return transaction.snapshotAtMicros === undefined
      ? lockWaits.commit(transaction, locksFor(writes), () => commitNow(writes, id))
      : commitNow(writes, id);
  };

  const snapshotMicros = (readTime: Timestamp) =>
    readableMicros(readTime, presentMicros(), past.knownSinceMicros());
  const begin = (options: TransactionOptions | null | undefined): Transaction => {
    if (options?.mode !== 'readOnly') {
      const retried = production ? options?.readWrite?.retryTransaction : undefined;
      return transactions.begin(undefined, retried?.toString());
    }
    const { readTime } = options.readOnly;
    const atMicros = readTime ? snapshotMicros(readTime) : presentMicros();
    const transaction = transactions.begin(atMicros);
    past.hold(transaction.id, atMicros);
    return transaction;
  };

  const presentReader = (): Reader => ({
    readTime: timestampOf(presentMicros()),
    begun: noneBegun,
    get: documents.get,
    collectionsBelow: documents.collectionsBelow,
    query: (queryPlan) => runQuery(queryPlan, documents),
  });
  const snapshotReader = (atMicros: number): Reader => ({
    readTime: timestampOf(atMicros),
    begun: noneBegun,
    ...snapshotAt(atMicros, documents, past),
  });
  const transactionReader = (transaction: Transaction): Reader => {
    if (transaction.snapshotAtMicros !== undefined)
      return snapshotReader(transaction.snapshotAtMicros);
    return {
      ...presentReader(),
      get(document) {
        lockWaits?.checkDocument(transaction, document);
        locks.lockDocument(transaction, document);
        return documents.get(document);
      },
      query(queryPlan) {
        const result = runQuery(queryPlan, documents);
        const range = takesPart(queryPlan, result.last);
        lockWaits?.checkResult(transaction, range);
        locks.lockResult(transaction, range);
        return result;
      },
    };
  };

  const read = ({ transaction, newTransaction, readTime }: Consistency): Reader => {
    if (newTransaction) {
      const begun = begin(newTransaction);
      return { ...transactionReader(begun), begun: Buffer.from(begun.id) };
    }
    if (transaction?.length) return transactionReader(transactions.live(transaction.toString()));
    return readTime ? snapshotReader(snapshotMicros(readTime)) : presentReader();
  };
  const readWith: Database['readWith'] = (consistency, use) => {
    const { transaction: given, newTransaction } = consistency;
    if (!lockWaits || !(newTransaction || given?.length)) return use(read(consistency));
    const transaction = newTransaction ? begin(newTransaction) : transactions.live(String(given));
    const id = Buffer.from(transaction.id);
    const answer = lockWaits.read(transaction, () =>
      use({ ...read({ transaction: id }), begun: newTransaction ? id : noneBegun }),
    );
    // If the read fails, end the new transaction: the caller never learns its id.
    if (newTransaction && answer instanceof Promise)
      answer.catch(() => transactions.end(transaction));
    return answer;
  };

  const close = () => {
    transactions.close();
    const closed = new RpcError(status.UNAVAILABLE, `the database ${name} was closed`);
    for (const rejectWaiter of waiting) rejectWaiter(closed);
    lockWaits?.rejectAll(closed);
  };

  return {
    documents,
    read,
    readWith,
    begin: (options) => Buffer.from(begin(options).id),
    commit: (writes, transaction) =>
      transaction?.length
        ? commitTransaction(writes, transaction.toString())
        : commitWithoutTransaction(writes, apply),
    commitOne: (write) =>
      commitWithoutTransaction([write], (planned) => {
        apply(planned);
        return documents.get(targetOf(write));
      }),
    rollback: (transaction) => transactions.endById(transaction.toString()),
    watch(watcher) {
      watchers.add(watcher);
      return () => watchers.delete(watcher);
    },
    waiting: () => lockWaits?.count() ?? waiting.size,
    liveTransactions: transactions.count,
    close,
    erase() {
      close();
      transactions.forgetOutcomes();
      journal.erase(documents.all());
    },
  };
}
