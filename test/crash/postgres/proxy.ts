import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { Cut } from './plan.ts';

/**
 * The start of the message ReadyForQuery. The server sends it when it has finished a statement, and
 * committed it if that was due.
 */
const readyForQuery = Buffer.from([0x5a, 0, 0, 0, 5]);

/** A TCP proxy on loopback in front of the test's own Postgres. */
export async function startProxy(serverPort: number) {
  const armed = new Map<number | undefined, { readonly how: Cut; readonly onCut: () => void }>();
  const server = createServer({ noDelay: true }, (client) => {
    const upstream = connect({ host: '127.0.0.1', port: serverPort, noDelay: true });
    const port = client.remotePort;
    let isSilent = false;
    const cut = () => {
      const { how, onCut } = armed.get(port) ?? {};
      armed.delete(port);
      // As behind a firewall that drops packets, neither side learns anything more of the other,
      // not even that it has closed.
      isSilent = how?.startsWith('silent') === true;
      if (!isSilent) for (const socket of [client, upstream]) socket.resetAndDestroy();
      onCut?.();
    };
    client.on('data', (chunk) => {
      if (armed.get(port)?.how.endsWith('before')) cut();
      else if (!isSilent && upstream.writable) upstream.write(chunk);
    });
    upstream.on('data', (chunk: Buffer) => {
      if (armed.has(port)) {
        if (chunk.includes(readyForQuery)) cut();
      } else if (!isSilent && client.writable) client.write(chunk);
    });
    const join = (one: Socket, other: Socket) =>
      one.on('error', () => {}).on('close', () => isSilent || other.end());
    join(client, upstream);
    join(upstream, client);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    port: (server.address() as AddressInfo).port,
    /** Cuts this connection at the next statement that it sends. */
    arm: (socket: Socket, how: Cut, onCut: () => void) =>
      void armed.set(socket.localPort, { how, onCut }),
  };
}
