import http, { type RequestListener } from 'node:http';
import net, { type Socket } from 'node:net';
import { bind } from './bind.ts';
import { type HostAdvice, refusalOf } from './callers.ts';
import type { Registry } from './core/grpc.ts';
import type { ListeningServer } from './core/port-sets.ts';
import { serveGrpc } from './wire/serve.ts';

/** The HTTP/2 connection preface. A connection that starts with anything else is HTTP/1.1. */
const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');

/**
 * Serves gRPC and plain HTTP on one port, like Google's emulators. Port 0 selects a free port.
 * Requests from other websites are rejected; only plain HTTP needs that check, because browsers
 * cannot use the gRPC side.
 *
 * @param allowedHosts host names to accept in addition to this machine's names
 * @throws Error that names a port in use, or a host that is not this machine
 */
export async function listen(
  register: (server: Registry) => void,
  port: number,
  onRequest: RequestListener = (_, response) => void response.writeHead(404).end(),
  allowedHosts: readonly string[] = [],
  host = '127.0.0.1',
  hostAdvice?: HostAdvice,
): Promise<ListeningServer> {
  const calls = serveGrpc(register);
  const plain = http.createServer((request, response) => {
    const refusal = refusalOf(request, allowedHosts, hostAdvice);
    if (refusal === undefined) onRequest(request, response);
    else response.writeHead(403, { 'content-type': 'text/plain' }).end(`${refusal}\n`);
  });
  const sockets = new Set<Socket>();
  const front = net.createServer({ noDelay: true }, (socket) => {
    sockets.add(socket);
    socket.once('close', () => sockets.delete(socket));
    socket.on('error', () => socket.destroy());
    detectProtocol(socket, (isHttp2) =>
      isHttp2 ? calls.take(socket) : plain.emit('connection', socket),
    );
  });
  return {
    address: `${clientHostOf(host)}:${await bind(front, port, host)}`,
    close: () =>
      new Promise((resolve) => {
        front.close(() => resolve());
        calls.close();
        plain.closeAllConnections();
        for (const socket of sockets) socket.destroy();
      }),
  };
}

/** The host that a local client uses to reach the listen address. */
const clientHostOf = (host: string): string =>
  host === '0.0.0.0' || host === '::' ? '127.0.0.1' : net.isIPv6(host) ? `[${host}]` : host;

/** Reads just enough to detect the protocol, puts those bytes back, and calls `take`. */
function detectProtocol(socket: Socket, take: (isHttp2: boolean) => void): void {
  let head = Buffer.alloc(0);
  const read = () => {
    const chunk: Buffer | null = socket.read();
    if (!chunk) return;
    head = Buffer.concat([head, chunk]);
    const known = Math.min(head.length, preface.length);
    const isHttp2 = head.subarray(0, known).equals(preface.subarray(0, known));
    if (isHttp2 && known < preface.length) return;
    socket.off('readable', read);
    socket.unshift(head);
    take(isHttp2);
  };
  socket.on('readable', read);
}
