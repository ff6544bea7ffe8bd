import { createServer, connect as openSocket, type Server, type Socket } from 'node:net';
import { freePort } from '../../../tools/scripts/servers/processes.ts';

export type Network = {
  /** The proxy's port, to which clients connect. */
  readonly port: number;
  leadTo(port: number): void;
  /** Closes every connection, and refuses new connections until `mend` is called. */
  cut(): Promise<void>;
  mend(): Promise<void>;
  /**
   * Silently drops all traffic on the current connections, without a FIN or RST. New connections
   * work.
   */
  silence(): void;
  /** Like `silence`, and new connections get no response until the returned function is called. */
  silenceAll(): () => void;
  /** Buffers traffic in both directions until the returned function is called. */
  hold(): () => void;
  close(): Promise<void>;
};

/** Starts a TCP proxy to a local server. The proxy can simulate network failures. */
export async function openNetwork(): Promise<Network> {
  let target = 0;
  let isSilent = false;
  const pairs = new Set<readonly [Socket, Socket]>();
  const carry = ([client, server]: readonly [Socket, Socket]) => {
    client.pipe(server);
    server.pipe(client);
  };
  const stop = ([client, server]: readonly [Socket, Socket]) => {
    client.unpipe(server);
    server.unpipe(client);
  };
  const drop = (pair: readonly [Socket, Socket]) => {
    stop(pair);
    // Keep reading and discard the data, so that the sender's writes still succeed.
    for (const socket of pair) socket.resume();
  };
  const take = (client: Socket) => {
    const pair = [client, openSocket(target, '127.0.0.1')] as const;
    pairs.add(pair);
    for (const [one, other] of [pair, [pair[1], client] as const]) {
      one.on('error', () => undefined);
      one.on('close', () => {
        pairs.delete(pair);
        other.destroy();
      });
    }
    if (isSilent) drop(pair);
    else carry(pair);
  };
  const listen = (port: number) =>
    new Promise<Server>((resolve) => {
      const server = createServer(take).listen(port, '127.0.0.1', () => resolve(server));
    });
  // Avoids an ephemeral port, because any outgoing connection could take that port while the proxy
  // is not listening.
  const port = await freePort();
  let front = await listen(port);
  const cut = () =>
    new Promise<void>((resolve) => {
      front.close(() => resolve());
      for (const [client] of pairs) client.destroy();
    });
  return {
    port,
    leadTo(next) {
      target = next;
    },
    cut,
    async mend() {
      front = await listen(port);
    },
    silence() {
      for (const pair of pairs) drop(pair);
    },
    silenceAll() {
      isSilent = true;
      for (const pair of pairs) drop(pair);
      return () => {
        isSilent = false;
      };
    },
    hold() {
      const held = [...pairs];
      for (const pair of held) stop(pair);
      return () => {
        for (const pair of held) carry(pair);
      };
    },
    close: cut,
  };
}
