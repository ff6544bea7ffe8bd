import { createHash } from 'node:crypto';
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { parseItem } from 'structured-headers';
import type { Context } from '../shared/core/delivery.ts';
import { type ErrorCode, errorCodeOf, ToolkitError, textOf } from '../shared/core/errors.ts';
import { warnOfIgnored } from '../shared/core/ignored-members.ts';
import type { Log } from '../shared/core/ports.ts';
import { type Answer, type HeldResponse, holdResponse, type Problem, problem, send, sendProblem, setHeaders } from './response.ts';

/** What is read of a request of Express. */
export type HttpRequest = IncomingMessage & {
  readonly originalUrl: string;
  readonly baseUrl: string;
  readonly path: string;
  readonly route?: { readonly path?: unknown } | undefined;
  readonly body?: unknown;
};

export type IdempotencyKeyParts<R extends HttpRequest = HttpRequest> = {
  /** Made by `createIdempotent`. */
  readonly idempotent: (key: string, work: (context: Context) => Promise<unknown>, fingerprint?: string) => Promise<unknown>;
  readonly log: Log;
  /**
   * Whose key it is, as the id of a tenant or a user. It must not be left out where several share the service: one who guesses the key of another
   * would be answered with the other's response.
   */
  readonly scopeOf?: (request: R) => string;
  /** A longer body is not kept: default 32,768, which fits the default of `DEDUP_MAX_RESULT_BYTES`. */
  readonly maxBodyBytes?: number;
  /** Methods that need the header; all others pass untouched. Default POST and PATCH. */
  readonly requiredOn?: readonly string[];
};

export type HttpResponse = ServerResponse & { readonly locals: Record<string, unknown> };
export type Middleware<R extends HttpRequest> = (request: R, response: HttpResponse, next: (error?: unknown) => void) => void;

/** The first response, as its record keeps it. `body`: base64; null where it was too long. */
type Kept = { readonly status: number; readonly headers: OutgoingHttpHeaders; readonly body: string | null };

const mostBodyBytes = 600_000;
/** What a replay repeats beside the body; nothing of the connection, and no cookie. */
const keptHeader = /^(content-(type|encoding|language|disposition|location)|location|etag|last-modified|link)$/;
/** These say "the same request, later", and so nothing about its outcome. */
const notNow: readonly number[] = [408, 425, 429];

const inProgress: Problem = {
  ...problem(409, 'A request is in progress', 'A request with this Idempotency-Key is not done yet.'),
  retryAfterMs: 1_000,
};
const notRecorded = problem(
  503,
  'Requests cannot be recorded',
  'Nothing was done, since it could not be recorded at the moment; try again with the same Idempotency-Key.',
);
const gone = problem(410, 'The response is gone', 'The first request with this Idempotency-Key is done, and its response was not kept.');

/** What the client is told of an error; the error's own text is for the log. */
const problems: Readonly<Partial<Record<ErrorCode, Problem>>> = {
  IN_PROGRESS: inProgress,
  LEASE_LOST: inProgress,
  OUTCOME_UNKNOWN: problem(409, 'Outcome unknown', 'Whether the first request had its effects is not known yet.'),
  KEY_CONFLICT: problem(422, 'Idempotency-Key is already used', 'Another request was made with this Idempotency-Key.'),
  REFUSED: problem(422, 'Idempotency-Key is used up', 'Too many requests with this Idempotency-Key have failed.'),
  STORE_UNAVAILABLE: notRecorded,
  RECORD_UNREADABLE: notRecorded,
};

/** Thrown by the work of a request whose response says nothing about its outcome, so that the key is freed. */
class NotKept extends Error {}

