import { createHash } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { parseItem } from 'structured-headers';
import type { Context } from '../shared/core/delivery.ts';
import {
  attempted,
  type ErrorCode,
  errorCodeOf,
  invalid,
  type ToolkitError,
  textOf,
} from '../shared/core/errors.ts';
import { refuseIgnored } from '../shared/core/ignored-members.ts';
import { isObject } from '../shared/core/json.ts';
import { fittingKey } from '../shared/core/message.ts';
import { withGuardedObservers } from '../shared/core/observers.ts';
import type { Log } from '../shared/core/ports.ts';
import { checkedScopeOf, envelopeIn, isFinal, type Kept, replayOf } from './decide.ts';
import {
  type Answer,
  type HeldResponse,
  holdResponse,
  type Problem,
  problem,
  send,
  sendProblem,
  setHeaders,
} from './response.ts';

/** The members of an Express request that the middleware reads. */
export type HttpRequest = IncomingMessage & {
  readonly originalUrl: string;
  readonly baseUrl: string;
  readonly path: string;
  readonly route?: { readonly path?: unknown } | undefined;
  readonly body?: unknown;
};

export type IdempotencyKeyParts<R extends HttpRequest = HttpRequest> = {
  /** The function returned by `createIdempotent`. */
  readonly idempotent: (
    key: string,
    work: (context: Context) => Promise<unknown>,
    fingerprint?: string,
  ) => Promise<unknown>;
  readonly log: Log;
  /**
   * Returns the owner of the key, such as a tenant or user id, so that no client receives another's
   * response. A request without an owner fails. If the service has only one client, pass
   * `() => null`.
   */
  readonly scopeOf: (request: R) => string | null;
  /**
   * The largest response body to store: 0 to 600,000 bytes. The default, 32,768, fits the default
   * `DEDUP_MAX_RESULT_BYTES`.
   */
  readonly maxBodyBytes?: number;
  /**
   * The methods that require the header; POST and PATCH by default. Other methods bypass the
   * middleware.
   */
  readonly requiredOn?: readonly string[];
};

export type HttpResponse = ServerResponse & { readonly locals: Record<string, unknown> };
export type Middleware<R extends HttpRequest> = (
  request: R,
  response: HttpResponse,
  next: (error?: unknown) => void,
) => void;

const mostBodyBytes = 600_000;
/** The headers that a replay includes. Connection headers and cookies are excluded. */
const keptHeader =
  /^(content-(type|encoding|language|disposition|location)|location|etag|last-modified|link)$/;

const inProgress: Problem = {
  ...problem(
    409,
    'A request is in progress',
    'A request with this Idempotency-Key is not done yet.',
  ),
  retryAfterMs: 1_000,
};
const notRecorded = problem(
  503,
  'Requests cannot be recorded',
  'Nothing was done, since it could not be recorded at the moment; try again with the same Idempotency-Key.',
);
const gone = problem(
  410,
  'The response is gone',
  'The first request with this Idempotency-Key is done, and its response was not kept.',
);

/** The response for each error code. The error message itself is only logged. */
const problems: Readonly<Partial<Record<ErrorCode, Problem>>> = {
  IN_PROGRESS: inProgress,
  LEASE_LOST: inProgress,
  OUTCOME_UNKNOWN: problem(
    409,
    'Outcome unknown',
    'Whether the first request had its effects is not known yet.',
  ),
  KEY_CONFLICT: problem(
    422,
    'Idempotency-Key is already used',
    'Another request was made with this Idempotency-Key.',
  ),
  REFUSED: problem(
    422,
    'Idempotency-Key is used up',
    'Too many requests with this Idempotency-Key have failed.',
  ),
  STORE_UNAVAILABLE: notRecorded,
  RECORD_UNREADABLE: notRecorded,
};

/** Thrown to release the key when a response is not a final outcome. */
class NotKept extends Error {}

function unlessNotKept(error: unknown): undefined {
  if (errorCodeOf(error) !== 'RESULT_NOT_KEPT') throw error;
}

