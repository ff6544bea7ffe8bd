import { errorCodeOf, ToolkitError, textOf } from '../../shared/core/errors.ts';
import { lazy } from '../../shared/core/lazy.ts';
import { insideTransaction } from '../../shared/core/open-transaction.ts';
import { waitAtMost, withTimeout } from '../../shared/core/time.ts';
import type { RuntimeRelay } from '../../shared/outbox/relay.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { OwnWrites, WrittenDelay } from '../context/own-writes.ts';

type CommitParts = {
  /**
   * Publishes outbox entries, and creates the tasks of delayed messages. It gives up after
   * `stallMs` without progress.
   */
  finish(writes: OwnWrites, stallMs: number): Promise<void>;
  /**
   * Whether the process may have no CPU for its relay after a commit; `certain` if it is known to
   * work within requests.
   */
  mayLoseCpu(): 'certain' | 'possible' | false;
  /**
   * Schedules a wake-up to look for unfinished work soon if there is a receiver to wake. It never
   * rejects.
   */
  check(): Promise<void>;
  ownRelay(): RuntimeRelay | undefined;
  /** Never rejects. */
  createTasks(written: readonly WrittenDelay[]): Promise<unknown>;
};

/** Longer than the lease of a relay that has died. */
const transactionStallMs = 45_000;
/** The longest that a Pub/Sub outage can delay a transaction that the user runs. */
const afterCommitMs = 5_000;

/**
 * Publishes the messages of a transaction directly after its commit. The transaction waits for that
 * if it is `ptk.transaction`, or if the process may lose its CPU.
 */
export function createCommitPublisher<Transaction>(
  context: RuntimeContext<Transaction>,
  { finish, mayLoseCpu, check, ownRelay, createTasks }: CommitParts,
) {
  const { ownWrites, system, log } = context;
  const handled = new WeakSet<object>();
  const transactions = new Set<Promise<unknown>>();
  const running = new Set<Promise<void>>();

  const warnOfNoHook = lazy(async () =>
    log.warn(
      {},
      'the commit of this transaction cannot be observed, so its messages wait for the next tick: use ptk.transaction, or await ptk.flush() after the commit',
    ),
  );

  const publishAfterCommit = (transaction: Transaction): Promise<void> => {
    const finishing = finish(ownWrites.of(transaction), afterCommitMs);
    const publishing = withTimeout(
      system.clock,
      afterCommitMs,
      'the outbox',
      finishing,
      'SERVICE_UNAVAILABLE',
    )
      .catch((error: unknown) => {
        log.warn(
          { reason: textOf(error) },
          'the messages of a transaction are not published yet; a relay publishes them',
        );
        // Protection: a commit with unpublished messages schedules a wake-up.
        return check();
      })
      .finally(() => running.delete(publishing));
    running.add(publishing);
    return publishing;
  };

  /**
   * @throws the error of `work` or of the database's client; SERVICE_UNAVAILABLE or REFUSED with
   * `committed: true`
   */
  const run = async <T>(work: (transaction: Transaction) => T | Promise<T>): Promise<T> => {
    const store = await context.store();
    let writes: OwnWrites | undefined;
    const attempt = async (transaction: Transaction) => {
      handled.add(Object(transaction));
      writes = ownWrites.of(transaction);
      const result = await insideTransaction(() => work(transaction));
      // Before the commit: no redelivery follows if the process dies directly after it.
      // Protection: a transaction schedules a wake-up before it commits.
      if (!writes.isEmpty()) await check();
      return result;
    };
    const result = await store.transaction(attempt, { isUsers: true });
    try {
      // Protection: a transaction publishes its messages before it resolves.
      if (writes) await finish(writes, transactionStallMs);
      return result;
    } catch (error) {
      await check();
      const isRefused = errorCodeOf(error) === 'REFUSED';
      const state = isRefused
        ? 'a message was rejected'
        : 'its messages are not published yet, and a relay will publish them';
      const text = `the transaction is committed, so do not run it again; ${state}: ${textOf(error)}`;
      throw Object.assign(
        new ToolkitError(isRefused ? 'REFUSED' : 'SERVICE_UNAVAILABLE', text, error),
        { committed: true, result },
      );
    }
  };

  return {
    /** Call this after each write of messages into a transaction. */
    written(transaction: Transaction): void {
      const store = context.store.current();
      const { entries, delays } = ownWrites.take(transaction);
      if (!store || handled.has(Object(transaction))) return;
      const risk = mayLoseCpu();
      if (risk && store.afterCommit(transaction, () => publishAfterCommit(transaction))) {
        handled.add(Object(transaction));
        return;
      }
      if (risk === 'certain') void warnOfNoHook();
      const relay = entries.length > 0 ? ownRelay() : undefined;
      if (!relay && delays.length === 0) return;
      const committed = () => {
        relay?.publish(entries);
        void createTasks(delays);
      };
      if (store.afterCommit(transaction, async () => committed())) return;
      if (store.watchCommit) store.watchCommit(transaction, committed);
      else relay?.keepListening();
    },
    /** Waits for the publishing that has begun so far. */
    ended: async (): Promise<void> => void (await Promise.all(running)),
    transaction<T>(work: (transaction: Transaction) => T | Promise<T>): Promise<T> {
      const open: Promise<T> = run(work).finally(() => transactions.delete(open));
      transactions.add(open);
      return open;
    },
    /** Waits for the transactions that are open now, for a limited time. */
    async transactionsEnded(timeoutMs: number): Promise<void> {
      if (transactions.size > 0)
        await waitAtMost(system.clock, timeoutMs, Promise.allSettled(transactions));
    },
  };
}
