import { subscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { isInsideTransaction, outsideTransaction } from '../shared/core/open-transaction.ts';

// A socket keeps the async context in which it was opened. A pool opens one for whoever needs it
// first, and then runs the callbacks of all its users from its events, which therefore belong to no
// transaction.
subscribe('net.client.socket', (opened) => {
  if (!isInsideTransaction()) return;
  const { socket } = opened as { socket: Socket };
  const emit: (name: string, ...values: unknown[]) => boolean = socket.emit.bind(socket);
  socket.emit = (name: string, ...values: unknown[]) =>
    outsideTransaction(() => emit(name, ...values));
});
