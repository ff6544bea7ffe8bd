import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { Cut } from '../case.ts';
import { clock } from './time.ts';

/** The start of ReadyForQuery, which the server sends when it has finished a statement. */
const readyForQuery = Buffer.from([0x5a, 0, 0, 0, 5]);
/**
 * How long a connection drops packets, which is longer than all timeouts of the toolkit. Then the
 * connection is reset, as TCP keepalive would do.
 */
const silenceMs = 90_000;

export type PostgresProxy = Awaited<ReturnType<typeof startProxy>>;

/** A TCP proxy on loopback in front of the test's own Postgres. */
export async function startProxy(firstPort: number) {
  let serverPort = firstPort;
  const armed = new Map<number | undefined, Cut>();
  const server = createServer({ noDelay: true }, (client) => {
    const upstream = connect({ host: '127.0.0.1', port: serverPort, noDelay: true });
    const port = client.remotePort;
    let isSilent = false;
    const reset = () => {
      for (const socket of [client, upstream]) if (!socket.destroyed) socket.resetAndDestroy();
    };
    const cut = () => {
      // As behind a firewall that drops packets, neither side learns that the other has closed.
      isSilent = armed.get(port)?.startsWith('silent') === true;
      armed.delete(port);
      if (isSilent) clock.after(silenceMs, reset);
      else reset();
    };
    client.on('data', (chunk) => {
      if (armed.get(port)?.endsWith('before')) cut();
      else if (!isSilent && upstream.writable) upstream.write(chunk);
    });
    upstream.on('data', (chunk: Buffer) => {
      if (armed.get(port)?.endsWith('after')) {
        if (chunk.includes(readyForQuery)) cut();
      } else if (!isSilent && client.writable) client.write(chunk);
    });
    client.on('error', () => {}).on('close', () => isSilent || upstream.end());
    upstream.on('error', () => {}).on('close', () => isSilent || client.end());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    port: (server.address() as AddressInfo).port,
    /** Cuts this connection at the next statement that it sends. */
    arm: (socket: Socket, how: Cut) => void armed.set(socket.localPort, how),
    /** New connections go to this port. */
    redirect(port: number): void {
      serverPort = port;
    },
    close: () => void server.close(),
  };
}
