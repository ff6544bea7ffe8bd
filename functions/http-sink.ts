import { withoutSecret } from '../src/runtime/config/settings.ts';
import type { Handler } from '../src/shared/core/delivery.ts';
import { invalid, ToolkitError, textOf } from '../src/shared/core/errors.ts';
import { gcloudIn } from '../src/shared/core/gcloud.ts';
import { dedupKeyOf, hash } from '../src/shared/core/message.ts';
import { system } from '../src/shared/core/time.ts';
import { accountOfToken, idTokens } from '../src/shared/google/id-tokens.ts';
import { envelopeOf } from '../src/shared/transports/push.ts';
import { isRefusal, retryDelayOf } from './decide-sink.ts';

export type HttpSinkSettings = {
  /** The audience of the OIDC token; without one, no token is sent. */
  readonly audience?: string;
};

const loopback = new Set(['localhost', '127.0.0.1', '[::1]']);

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
 * Posts the original push envelope. A 2xx means processed. A 4xx that concerns the message and has
 * no `Retry-After` rejects the message permanently. Any other response is a failed attempt, even
 * with `Retry-After`, so that the attempt limits end the retries.
 * @throws INVALID_SETTINGS
 */
export function httpSink(
  sink: string,
  isQuoted: boolean,
  { audience = '' }: HttpSinkSettings,
): Handler {
  const url = URL.canParse(sink) ? new URL(sink) : undefined;
  if (!url || url.username || url.password)
    throw invalid(
      `SINK is "${withoutSecret(sink)}"; it must be a valid URL without user name and password`,
    );
  if (url.protocol === 'http:' && !loopback.has(url.hostname))
    throw invalid(`SINK is "${withoutSecret(sink)}"; http:// is allowed for loopback only`);
  const authorize = audience === '' ? undefined : idTokens(audience, system.clock);
  return async (message, context) => {
    const authorization = await authorize?.();
    const response = await fetch(url, {
      method: 'POST',
      headers: {
        'content-type': 'application/json',
        'idempotency-key': idempotencyHeader(
          context.idempotencyKey ?? dedupKeyOf(message),
          isQuoted,
        ),
        ...(authorization !== undefined && { authorization }),
      },
      body: JSON.stringify(envelopeOf(message)),
      signal: context.signal,
      // The message and the token are for this URL alone.
      redirect: 'manual',
    }).catch((error: unknown) => {
      throw new ToolkitError(
        'SERVICE_UNAVAILABLE',
        `the sink ${url.origin} gave no answer: ${textOf(error)}`,
        error,
      );
    });
    await response.body?.cancel();
    if (response.ok) return;
    const { status, headers } = response;
    const text = `the sink ${url.origin} answered ${status}`;
    if (isRefusal(status, headers)) throw new ToolkitError('REFUSED', text);
    throw new ToolkitError(
      'SERVICE_UNAVAILABLE',
      status === 401 || status === 403 ? `${text}; ${accessAdvice(audience, authorization)}` : text,
      undefined,
      retryDelayOf(headers, context.attempt ?? 1, system.clock.nowMs()),
    );
  };
}
