// The rollback of a failed attempt cancels a `publish` that still waits for a lock. The handler may
// not have awaited that call, and an unhandled rejection would end the process.

/** The transactions whose handlers are still running, although their attempts have ended. */
export const abandonedTransactions = new WeakSet<object>();

/** The transaction of a failed attempt was rolled back while a call in it was still waiting. */
export class RolledBackError extends Error {
  override readonly name = 'RolledBackError';
  readonly isHandlerRunning: boolean;

  constructor(cause: unknown, isHandlerRunning: boolean) {
    super('the handler has failed or timed out, so its transaction has ended', { cause });
    this.isHandlerRunning = isHandlerRunning;
  }
}

/**
 * Settles a call that the rollback of its attempt may cancel. A handler that is still running gets
 * the `RolledBackError`, so that it can end. Otherwise nobody is left to handle that error, so the
 * call resolves, like one that has finished just before the rollback.
 * @param resultOf the result of such a call; if it throws, the call was invalid and still rejects
 */
export const resolvingRollback = <Result>(
  call: Promise<Result>,
  resultOf: () => Result | Promise<Result>,
): Promise<Result> =>
  call.catch(async (error: unknown) => {
    if (!(error instanceof RolledBackError) || error.isHandlerRunning) throw error;
    try {
      return await resultOf();
    } catch {
      throw error;
    }
  });

/**
 * Wraps a public function that writes into a transaction, so that its `RolledBackError` is never an
 * unhandled rejection.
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
