import type { Clock } from '../core/ports.ts';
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
  /**
   * Absent if the toolkit sees no savepoints in this transaction.
   * @returns a function that tells whether a savepoint that is open now has been rolled back
   */
  watchRollback?(): () => boolean;
};

export interface CallQueue extends TransactionCalls {
  isIdle(): boolean;
  /**
   * Ends the queue of a failed attempt. It waits only briefly, because a call that is blocked by a
   * lock would keep the attempt's own locks. A call that fails later rejects with `RolledBackError`.
   */
  abandon(clock: Clock): Promise<void>;
}

/** Lets a call that is not blocked end as usual, since its caller may not expect an error. */
const abandonAfterMs = 500;

/** The transaction of a failed attempt was rolled back while a call in it was still waiting. */
export class RolledBackError extends Error {
  override readonly name = 'RolledBackError';
}

/** An empty queue of calls. */
export function createTransactionCalls(): CallQueue {
  const pending = new Set<Promise<unknown>>();
  let last: Promise<unknown> = Promise.resolve();
  let isAbandoned = false;
  const fail = (error: unknown): never => {
    throw isAbandoned
      ? new RolledBackError('the handler has failed or timed out, so its transaction has ended', {
          cause: error,
        })
      : error;
  };
  const finish = async () => {
    const results: PromiseSettledResult<unknown>[] = [];
    while (pending.size > 0) results.push(...(await Promise.allSettled(pending)));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  };
  return {
    isIdle: () => pending.size === 0,
    finish,
    async abandon(clock) {
      if (pending.size === 0) return;
      await waitAtMost(clock, abandonAfterMs, finish());
      isAbandoned = pending.size > 0;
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

/**
 * Wraps a public function that writes into a transaction. A failed handler may not have awaited that
 * function, so a `RolledBackError` must not end the process as an unhandled rejection.
 */
export function toleratingRollback<Call extends (...given: never[]) => Promise<unknown>>(
  call: Call,
): Call {
  const wrapped = (...given: never[]) => {
    const result: Promise<unknown> = call(...given).catch((error: unknown) => {
      if (error instanceof RolledBackError) result.catch(() => {});
      throw error;
    });
    return result;
  };
  return Object.defineProperty(wrapped, 'length', { value: call.length }) as Call;
}

const byTransaction = new WeakMap<object, TransactionCalls>();

/** The store's queue for a transaction, or else a plain one. */
export function callsIn<Transaction>(
  store: { callsIn?(transaction: Transaction): TransactionCalls | undefined },
  transaction: Transaction,
): TransactionCalls {
  const known = store.callsIn?.(transaction) ?? byTransaction.get(Object(transaction));
  if (known) return known;
  const calls = createTransactionCalls();
  byTransaction.set(Object(transaction), calls);
  return calls;
}

/** Like `Promise.all`, but rejects only when all writes have ended, so that the caller may roll back. */
export async function allEnded(writes: readonly Promise<unknown>[]): Promise<void> {
  for (const result of await Promise.allSettled(writes))
    if (result.status === 'rejected') throw result.reason;
}
