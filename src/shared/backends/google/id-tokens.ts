import { ToolkitError, textOf } from '../../core/errors.ts';
import { tryParseJson } from '../../core/json.ts';
import { lazy } from '../../core/lazy.ts';
import type { Clock } from '../../core/ports.ts';
import { withTimeout } from '../../core/time.ts';
import { loadClient } from '../packages.ts';
import { type AuthHeaderSource, authHeadersOf } from './auth-headers.ts';

/** Google's library sets no limit on a request to the metadata server. */
const timeoutMs = 10_000;

/**
 * The `Authorization` header with an OIDC token of Application Default Credentials. Google's
 * library is loaded for the first token, which it caches until five minutes before it expires.
 * @returns a function that throws SERVICE_UNAVAILABLE, and tries again at its next call
 */
export function idTokens(audience: string, clock: Clock): () => Promise<string> {
  const library = lazy(() => loadClient('auth', () => import('google-auth-library')));
  let client: AuthHeaderSource | undefined;
  const request = async () => {
    const { GoogleAuth } = await library();
    client ??= await new GoogleAuth().getIdTokenClient(audience);
    return (await authHeadersOf(client)).authorization ?? '';
  };
  /** The library would send one request for each concurrent call. */
  let pending: Promise<string> | undefined;
  return () => {
    pending ??= library()
      .then(() => withTimeout(clock, timeoutMs, 'the token service', request()))
      .catch((error: unknown) => {
        // No cause: the library's errors hold the request, with its credentials.
        throw new ToolkitError(
          'SERVICE_UNAVAILABLE',
          `no OIDC token for ${audience}: ${textOf(error)}`,
        );
      })
      .finally(() => {
        pending = undefined;
      });
    return pending;
  };
}

/** The service account that a token names, unverified. */
export function accountOfToken(token: string): string | undefined {
  const [, claims = ''] = token.split('.');
  const { email } = Object(tryParseJson(Buffer.from(claims, 'base64url').toString()));
  return typeof email === 'string' ? email : undefined;
}