/**
 * Express middleware for the `Idempotency-Key` header (draft-ietf-httpapi-idempotency-key-header).
 * Later handlers run once per key, and a retried request gets the first response with
 * `Idempotency-Replayed: true`. Keys are scoped by method, route and `scopeOf`. Mount it after the
 * body parser and authentication.
 *
 * ```ts
 * const idempotent = createIdempotent({ consumer: 'shop', store, system, log });
 * app.post('/orders', idempotencyKey({ idempotent, log, scopeOf: tenantOf }), createOrder);
 * ```
 *
 * Errors use `application/problem+json`: 400 for a missing or invalid key, 409 while the first
 * request is running (with `Retry-After`), 410 if the first response was not stored, 415 for an
 * unparsed body, 422 if a different request used the key, and 503 if the store is unavailable and
 * nothing ran.
 *
 * The whole response is buffered until its record is written or the write fails, so a handler must
 * end it even if the client disconnects. Responses with status 408, 425, 429 or 5xx are not stored,
 * and a retry runs again. A body over `maxBodyBytes` is sent but not stored, so a retry gets 410.
 * The run's `Context` is in `response.locals.idempotency`.
 *
 * For a message that a route or function pushes, only a 2xx is stored. A repeat gets that status
 * even if the body was not stored, and 204 if nothing was.
 * @throws INVALID_SETTINGS
 */
export function idempotencyKey<R extends HttpRequest = HttpRequest>(
  parts: IdempotencyKeyParts<R>,
): Middleware<R> {
  refuseIgnored('idempotencyKey', parts);
  parts = withGuardedObservers(parts);
  const { idempotent, log } = parts;
  const { maxBodyBytes, methods } = checked(parts);
  const scopeOf = checkedScopeOf(parts.scopeOf);

  const keptOf = (answer: Answer, { key, isPushed }: Identity): Kept => {
    const { status, body } = answer;
    if (!isFinal(status, isPushed)) throw new NotKept(`the response is ${status}`);
    const headers = Object.fromEntries(
      Object.entries(answer.headers).filter(([name]) => keptHeader.test(name)),
    );
    if (body.length <= maxBodyBytes) return { status, headers, body: body.toString('base64') };
    log.warn(
      { key, bodyBytes: body.length, limitBytes: maxBodyBytes },
      'body of the response not kept',
    );
    return { status, headers: {}, body: null };
  };

  const run = async (identity: Identity, response: HttpResponse, next: () => void) => {
    const { key, fingerprint, isPushed } = identity;
    let held: HeldResponse | undefined;
    let answer: Answer | undefined;
    const work = async (context: Context) => {
      held = holdResponse(response);
      response.locals.idempotency = Object.assign(context, { idempotencyKey: fittingKey(key) });
      next();
      answer = await held.answered;
      return keptOf(answer, identity);
    };
    const once = async (under: string) =>
      replayOf(await idempotent(under, work, fingerprint).catch(unlessNotKept), isPushed);
    try {
      let replay = await once(key);
      // A record may hold the refusal of a push. It cannot be reopened, so a second key takes over.
      if (replay && !isFinal(replay.status, isPushed)) replay = await once(`${key} again`);
      if (held && answer) held.send(answer);
      else if (replay) sendReplay(response, replay);
      else sendProblem(response, gone);
    } catch (error) {
      const code = errorCodeOf(error);
      const told = code && problems[code];
      if (told === notRecorded)
        log.error(
          { key, reason: textOf(error), wasRun: held !== undefined },
          'request not recorded',
        );
      // The handler already ran, so asking the client to retry would repeat its effects.
      if (held && answer && (told === notRecorded || error instanceof NotKept))
        return held.send(answer);
      held?.letGo();
      if (!told) throw error;
      sendProblem(response, {
        ...told,
        retryAfterMs: (error as ToolkitError).retryAfterMs ?? told.retryAfterMs,
      });
    }
  };

  return (request, response, next) => {
    if (!methods.has(request.method ?? '')) return next();
    const headerKey = readKey(request.headersDistinct['idempotency-key']);
    if (typeof headerKey !== 'string') return sendProblem(response, headerKey);
    const identity = identityOf(request, headerKey, scopeOf(request));
    if ('status' in identity) return sendProblem(response, identity);
    run(identity, response, next).catch(next);
  };
}

function checked<R extends HttpRequest>({
  idempotent,
  scopeOf,
  maxBodyBytes = 32_768,
  requiredOn = ['POST', 'PATCH'],
}: IdempotencyKeyParts<R>) {
  if (typeof idempotent !== 'function')
    throw invalid('idempotent is not a function; create it with createIdempotent');
  if (typeof scopeOf !== 'function')
    throw invalid(
      "scopeOf is required, so that no client receives another's response; pass a function that returns the request's tenant or user id, or () => null if the service has only one client",
    );
  if (!Number.isInteger(maxBodyBytes) || maxBodyBytes < 0 || maxBodyBytes > mostBodyBytes)
    throw invalid(
      `maxBodyBytes is ${maxBodyBytes}; it must be a whole number from 0 to ${mostBodyBytes}`,
    );
  const notUpper = requiredOn.find((method) => !/^[A-Z]+$/.test(method));
  if (notUpper !== undefined)
    throw invalid(
      `requiredOn has ${JSON.stringify(notUpper)}; it must be an upper-case method such as "POST"`,
    );
  return { maxBodyBytes, methods: new Set(requiredOn) };
}

