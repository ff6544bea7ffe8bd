import http, { type ClientRequest, type IncomingMessage } from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import { pipeline, type Readable, type Transform } from 'node:stream';
import { TLSSocket } from 'node:tls';
import { urlToHttpOptions } from 'node:url';
import { createBrotliDecompress, createUnzip } from 'node:zlib';
import type { Environment } from '../src/shared/core/options.ts';
import type { Clock } from '../src/shared/core/ports.ts';
import { waitAtMost } from '../src/shared/core/time.ts';
import {
  connectTimeoutMs,
  failureCodes,
  headStartMsOf,
  idleMsOf,
  isReusable,
  proxyOf,
  responseTimeoutMs,
  standardHeadersOf,
} from './decide-http-client.ts';
import type { ResponseHeaders } from './decide-sink.ts';
import { freeBody, type RequestBody } from './envelope-body.ts';

export interface Post {
  readonly headers: Readonly<Record<string, string>>;
  readonly body: RequestBody;
  readonly signal: AbortSignal;
  /** How much of the body of an unsuccessful response is read. */
  readonly errorBodyBytes: number;
}

export interface PostResponse {
  readonly status: number;
  readonly isSuccess: boolean;
  readonly headers: ResponseHeaders;
  /** The start of an unsuccessful response's body. A slow or broken body is cut short. */
  readonly errorBody: string;
}

/** How long the body of a response is awaited: for an error's text, or to keep the connection. */
const bodyWaitMs = 1_000;

/**
 * Posts to one URL over reused connections, at a fraction of the CPU time of `fetch`. It never sends
 * a request twice, and follows no redirect.
 * @returns a function that rejects if there is no response
 */
export function createHttpClient(url: URL, clock: Clock): (post: Post) => Promise<PostResponse> {
  const protocol = url.protocol === 'https:' ? https : http;
  const idleTimes = new WeakMap<Socket, number>();
  const agent = createAgent(protocol.Agent, proxyOf(url, proxyVariables()), idleTimes);
  const { hostname, port, path } = urlToHttpOptions(url);
  const standardHeaders = standardHeadersOf(url);

  return async ({ headers, body, signal, errorBodyBytes }) => {
    signal.throwIfAborted();
    const bodyBytes = Buffer.byteLength(body);
    const request = protocol.request({
      agent,
      hostname,
      port,
      path,
      method: 'POST',
      headers: { ...headers, ...standardHeaders, 'content-length': bodyBytes },
    });
    const free = () => freeBody(body);
    request.on('finish', free).on('close', free);
    const writeRequest = () => writeBody(request, body, headStartMsOf(url, bodyBytes), clock);
    const response = await send(request, writeRequest, signal, clock);
    const status = response.statusCode ?? 0;
    const idleMs = idleMsOf(response.headers['keep-alive'] as string | undefined);
    idleTimes.set(
      response.socket,
      isReusable(url, bodyBytes, status, response.headers) ? idleMs : 0,
    );
    const isSuccess = status >= 200 && status < 300;
    const errorBody =
      isSuccess || errorBodyBytes === 0 ? '' : await startOfBody(response, errorBodyBytes, clock);
    discardRest(request, response, clock);
    const get = (name: string) => response.headersDistinct[name]?.join(', ') ?? null;
    return { status, isSuccess, headers: { get }, errorBody };
  };
}

/** Node reads the proxy's address at startup, and `dev` removes the variables later. */
const startupEnvironment: Environment = { ...process.env };

/** Empty unless Node uses a proxy, as with `NODE_USE_ENV_PROXY=1`. */
function proxyVariables(): Environment {
  if (!Object(https.globalAgent.options).proxyEnv) return {};
  const { no_proxy, NO_PROXY } = process.env;
  return { ...startupEnvironment, no_proxy, NO_PROXY };
}

