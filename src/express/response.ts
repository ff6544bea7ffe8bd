import type { OutgoingHttpHeaders, ServerResponse } from 'node:http';

/** A response (`application/problem+json`) to a request that is not handled. */
export type Problem = {
  readonly status: number;
  readonly title: string;
  readonly detail: string;
  readonly retryAfterMs?: number | undefined;
};

export const problem = (status: number, title: string, detail: string): Problem => ({
  status,
  title,
  detail,
});

/** A handler's complete response. */
export type Answer = {
  readonly status: number;
  readonly statusMessage: string;
  readonly headers: OutgoingHttpHeaders;
  readonly body: Buffer;
};

export type HeldResponse = {
  /** Resolves once the handler has ended its response; rejects if the handler destroyed it. */
  readonly answered: Promise<Answer>;
  /** Restores the response to its state before the handler ran, without sending anything. */
  letGo(): void;
  /** Sends the handler's response. */
  send(answer: Answer): void;
};

/**
 * Buffers a response until `send` is called. Anything written after the first `end` is dropped. A
 * client disconnect is hidden from the handler, because it would interrupt piped streams.
 */
export function holdResponse(response: ServerResponse): HeldResponse {
  const { write, end, writeHead, flushHeaders, destroy, emit } = response;
  const before = response.getHeaders();
  const chunks: Buffer[] = [];
  let isBegun = false;
  let isGone = false;
  const { promise: answered, resolve: answer, reject: fail } = Promise.withResolvers<Answer>();
  // Prevents an unhandled rejection, because `answered` may reject before it is awaited.
  answered.catch(() => {});

  const begin = () => {
    if (isBegun) return;
    isBegun = true;
    // Call `writeHead` before the first byte, as Node does: middleware hooks it to set final
    // headers.
    response.writeHead(response.statusCode);
  };
  const take = (chunk: unknown, encoding: unknown): Buffer => {
    const bytes =
      typeof chunk === 'string'
        ? Buffer.from(chunk, encodingOf(encoding))
        : Buffer.from(chunk as Uint8Array);
    chunks.push(bytes);
    return bytes;
  };

  const held = {
    writeHead(status: number, ...rest: unknown[]) {
      isBegun = true;
      response.statusCode = status;
      if (typeof rest[0] === 'string') response.statusMessage = rest[0];
      for (const [name, value] of headerPairs(rest.at(-1))) response.setHeader(name, value);
      return response;
    },
    write(chunk: unknown, encoding?: unknown, written?: unknown) {
      begin();
      take(chunk, encoding);
      const callback = [encoding, written].find((value) => typeof value === 'function');
      if (callback) queueMicrotask(callback as () => void);
      return true;
    },
    end(...args: unknown[]) {
      const [chunk, encoding] = args;
      const callback = args.find((value) => typeof value === 'function');
      if (callback) response.once('finish', callback as () => void);
      begin();
      const hasChunk = chunk !== undefined && chunk !== null && typeof chunk !== 'function';
      const last = hasChunk ? take(chunk, encoding) : Buffer.alloc(0);
      // If an error handler replaced a partial response, the last chunk alone matches
      // Content-Length, so keep only that chunk.
      const isWhole =
        chunks.length > 1 &&
        last.length > 0 &&
        Number(response.getHeader('content-length')) === last.length;
      const { statusCode: status, statusMessage } = response;
      answer({
        status,
        statusMessage,
        headers: response.getHeaders(),
        body: isWhole ? last : Buffer.concat(chunks),
      });
      return response;
    },
    flushHeaders: begin,
    destroy(error?: Error) {
      fail(error ?? new Error('the handler destroyed its response'));
      return destroy.call(response, error);
    },
    emit(event: string, ...args: unknown[]) {
      if (event !== 'close') return emit.call(response, event, ...args);
      isGone = true;
      return true;
    },
  };
  Object.assign(response, held);

  const letGo = (headers = before) => {
    Object.assign(response, { write, end, writeHead, flushHeaders, destroy, emit });
    for (const name of response.getHeaderNames()) response.removeHeader(name);
    setHeaders(response, headers);
    response.statusMessage = '';
    if (isGone) response.emit('close');
  };
  return {
    answered,
    letGo,
    send(answer) {
      letGo(answer.headers);
      send(response, answer);
    },
  };
}

export function setHeaders(response: ServerResponse, headers: OutgoingHttpHeaders): void {
  for (const [name, value] of Object.entries(headers))
    if (value !== undefined) response.setHeader(name, value);
}

export function send(
  response: ServerResponse,
  { status, statusMessage = '', body }: Partial<Answer> & Pick<Answer, 'status' | 'body'>,
): void {
  response.statusCode = status;
  response.statusMessage = statusMessage;
  if (!response.destroyed) response.end(body);
}

export function sendProblem(
  response: ServerResponse,
  { status, title, detail, retryAfterMs }: Problem,
): void {
  response.setHeader('Content-Type', 'application/problem+json');
  if (retryAfterMs !== undefined)
    response.setHeader('Retry-After', String(Math.ceil(retryAfterMs / 1000)));
  send(response, { status, body: Buffer.from(JSON.stringify({ title, status, detail })) });
}

const encodingOf = (encoding: unknown): BufferEncoding =>
  typeof encoding === 'string' ? (encoding as BufferEncoding) : 'utf8';

type HeaderPair = readonly [string, number | string | readonly string[]];

/**
 * Normalises the headers of `writeHead`: an object, a list of pairs, or alternating names and
 * values.
 */
function headerPairs(headers: unknown): HeaderPair[] {
  if (typeof headers !== 'object' || headers === null) return [];
  if (!Array.isArray(headers)) return Object.entries(headers);
  if (Array.isArray(headers[0])) return headers;
  return headers.flatMap((name, index) =>
    index % 2 === 0 ? [[name, headers[index + 1]] as const] : [],
  );
}