/**
 * Express middleware for the `Idempotency-Key` header (draft-ietf-httpapi-idempotency-key-header): the handlers after it run once per key, and a
 * client that asks again gets the first response with `Idempotency-Replayed: true`. A key belongs to its method, route and scope. The middleware
 * stands behind the body parser and the check of who may ask.
 *
 * ```ts
 * const idempotent = createIdempotent({ consumer: 'shop', store, system, log });
 * app.post('/orders', idempotencyKey({ idempotent, log, scopeOf: tenantOf }), createOrder);
 * ```
 *
 * Problems (`application/problem+json`): 400 no valid key, 409 in progress (with `Retry-After`), 410 done but its response was not
 * kept, 415 a body that no parser reads, 422 the key of another request, 503 the store is down and nothing was run.
 *
 * A response is held in memory, whole, until its record is durable or has failed, so a handler must end it even if its client is gone.
 * From status 500, and with 408, 425 and 429, it is not kept and the next request runs. A body over `maxBodyBytes` is sent and not kept:
 * a replay has the status, no body, and `Idempotency-Body: not-kept`. `response.locals.idempotency` is the run's `Context`.
 * @throws INVALID_SETTINGS
 */
export function idempotencyKey<R extends HttpRequest = HttpRequest>(parts: IdempotencyKeyParts<R>): Middleware<R> {
  warnOfIgnored('idempotencyKey', parts);
  const { idempotent, log, scopeOf } = parts;
  const { maxBodyBytes, methods } = checked(parts);

  const keptOf = (answer: Answer, key: string): Kept => {
    const { status, body } = answer;
    if (status >= 500 || notNow.includes(status)) throw new NotKept(`the response is ${status}`);
    const headers = Object.fromEntries(Object.entries(answer.headers).filter(([name]) => keptHeader.test(name)));
    if (body.length <= maxBodyBytes) return { status, headers, body: body.toString('base64') };
    log.warn({ key, bodyBytes: body.length, limitBytes: maxBodyBytes }, 'body of the response not kept');
    const aboutNoBody = Object.entries(headers).filter(([name]) => !/^content-(?!location)/.test(name));
    return { status, headers: Object.fromEntries(aboutNoBody), body: null };
  };

  const run = async ({ key, fingerprint }: Identity, response: HttpResponse, next: () => void): Promise<void> => {
    let held: HeldResponse | undefined;
    let answer: Answer | undefined;
    try {
      const first = await idempotent(
        key,
        async (context) => {
          held = holdResponse(response);
          response.locals.idempotency = context;
          next();
          answer = await held.answered;
          return keptOf(answer, key);
        },
        fingerprint,
      );
      if (held && answer) held.send(answer);
      else sendReplay(response, first);
    } catch (error) {
      const code = errorCodeOf(error);
      const told = code && problems[code];
      if (told === notRecorded) log.error({ key, reason: textOf(error), wasRun: held !== undefined }, 'request not recorded');
      // A client that is told to try again would have done twice what is done.
      if (held && answer && (told === notRecorded || error instanceof NotKept)) return held.send(answer);
      held?.letGo();
      if (!told) throw error;
      sendProblem(response, { ...told, retryAfterMs: (error as ToolkitError).retryAfterMs ?? told.retryAfterMs });
    }
  };

  return (request, response, next) => {
    if (!methods.has(request.method ?? '')) return next();
    const headerKey = readKey(request.headersDistinct['idempotency-key']);
    if (typeof headerKey !== 'string') return sendProblem(response, headerKey);
    const identity = identityOf(request, headerKey, scopeOf ? scopeOf(request) : null);
    if ('status' in identity) return sendProblem(response, identity);
    run(identity, response, next).catch(next);
  };
}

function checked<R extends HttpRequest>({ idempotent, maxBodyBytes = 32_768, requiredOn = ['POST', 'PATCH'] }: IdempotencyKeyParts<R>) {
  const refuse = (message: string) => new ToolkitError('INVALID_SETTINGS', message);
  if (typeof idempotent !== 'function') throw refuse('idempotent is no function; createIdempotent makes it');
  if (!Number.isInteger(maxBodyBytes) || maxBodyBytes < 0 || maxBodyBytes > mostBodyBytes)
    throw refuse(`maxBodyBytes is ${maxBodyBytes}; it must be a whole number from 0 to ${mostBodyBytes}`);
  const notUpper = requiredOn.find((method) => !/^[A-Z]+$/.test(method));
  if (notUpper !== undefined) throw refuse(`requiredOn has ${JSON.stringify(notUpper)}; it must be a method in capitals, as "POST"`);
  return { maxBodyBytes, methods: new Set(requiredOn) };
}

