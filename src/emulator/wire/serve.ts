import { createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { methodsOf, type Registry, unimplemented, wireError } from '../core/grpc.ts';
import { realTime } from '../core/time.ts';
import { createBatches } from './batches.ts';
import { refuse, WireCall } from './call.ts';

/** Stream errors need no handling: a failed stream also closes, which cancels its call. */
const ignore = () => {};

/**
 * Google's limit of open calls on one connection; a client's further calls wait. The Pub/Sub client
 * opens five streams for each subscription.
 */
const pubsubSettings = { maxConcurrentStreams: 100 };

/**
 * Node treats a burst of 1,000 cancelled calls as an attack, and closes the connection with all its
 * other calls. Ordinary clients reach that limit: the Python client cancels each document read once
 * it has the response.
 */
const unlimitedResets = { streamResetBurst: 1e9, streamResetRate: 1e9 };

/** A gRPC server built directly on Node's HTTP/2, which handles flow control and pings. */
export function serveGrpc(register: (server: Registry) => void) {
  const methods = new Map(methodsOf(register).map((method) => [method.path, method]));
  // Deadlines use the system clock, even under manual time.
  const systemTime = realTime();
  const batches = createBatches();
  const settings = methods.has('/google.pubsub.v1.Subscriber/StreamingPull') ? pubsubSettings : {};
  // By default, Node rejects new calls while 10 MB of responses are queued on a connection, and
  // allows only 10 outstanding pings. A burst of publishes may need more pings.
  const server = createServer({
    maxSessionMemory: Number.MAX_SAFE_INTEGER,
    maxOutstandingPings: 100,
    ...unlimitedResets,
    settings,
  });
  server.on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
    stream.on('error', ignore);
    if (stream.closed || stream.destroyed) return;
    const path = headers[':path'] ?? '';
    const method = methods.get(path);
    if (!headers['content-type']?.startsWith('application/grpc'))
      stream.respond({ ':status': 415 }, { endStream: true });
    else if (!method) refuse(stream, wireError(path, unimplemented(`${path} on this port`)));
    else new WireCall(stream, headers, method, batches).start(headers['grpc-timeout'], systemTime);
  });
  return {
    /** Serves a connection that speaks HTTP/2. */
    take: (socket: Socket): void => void server.emit('connection', socket),
    /** Cancels the server's timers. Calls end when their sockets close. */
    close(): void {
      batches.close();
      systemTime.close();
    },
  };
}