function sendReplay(response: ServerResponse, { status, headers, body }: Kept): void {
  setHeaders(response, headers);
  response.setHeader('Idempotency-Replayed', 'true');
  send(response, { status, body: Buffer.from(body ?? '', 'base64') });
}

type Identity = { readonly key: string; readonly fingerprint: string; readonly isPushed: boolean };

const mostKeyChars = 255;
/**
 * An unquoted key. It excludes commas, which join repeated headers, and semicolons, which start
 * parameters.
 */
const bareKey = /^[\w!#$%&'*+.^`|~:/=@?()<>[\]{}-]+$/;

/** Parses the header as a quoted string (RFC 8941, ignoring parameters) or an unquoted key. */
function readKey(values: readonly string[] | undefined): string | Problem {
  const [text = '', ...more] = values ?? [];
  if (text.trim() === '')
    return problem(
      400,
      'Idempotency-Key is missing',
      'This operation needs the header Idempotency-Key.',
    );
  if (more.length > 0)
    return problem(
      400,
      'Idempotency-Key is sent twice',
      `It must be sent once; it came ${more.length + 1} times.`,
    );
  const key = bareKey.test(text) ? text : quotedKey(text);
  if (key === undefined || key.trim() === '')
    return problem(
      400,
      'Idempotency-Key is no string',
      'It must be a string of ASCII characters in double quotes that is not empty.',
    );
  if (key.length > mostKeyChars)
    return problem(
      400,
      'Idempotency-Key is too long',
      `It has ${key.length} characters; at most ${mostKeyChars} are allowed.`,
    );
  return key;
}

function quotedKey(text: string): string | undefined {
  const value = attempted(() => parseItem(text)[0]);
  return typeof value === 'string' ? value : undefined;
}

/** Builds the key, scoped by operation and owner, and a fingerprint of the URL and body. */
function identityOf(
  request: HttpRequest,
  headerKey: string,
  scope: string | null,
): Identity | Problem {
  const { method = '', originalUrl, baseUrl, path, route } = request;
  const envelope = envelopeIn(request.body);
  const body = bodyOf(request, envelope);
  if (typeof body === 'object' && 'status' in body) return body;
  const digest = createHash('sha256')
    .update(JSON.stringify([method, originalUrl]))
    .update('\0')
    .update(body);
  return {
    key: JSON.stringify([method, `${baseUrl}${route?.path ?? path}`, scope, headerKey]),
    fingerprint: digest.digest('hex'),
    isPushed: envelope !== undefined,
  };
}

/** The body to fingerprint: raw data, or JSON with sorted properties. */
function bodyOf(
  { body, headers }: HttpRequest,
  envelope: object = {},
): Uint8Array | string | Problem {
  if ('deliveryAttempt' in envelope) return canonical(comparedOf(envelope));
  if (body instanceof Uint8Array || typeof body === 'string') return body;
  if (body !== undefined) return canonical(comparedOf(body));
  const isSent =
    headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0;
  if (!isSent) return '';
  return problem(
    415,
    'The body cannot be read',
    `No body of type ${headers['content-type'] ?? 'unknown'} is read here.`,
  );
}

/**
 * Ignores a push's id, time and attributes (such as trace context), which may change on redelivery
 * or a publisher's retry. A push without `deliveryAttempt` is compared in full, because stored
 * records have the fingerprint of the whole body.
 */
function comparedOf(body: unknown): unknown {
  if (
    typeof body !== 'object' ||
    body === null ||
    !('deliveryAttempt' in body && 'message' in body && 'subscription' in body)
  )
    return body;
  const { data, orderingKey } = Object(body.message);
  return { data, orderingKey, subscription: body.subscription };
}

function canonical(body: unknown): string | Problem {
  try {
    return JSON.stringify(body, (_, value: unknown) =>
      isObject(value)
        ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
        : value,
    );
  } catch {
    return problem(
      400,
      'The body cannot be compared',
      'It is nested too deeply, or it is no JSON.',
    );
  }
}