function sendReplay(response: ServerResponse, first: unknown): void {
  const { status, headers, body } = (first ?? {}) as Partial<Kept>;
  if (status === undefined || headers === undefined || body === undefined) {
    sendProblem(response, gone);
    return;
  }
  setHeaders(response, headers);
  response.setHeader('Idempotency-Replayed', 'true');
  if (body === null) response.setHeader('Idempotency-Body', 'not-kept');
  send(response, { status, body: Buffer.from(body ?? '', 'base64') });
}

type Identity = { readonly key: string; readonly fingerprint: string };

const mostKeyChars = 255;
/** What clients send without quotes: no comma, which joins two headers, and no semicolon, which begins a parameter. */
const bareKey = /^[\w!#$%&'*+.^`|~:/=@?()<>[\]{}-]+$/;

/** The key of the header: a string in quotes (RFC 8941; parameters mean nothing here), or the same text without quotes. */
function readKey(values: readonly string[] | undefined): string | Problem {
  const [text = '', ...more] = values ?? [];
  if (text.trim() === '') return problem(400, 'Idempotency-Key is missing', 'This operation needs the header Idempotency-Key.');
  if (more.length > 0) return problem(400, 'Idempotency-Key is sent twice', `It must be sent once; it came ${more.length + 1} times.`);
  const key = bareKey.test(text) ? text : quotedKey(text);
  if (key === undefined || key.trim() === '')
    return problem(400, 'Idempotency-Key is no string', 'It must be a string of ASCII characters in double quotes that is not empty.');
  if (key.length > mostKeyChars)
    return problem(400, 'Idempotency-Key is too long', `It has ${key.length} characters; at most ${mostKeyChars} are allowed.`);
  return key;
}

function quotedKey(text: string): string | undefined {
  try {
    const [value] = parseItem(text);
    return typeof value === 'string' ? value : undefined;
  } catch {
    return undefined;
  }
}

/**
 * The key under its operation and its scope, and what else must be equal where the same key comes again: the URL and the body.
 * @throws INVALID_SETTINGS where the scope is no name; without one, tenants would share their keys
 */
function identityOf(request: HttpRequest, headerKey: string, scope: string | null): Identity | Problem {
  if (scope === '' || (scope !== null && typeof scope !== 'string'))
    throw new ToolkitError('INVALID_SETTINGS', `scopeOf answered ${JSON.stringify(scope)}; it must name whose key it is`);
  const { method = '', originalUrl, baseUrl, path, route } = request;
  const body = bodyOf(request);
  if (typeof body === 'object' && 'status' in body) return body;
  const digest = createHash('sha256')
    .update(JSON.stringify([method, originalUrl]))
    .update('\0')
    .update(body);
  return { key: JSON.stringify([method, `${baseUrl}${route?.path ?? path}`, scope, headerKey]), fingerprint: digest.digest('hex') };
}

/** The body as its parser left it: raw, or JSON whose members have one order. */
function bodyOf({ body, headers }: HttpRequest): Uint8Array | string | Problem {
  if (body instanceof Uint8Array || typeof body === 'string') return body;
  if (body !== undefined) return canonical(comparedOf(body));
  const isSent = headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0;
  if (!isSent) return '';
  return problem(415, 'The body cannot be read', `No body of type ${headers['content-type'] ?? 'unknown'} is read here.`);
}

/**
 * A push is the same request when it is delivered again, and when its publisher sent the message again: then its id, its time and what a tracer wrote are
 * others. One that does not count its deliveries is compared as a whole, since records of 0.1.0 know it so.
 */
function comparedOf(body: unknown): unknown {
  if (typeof body !== 'object' || body === null || !('deliveryAttempt' in body && 'message' in body && 'subscription' in body)) return body;
  const { data, orderingKey } = Object(body.message);
  return { data, orderingKey, subscription: body.subscription };
}

function canonical(body: unknown): string | Problem {
  try {
    return JSON.stringify(body, (_, value: unknown) =>
      typeof value === 'object' && value !== null && !Array.isArray(value)
        ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
        : value,
    );
  } catch {
    return problem(400, 'The body cannot be compared', 'It is nested too deeply, or it is no JSON.');
  }
}