/** @param idleTimes how many milliseconds each connection may stay idle after its response */
function createAgent(
  Base: typeof http.Agent,
  proxy: string | undefined,
  idleTimes: WeakMap<Socket, number>,
) {
  class Agent extends Base {
    override keepSocketAlive(socket: Socket): boolean {
      super.keepSocketAlive(socket);
      const idleMs = idleTimes.get(socket) ?? 0;
      socket.setTimeout(idleMs);
      return idleMs > 0;
    }
  }
  const options: https.AgentOptions = {
    keepAlive: true,
    keepAliveMsecs: 60_000,
    maxFreeSockets: Number.POSITIVE_INFINITY,
    ALPNProtocols: ['http/1.1'],
    // The timeout ends a tunnel that the proxy never opens.
    ...(proxy && {
      proxyEnv: { http_proxy: proxy, https_proxy: proxy },
      timeout: connectTimeoutMs,
    }),
  };
  return new Agent(options);
}

const failure = (code: string, message: string) => Object.assign(new Error(message), { code });

/** Writes the request once it has a connection, and waits for the headers of the response. */
function send(request: ClientRequest, writeRequest: () => void, signal: AbortSignal, clock: Clock) {
  return new Promise<IncomingMessage>((resolve, reject) => {
    let isSettled = false;
    let cancelTimer = () => {};
    const settle = () => {
      isSettled = true;
      cancelTimer();
      signal.removeEventListener('abort', abort);
    };
    const fail = (error: unknown) => {
      if (isSettled) return;
      settle();
      reject(error);
      request.destroy();
    };
    const abort = () => fail(signal.reason);
    const limit = (ms: number, code: string, what: string) => {
      cancelTimer();
      cancelTimer = clock.after(ms, () => fail(failure(code, `no ${what} within ${ms} ms`)));
    };
    const write = () => {
      if (isSettled) return;
      limit(responseTimeoutMs, failureCodes.responseTimeout, 'response');
      writeRequest();
    };

    signal.addEventListener('abort', abort);
    if (!request.reusedSocket) limit(connectTimeoutMs, failureCodes.connectTimeout, 'connection');
    request
      .on('socket', (socket) => whenConnected(socket, write))
      .on('error', fail)
      .on('close', () => isSettled || fail(failure(failureCodes.closed, 'the connection closed')))
      .on('response', (response) => {
        settle();
        resolve(response);
      });
  });
}

/** A write during the TLS handshake would hide the handshake's error behind EPROTO. */
function whenConnected(socket: Socket, then: () => void): void {
  if (socket.connecting)
    socket.once(socket instanceof TLSSocket ? 'secureConnect' : 'connect', then);
  else then();
}

/**
 * Writes the body at once, not in chunks. A sink may respond and close without reading it, and a
 * further write would then fail before the response is read.
 */
function writeBody(request: ClientRequest, body: RequestBody, waitMs: number, clock: Clock): void {
  const end = () => {
    if (!request.writableEnded && !request.destroyed) request.end(body);
  };
  if (waitMs > 0) {
    // A sink that responds first may still read the body.
    request.once('response', end).flushHeaders();
    // Node reads what has arrived between a timer and an immediate.
    clock.after(waitMs, () => setImmediate(end));
  } else end();
}

const decoders = new Map<string | undefined, () => Transform>([
  ['gzip', createUnzip],
  ['x-gzip', createUnzip],
  ['deflate', createUnzip],
  ['br', createBrotliDecompress],
]);

async function startOfBody(response: IncomingMessage, maxBytes: number, clock: Clock) {
  const decoder = decoders.get(response.headers['content-encoding']?.toLowerCase())?.();
  const decoded: Readable = decoder ? pipeline(response, decoder, () => {}) : response;
  let bytes = Buffer.alloc(0);
  const read = async () => {
    for await (const chunk of decoded) {
      bytes = Buffer.concat([bytes, chunk]);
      if (bytes.length >= maxBytes) return;
    }
  };
  await waitAtMost(clock, bodyWaitMs, read());
  return bytes.subarray(0, maxBytes).toString().trim();
}

/** A connection can be reused only after the whole request and the whole response. */
function discardRest(request: ClientRequest, response: IncomingMessage, clock: Clock): void {
  response.resume();
  if (request.destroyed || (response.complete && request.writableFinished)) return;
  request.once(
    'close',
    clock.after(bodyWaitMs, () => request.destroy(), { ref: false }),
  );
}
