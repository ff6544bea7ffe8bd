import https from 'node:https';
import { PassThrough, type Transform } from 'node:stream';
import { createBrotliDecompress, createUnzip } from 'node:zlib';
import type { Dispatcher } from 'undici';
import { loadClient } from '../src/shared/backends/packages.ts';
import type { Clock } from '../src/shared/core/ports.ts';
import { pause, waitAtMost } from '../src/shared/core/time.ts';
import {
  announcesForbiddenBody,
  headStartMsOf,
  needsOwnConnection,
  responseTimeoutMs,
  standardHeadersOf,
  writtenAtOnceBytes,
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

/** How long the rest of an exchange is awaited: for an error's text, or to keep the connection. */
const bodyWaitMs = 1_000;

/**
 * Node uses a proxy only if told to, as with `NODE_USE_ENV_PROXY=1`. The addresses are read at
 * startup, because `dev` removes the variables later.
 */
const proxies = Object(https.globalAgent.options).proxyEnv ? process.env : {};
const agentOptions = {
  httpProxy: proxies.http_proxy ?? proxies.HTTP_PROXY ?? '',
  httpsProxy: proxies.https_proxy ?? proxies.HTTPS_PROXY ?? '',
  proxyTunnel: false,
  // The handling of early responses and large bodies below relies on HTTP/1.1.
  allowH2: false,
  headersTimeout: responseTimeoutMs,
};

/**
 * Posts to one URL over reused connections. It never sends a request twice, and follows no redirect.
 * @returns a function that rejects if there is no response
 */
export async function createHttpClient(url: URL, clock: Clock) {
  // Reading this makes Node set up `fetch`, which would otherwise get the package's dispatcher.
  void globalThis.Response;
  const { EnvHttpProxyAgent } = await loadClient('undici', () => import('undici'));
  const shared = new EnvHttpProxyAgent(agentOptions);
  return async (post: Post): Promise<PostResponse> => {
    post.signal.throwIfAborted();
    const bodyBytes = Buffer.byteLength(post.body);
    const own = needsOwnConnection(url, bodyBytes) && new EnvHttpProxyAgent(agentOptions);
    const response = exchange(own || shared, url, post, bodyBytes, clock);
    if (own) void own.close();
    return response;
  };
}

/** Uses `dispatch`, because undici's `request` cannot hold a response back until the body is sent. */
async function exchange(
  agent: Dispatcher,
  url: URL,
  { headers, body, signal, errorBodyBytes }: Post,
  bodyBytes: number,
  clock: Clock,
): Promise<PostResponse> {
  const head = Promise.withResolvers<Omit<PostResponse, 'errorBody'>>();
  let controller: Dispatcher.DispatchController | undefined;
  let errorText: Transform | undefined;
  let isSending = bodyBytes > writtenAtOnceBytes;
  let isOver = false;
  let cancelHangUp: (() => void) | undefined;

  /** One write: a sink may respond and close, and a further write would fail before that is read. */
  async function* largeBody(bytes: Buffer) {
    const headStartMs = headStartMsOf(url, bodyBytes);
    try {
      if (headStartMs > 0) {
        // undici sends the headers with the first byte.
        yield bytes.subarray(0, 1);
        await pause(clock, headStartMs);
        // Node reads what has arrived between a timer and an immediate.
        await new Promise(setImmediate);
      }
      if (!isOver) yield bytes.subarray(headStartMs > 0 ? 1 : 0);
    } finally {
      isSending = false;
      freeBody(body);
      controller?.resume();
    }
  }
  const end = () => {
    isOver = true;
    cancelHangUp?.();
    errorText?.end();
  };
  const fail = (error: Error) => {
    controller?.abort(error);
    head.reject(error);
    freeBody(body);
    end();
  };
  const abort = () => fail(signal.reason);
  const hangUp = () => fail(new Error('the rest of the response is not needed'));

  signal.addEventListener('abort', abort);
  agent.dispatch(
    {
      origin: url.origin,
      path: url.pathname + url.search,
      method: 'POST',
      headers: { ...headers, ...standardHeadersOf(url), 'content-length': String(bodyBytes) },
      // undici's types omit the iterables that it documents.
      body: isSending
        ? (largeBody(typeof body === 'string' ? Buffer.from(body) : body) as never)
        : body,
    },
    {
      onRequestStart(started) {
        controller = started;
        // A call that was aborted while it connected must not be sent.
        if (signal.aborted) abort();
      },
      onResponseStart(response, status, received) {
        if (status < 200) return;
        const isSuccess = status < 300;
        const get = (name: string) =>
          name in received ? [received[name]].flat().join(', ') : null;
        head.resolve({ status, isSuccess, headers: { get } });
        if (!isSuccess && errorBodyBytes > 0) errorText = decoderOf(get('content-encoding'));
        if (announcesForbiddenBody(status, received)) hangUp();
        // A sink that accepts first may still read the body, which undici drops at the response's end.
        else if (isSuccess && isSending) response.pause();
      },
      onResponseData: (_, chunk) => void errorText?.write(chunk),
      onResponseEnd: end,
      onResponseError: (_, error) => fail(error),
    },
  );
  const response = await head.promise.finally(() => signal.removeEventListener('abort', abort));
  if (!isOver) cancelHangUp = clock.after(bodyWaitMs, hangUp, { ref: false });
  return {
    ...response,
    errorBody: errorText ? await startOf(errorText, errorBodyBytes, clock) : '',
  };
}

/** undici's own decompression is experimental, and prints a warning. */
function decoderOf(encoding: string | null): Transform {
  const name = encoding?.toLowerCase() ?? '';
  if (name === 'br') return createBrotliDecompress();
  return ['gzip', 'x-gzip', 'deflate'].includes(name) ? createUnzip() : new PassThrough();
}

async function startOf(text: Transform, maxBytes: number, clock: Clock): Promise<string> {
  let bytes = Buffer.alloc(0);
  const read = async () => {
    for await (const chunk of text) {
      bytes = Buffer.concat([bytes, chunk]);
      if (bytes.length >= maxBytes) return;
    }
  };
  await waitAtMost(clock, bodyWaitMs, read());
  return bytes.subarray(0, maxBytes).toString().trim();
}
