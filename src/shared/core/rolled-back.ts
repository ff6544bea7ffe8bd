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
 * Wraps a public function that writes into a transaction. A handler that is still running gets the
 * `RolledBackError`, so that it can end. Otherwise nobody is left to handle that error, so the
 * promise stays pending.
 */
export function toleratingRollback<Call extends (...given: never[]) => Promise<unknown>>(
  call: Call,
): Call {
  const wrapped = (...given: never[]) => {
    const result: Promise<unknown> = call(...given).catch((error: unknown) => {
      if (!(error instanceof RolledBackError)) throw error;
      if (!error.isHandlerRunning) return new Promise<never>(() => {});
      result.catch(() => {});
      throw error;
    });
    return result;
  };
  return Object.defineProperty(wrapped, 'length', { value: call.length }) as Call;
}
