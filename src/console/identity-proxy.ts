import type { IncomingMessage } from 'node:http';
import type { Access, Caller } from './guard.ts';

/** Public keys by their ids, as PEM. */
export type Keys = Readonly<Record<string, string>>;

export type IdentityProxyParts = {
  /** Whom the assertion must be for, as `/projects/NUMBER/global/backendServices/ID`. */
  readonly audience: string;
  /** What those may do whom the proxy lets through. */
  readonly access: Access;
  /** Google's own by default. */
  readonly keys?: () => Promise<Keys>;
};

/**
 * Knows callers by the assertion that Identity-Aware Proxy signs for each request. The header that
 * only names a user is not looked at: whoever gets past the proxy can write it.
 * @returns a function that throws what is wrong with an assertion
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
