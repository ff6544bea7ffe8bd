import type { Socket } from 'node:net';
import type { PoolClient } from 'pg';

/** Time for the server's own report to arrive. */
const graceMs = 500;

/**
 * The server ends a transaction that is idle for `idleMs`, and frees its row locks. A worker that
 * has lost its network does not get that report, so it watches the silence itself.
 * @param isOpen asks over another connection, because the handler may have raised the timeout
 * @returns a function that stops watching
 */
export function watchSilence(
  client: PoolClient,
  idleMs: number,
  isOpen: () => Promise<boolean>,
  onEnded: () => void,
): () => void {
  const socket: Socket | undefined = Object(client).connection?.stream;
  if (!socket?.setTimeout) return () => {};
  const before = socket.timeout ?? 0;
  let isWatching = true;
  const onSilence = async () => {
    // A running statement is not idle, and `dead-connections.ts` watches it.
    if (Object(client).readyForQuery !== true) return;
    const { bytesRead } = socket;
    const isConfirmed = await isOpen();
    if (!isWatching) return;
    if (isConfirmed || socket.bytesRead !== bytesRead) socket.setTimeout(idleMs + graceMs);
    else onEnded();
  };
  socket.setTimeout(idleMs + graceMs).on('timeout', onSilence);
  return () => {
    isWatching = false;
    socket.off('timeout', onSilence).setTimeout(before);
  };
}
