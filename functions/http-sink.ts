import { withoutSecret } from '../src/runtime/config/settings.ts';
import { accountOfToken, idTokens } from '../src/shared/backends/google/id-tokens.ts';
import type { Handler } from '../src/shared/core/delivery.ts';
import { invalid, ToolkitError, withExternalCause } from '../src/shared/core/errors.ts';
import { gcloudIn } from '../src/shared/core/gcloud.ts';
import { dedupKeyOf, hash } from '../src/shared/core/message.ts';
import { system } from '../src/shared/core/time.ts';
import { failureCodeOf, failureTextOf, isLoopback } from './decide-http-client.ts';
import { isRefusal, retryDelayOf } from './decide-sink.ts';
import { envelopeBodyOf } from './envelope-body.ts';
import { createHttpClient } from './http-client.ts';

export type HttpSinkSettings = {
  /** The audience of the OIDC token; without one, no token is sent. */
  readonly audience?: string;
  /** Whether the start of an error response is stored with the failure. */
  readonly errorDetails?: boolean;
  readonly isRoute?: boolean;
  /** Allows `http://` beyond loopback, for `dev`. No variable of a deployed function sets it. */
  readonly allowsPlainHttp?: boolean;
};

const storedBodyBytes = 1_000;

/**
 * The longest idempotency key that services commonly accept, including `pubsub-toolkit/express`.
 */
const maxKeyLength = 255;

/**
 * Percent-encoding leaves nothing that an RFC 8941 string must escape, so the quoted form is a
 * valid string and both forms carry the same key.
 */
function idempotencyHeader(key: string, isQuoted: boolean): string {
  const encoded = encodeURIComponent(key);
  const value = encoded.length > maxKeyLength ? `sha256:${hash(key)}` : encoded;
  return isQuoted ? `"${value}"` : value;
}

/** What to do about a 401 or 403. */
function accessAdvice(audience: string, authorization: string | undefined): string {
  if (authorization === undefined)
    return "a private Cloud Run service needs SINK_AUDIENCE, and roles/run.invoker for the function's account; Terraform's sink_services sets both";
  const service = 'projects/PROJECT/locations/REGION/services/SERVICE';
  const grant = gcloudIn().grant('run.invoker', accountOfToken(authorization), service);
  return `on Cloud Run, SINK_AUDIENCE (${audience}) must be the service's URL, and the function's account needs a grant: \`${grant}\``;
}

/**
 * Posts the original push envelope. A 2xx means processed. A 422 without `Retry-After` rejects the
 * message permanently. Any other response is a failed attempt, even with `Retry-After`, so that
 * the attempt limits end the retries.
 * @throws INVALID_SETTINGS
 */
export async function httpSink(
  sink: string,
  isQuoted: boolean,
  {
    audience = '',
    errorDetails = false,
    isRoute = false,
    allowsPlainHttp = false,
  }: HttpSinkSettings,
): Promise<Handler> {
  const url = URL.canParse(sink) ? new URL(sink) : undefined;
  if (!url || url.username || url.password)
    throw invalid(
      `SINK is "${withoutSecret(sink)}"; it must be a valid URL without user name and password`,
    );
  if (url.protocol === 'http:' && !allowsPlainHttp && !isLoopback(url))
    throw invalid(`SINK is "${withoutSecret(sink)}"; http:// is allowed for loopback only`);
  const authorize = audience === '' ? undefined : idTokens(audience, system.clock);
  const post = await createHttpClient(url, system.clock);
  return async (message, context) => {
    const authorization = await authorize?.();
    const { attempt = 1 } = context;
    // Pub/Sub's own count includes deliveries that never reached the sink.
    const deliveryAttempt = isRoute ? attempt : (message.deliveryAttempt ?? attempt);
    const response = await post({
      headers: {
        'content-type': 'application/json',
        'idempotency-key': idempotencyHeader(
          context.idempotencyKey ?? dedupKeyOf(message),
          isQuoted,
        ),
        ...(authorization !== undefined && { authorization }),
      },
      body: envelopeBodyOf({ ...message, deliveryAttempt }),
      signal: context.signal,
      errorBodyBytes: errorDetails ? storedBodyBytes : 0,
    }).catch((error: unknown) => {
      throw unanswered(url, error);
    });
    const { isSuccess, status, headers, errorBody } = response;
    if (isSuccess) return;
    const advice =
      status === 401 || status === 403 ? `; ${accessAdvice(audience, authorization)}` : '';
    const text = `the sink ${url.origin} answered ${status}${advice}`;
    const delayMs = retryDelayOf(headers, attempt, system.clock.nowMs());
    const error = isRefusal(status, headers)
      ? new ToolkitError('REFUSED', text)
      : new ToolkitError('SERVICE_UNAVAILABLE', text, undefined, delayMs);
    throw withExternalCause(error, {
      name: 'SinkError',
      code: `HTTP_${status}`,
      message: errorBody || text,
    });
  };
}

/** The error for a failed request, with a code such as `ECONNREFUSED`. */
function unanswered(url: URL, cause: unknown): ToolkitError {
  const code = failureCodeOf(cause) ?? 'NO_ANSWER';
  const message = `the sink ${url.origin} gave no answer: ${failureTextOf(cause)} (${code})`;
  const error = new ToolkitError('SERVICE_UNAVAILABLE', message, cause);
  return withExternalCause(error, { name: 'SinkError', code, message });
}
