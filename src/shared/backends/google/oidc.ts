import { createPublicKey, type webcrypto } from 'node:crypto';
import type { OAuth2Client } from 'google-auth-library';
import { textOf } from '../../core/errors.ts';
import { loadClient } from '../packages.ts';

type OidcParts = {
  /** The `aud` claim that the token must have. */
  readonly audience: string;
  /** The email of the service account that the token must belong to. */
  readonly account: string;
  /**
   * The URL of an emulator's signing keys, such as `http://127.0.0.1:8086/oauth2/v3/certs`.
   * Defaults to Google's keys.
   */
  readonly certsUrl?: string | undefined;
};

const issuers = ['https://accounts.google.com', 'accounts.google.com'];

/**
 * Whether a token ends without a signature, or with the placeholder that Cloud Run leaves. Anybody
 * can send such a token, so this proves nothing about the caller.
 */
export const lacksSignature = (token: string): boolean =>
  /^[\w-]+\.[\w-]+\.(SIGNATURE_REMOVED_BY_GOOGLE)?$/.test(token);

/** The log line for such a token. @param fix how to leave the check to the platform */
export const unsignedTokenText = (fix: string): string =>
  `request rejected: its token has no signature, which Cloud Run may remove after verifying it. Only if the service allows no unauthenticated calls, ${fix}`;

/**
 * Verifies OIDC tokens from Cloud Tasks and Pub/Sub: Google's signature, expiry, audience and
 * service account.
 * @returns a function that rejects with the reason if a token is invalid
 */
export function oidcVerifier({
  audience,
  account,
  certsUrl,
}: OidcParts): (token: string) => Promise<void> {
  let client: OAuth2Client | undefined;
  return async (token) => {
    client ??= new (await loadClient('auth', () => import('google-auth-library'))).OAuth2Client();
    const certificates =
      certsUrl === undefined
        ? (await client.getFederatedSignonCertsAsync()).certs
        : await certificatesOf(certsUrl);
    const ticket = await client
      .verifySignedJwtWithCertsAsync(token, certificates, audience, issuers)
      .catch((error: unknown) => {
        // The client's messages quote the token, or what it contains, behind a colon.
        throw new Error(textOf(error).replace(/:.*/s, ''));
      });
    const { email, email_verified: isVerified } = ticket.getPayload() ?? {};
    if (email !== account || !isVerified)
      throw new Error(`the token belongs to ${email ?? 'no account'}; expected ${account}`);
  };
}

async function certificatesOf(url: string): Promise<Record<string, string>> {
  const response = await fetch(url);
  const { keys } = (await response.json()) as {
    readonly keys: readonly (webcrypto.JsonWebKey & { readonly kid: string })[];
  };
  const pemOf = (key: webcrypto.JsonWebKey) =>
    String(createPublicKey({ key, format: 'jwk' }).export({ type: 'spki', format: 'pem' }));
  return Object.fromEntries(keys.map((key) => [key.kid, pemOf(key)]));
}
