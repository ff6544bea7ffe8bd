import type { IncomingMessage } from 'node:http';
import type { Access, Caller } from './guard.ts';

/** Public keys in PEM format, by key id. */
export type Keys = Readonly<Record<string, string>>;

export type IdentityProxyParts = {
  /** The assertion's required audience, such as `/projects/NUMBER/global/backendServices/ID`. */
  readonly audience: string;
  /** The permissions of every user whom the proxy admits. */
  readonly access: Access;
  /** Fetches the public keys. Defaults to Google's keys for Identity-Aware Proxy. */
  readonly keys?: () => Promise<Keys>;
};

/**
 * Identifies callers by the assertion that Identity-Aware Proxy signs for each request. The
 * unsigned user header is ignored, because anyone who bypasses the proxy can forge that header.
 * @returns a function that resolves to the caller, and rejects if the assertion is invalid
 */
export function identityProxy({
  audience,
  access,
  keys,
}: IdentityProxyParts): (request: IncomingMessage) => Promise<Caller> {
  let verifying: Promise<(assertion: string) => Promise<string | undefined>> | undefined;
  const open = async () => {
    const { OAuth2Client } = await import('google-auth-library');
    const client = new OAuth2Client();
    const known = keys ?? (async () => (await client.getIapPublicKeysAsync()).pubkeys);
    return async (assertion: string) => {
      const ticket = await client.verifySignedJwtWithCertsAsync(
        assertion,
        await known(),
        audience,
        ['https://cloud.google.com/iap'],
      );
      return ticket.getPayload()?.email;
    };
  };
  return async ({ headers }) => {
    const assertion = headers['x-goog-iap-jwt-assertion'];
    if (typeof assertion !== 'string') return { access: 'none' };
    verifying ??= open();
    return { access, name: await (await verifying)(assertion) };
  };
}
