import { aborted, type RpcError } from '../core/grpc.ts';
import type { Time } from '../core/time.ts';
import type { Change } from './documents.ts';
import type { Predicate } from './filters.ts';
import { byPriority, isOlder, type Priority } from './priority.ts';
import { type ReadLocks, touches } from './read-locks.ts';
import { contention, type Transaction, type Transactions } from './transactions.ts';
import type { WriteLocks } from './write-locks.ts';

/** Manages requests that wait for locks. A request without a conflict returns synchronously. */
export type LockWaits = {
  /**
   * Runs a read. On a conflict, `checkDocument` or `checkResult` interrupts the read, which later
   * runs again from the start. The read must therefore have no side effects before its last check.
   */
  read<Answer>(transaction: Transaction, run: () => Answer): Answer | Promise<Answer>;
  checkDocument(transaction: Transaction, name: string): void;
  checkResult(transaction: Transaction, takesPart: Predicate): void;
  /**
   * Calls `run` once a commit has its write locks. If the transaction ends while the commit waits,
   * `run` is called at once without the locks, and must report how the transaction ended.
   */
  commit<Answer>(
    transaction: Transaction | undefined,
    needs: () => WriteLocks,
    run: () => Answer,
  ): Answer | Promise<Answer>;
  /** Retries the waiting requests. Call it after a transaction has ended. */
  wake(): void;
  count(): number;
  rejectAll(error: RpcError): void;
};

export type LockWaitsParts = {
  readonly time: Time;
  readonly timeoutMs: number;
  readonly locks: ReadLocks<Transaction>;
  readonly transactions: Transactions;
};

/** Thrown when a request needs a lock that is taken. The request waits until `lasts` is false. */
class Conflict extends Error {
  readonly lasts: () => boolean;
  /** The write locks that the waiting commit needs. Younger requests for them queue behind it. */
  readonly reserved: WriteLocks | undefined;
  constructor(lasts: () => boolean, reserved?: WriteLocks) {
    super('a lock is taken');
    this.lasts = lasts;
    this.reserved = reserved;
  }
}

type Waiter = {
  readonly priority: Priority;
  readonly transaction: Transaction | undefined;
  conflict: Conflict;
  retry(): void;
  reject(error: unknown): void;
};

/**
 * Pessimistic concurrency by wound-wait (`docs/internals/facts.md` B.6). A commit aborts the
 * younger transactions that have read what it writes, and waits for the older ones. Younger reads
 * and commits of those documents wait behind it. A request only ever waits for an older one, so
 * nothing deadlocks.
 */
export function createLockWaits({
  time,
  timeoutMs,
  locks,
  transactions,
}: LockWaitsParts): LockWaits {
  const waiters = new Set<Waiter>();
  let isWaking = false;

  const hasEnded = (transaction: Transaction | undefined) =>
    transaction !== undefined && !transactions.isLive(transaction);
  const retryUnblocked = () => {
    isWaking = false;
    for (const waiter of [...waiters].sort((a, b) => byPriority(a.priority, b.priority)))
      if (hasEnded(waiter.transaction) || !waiter.conflict.lasts()) waiter.retry();
  };
  /** Retries waiters in a microtask, because a transaction may end during another's commit. */
  const wake = () => {
    if (isWaking || waiters.size === 0) return;
    isWaking = true;
    queueMicrotask(retryUnblocked);
  };

  const wait = <Answer>(
    request: Pick<Waiter, 'priority' | 'transaction' | 'conflict'>,
    attempt: () => Answer,
  ): Promise<Answer> => {
    const { promise, resolve, reject } = Promise.withResolvers<Answer>();
    const leave = () => {
      waiters.delete(waiter);
      cancelTimeout();
      wake();
    };
    const waiter: Waiter = {
      ...request,
      retry() {
        try {
          resolve(attempt());
          leave();
        } catch (error) {
          if (error instanceof Conflict) waiter.conflict = error;
          else waiter.reject(error);
        }
      },
      reject(error) {
        reject(error);
        leave();
      },
    };
    const cancelTimeout = time.after(timeoutMs, () => {
      const error = contention();
      if (request.transaction) transactions.end(request.transaction, { kind: 'refused', error });
      waiter.reject(error);
    });
    waiters.add(waiter);
    return promise;
  };
  const runOrWait = <Answer>(
    priority: Priority,
    transaction: Transaction | undefined,
    attempt: () => Answer,
  ): Answer | Promise<Answer> => {
    try {
      return attempt();
    } catch (error) {
      if (!(error instanceof Conflict)) throw error;
      return wait({ priority, transaction, conflict: error }, attempt);
    }
  };

  /**
   * Makes a request wait behind any older commit that is itself waiting to write the same
   * documents.
   * @throws Conflict if `overlaps` is true for the locks that such a commit needs
   */
  const yieldToCommits = (
    priority: Priority,
    overlaps: (reserved: WriteLocks) => boolean,
    needed?: WriteLocks,
  ) => {
    for (const waiter of waiters) {
      const { reserved } = waiter.conflict;
      if (reserved && isOlder(waiter.priority, priority) && overlaps(reserved))
        throw new Conflict(() => waiters.has(waiter), needed);
    }
  };
  const takeWriteLocks = (priority: Priority, needed: WriteLocks) => {
    const changes: readonly Change[] = [...needed.values()];
    const readers = [...locks.holdersOf(changes)];
    for (const reader of readers)
      if (isOlder(priority, reader.priority))
        transactions.end(reader, { kind: 'refused', error: lostToOlder() });
    const older = readers.find((reader) => isOlder(reader.priority, priority));
    if (older) throw new Conflict(() => transactions.isLive(older), needed);
    yieldToCommits(priority, (reserved) => changes.some(({ name }) => reserved.has(name)), needed);
  };

  return {
    read: (transaction, run) => runOrWait(transaction.priority, transaction, run),
    checkDocument: ({ priority }, name) =>
      yieldToCommits(priority, (reserved) => reserved.has(name)),
    checkResult: ({ priority }, takesPart) =>
      yieldToCommits(priority, (reserved) =>
        [...reserved.values()].some((change) => touches(takesPart, change)),
      ),
    commit(transaction, needs, run) {
      const priority = transaction?.priority ?? transactions.nextPriority();
      return runOrWait(priority, transaction, () => {
        if (!hasEnded(transaction)) takeWriteLocks(priority, needs());
        return run();
      });
    },
    wake,
    count: () => waiters.size,
    rejectAll(error) {
      for (const waiter of waiters) waiter.reject(error);
    },
  };
}

const lostToOlder = (): RpcError => aborted('Aborted due to cross-transaction contention.');
