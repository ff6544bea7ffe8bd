import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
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

// A socket keeps its context too. A pool opens one for whoever needs it first, and then runs the
// callbacks of all its users from that socket's events, so these belong to no transaction.
subscribe('net.client.socket', (opened) => {
  if (!current.getStore()?.isRunning) return;
  const { socket } = opened as { socket: Socket };
  const emit: (name: string, ...values: unknown[]) => boolean = socket.emit.bind(socket);
  socket.emit = (name: string, ...values: unknown[]) =>
    outsideTransaction(() => emit(name, ...values));
});

/** For a call that takes `transaction` and got none. @throws INVALID_SETTINGS inside a transaction */
export function refuseInsideTransaction(call: string): void {
  if (current.getStore()?.isRunning)
    throw invalid(
      `${call} was called inside a transaction, but without it, so a rollback would not undo the call. Pass { transaction }, or { transaction: false } to take effect at once`,
    );
}
