import { AsyncLocalStorage } from 'node:async_hooks';
import { invalid } from './errors.ts';

/**
 * Shared by all connections, because a rollback undoes the calls of none of them. Timers keep
 * the context in which they were created, so the store says whether its work has ended.
 */
const current = new AsyncLocalStorage<{ isRunning: boolean } | undefined>();

/** Runs the user's part of a transaction: the work of `ptk.transaction`, or a handler. */
export async function insideTransaction<T>(work: () => T): Promise<Awaited<T>> {
  const state = { isRunning: true };
  try {
    return await current.run(state, work);
  } finally {
    state.isRunning = false;
  }
}

export const outsideTransaction = <T>(work: () => T): T => current.run(undefined, work);

export const isInsideTransaction = (): boolean => current.getStore()?.isRunning === true;

/** For a call that takes `transaction` and got none. @throws INVALID_SETTINGS inside a transaction */
export function refuseInsideTransaction(call: string): void {
  if (isInsideTransaction())
    throw invalid(
      `${call} was called inside a transaction, but without it, so a rollback would not undo the call. Pass { transaction }, or { transaction: false } to take effect at once`,
    );
}
