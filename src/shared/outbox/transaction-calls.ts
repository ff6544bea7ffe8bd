import type { Clock } from '../core/ports.ts';
import { abandonedTransactions, RolledBackError } from '../core/rolled-back.ts';
import { waitAtMost } from '../core/time.ts';

/**
 * The toolkit's calls in one transaction. They run one at a time, in the order in which they were
 * made, so each sees the writes of those before it.
 */
export type TransactionCalls = {
  run<T>(call: () => Promise<T>): Promise<T>;
  /**
   * Waits until no call is pending.
   * @throws the error of a call that was still pending: its caller has not seen that error
   */
  finish(): Promise<void>;
};

export interface CallQueue extends TransactionCalls {
  isIdle(): boolean;
  /**
   * Ends the queue of a failed attempt. It waits only briefly, because a call that is blocked by a
   * lock would keep the attempt's own locks. A call that fails later rejects with `RolledBackError`.
   * @param transaction as the handler has received it
   */
  abandon(clock: Clock, transaction: object): Promise<void>;
}

/** Lets a call that is not blocked end as usual, since its caller may not expect an error. */
const abandonAfterMs = 500;

/** An empty queue of calls. */
export function createTransactionCalls(): CallQueue {
  const pending = new Set<Promise<unknown>>();
  let last: Promise<unknown> = Promise.resolve();
  let abandoned: { readonly isHandlerRunning: boolean } | undefined;
  const fail = (error: unknown): never => {
    throw abandoned ? new RolledBackError(error, abandoned.isHandlerRunning) : error;
  };
  const finish = async () => {
    const results: PromiseSettledResult<unknown>[] = [];
    while (pending.size > 0) results.push(...(await Promise.allSettled(pending)));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  };
  return {
    isIdle: () => pending.size === 0,
    finish,
    async abandon(clock, transaction) {
      if (pending.size === 0) return;
      await waitAtMost(clock, abandonAfterMs, finish());
      if (pending.size > 0)
        abandoned = { isHandlerRunning: abandonedTransactions.has(transaction) };
    },
    run(call) {
      // Protection: the calls of a transaction run one at a time.
      const running = last.then(call);
      last = running.catch(() => undefined);
      // A separate promise, so that Node reports a rejection that neither the caller nor `finish`
      // handles.
      const result = running.catch(fail).finally(() => pending.delete(result));
      pending.add(result);
      return result;
    },
  };
}

const byTransaction = new WeakMap<object, TransactionCalls>();

/** The store's queue for a transaction, or else a plain one. */
export function callsIn<Transaction>(
  store: { callsIn(transaction: Transaction): TransactionCalls | undefined },
  transaction: Transaction,
): TransactionCalls {
  return (
    store.callsIn(transaction) ??
    byTransaction.getOrInsertComputed(Object(transaction), createTransactionCalls)
  );
}

/** Like `Promise.all`, but rejects only when all writes have ended, so that the caller may roll back. */
export async function allEnded(writes: readonly Promise<unknown>[]): Promise<void> {
  for (const result of await Promise.allSettled(writes))
    if (result.status === 'rejected') throw result.reason;
}
