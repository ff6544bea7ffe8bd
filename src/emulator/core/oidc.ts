import { generateKeyPair, hash, sign } from 'node:crypto';
import { promisify } from 'node:util';
import { type AccessTokens, createAccessTokens } from './access-tokens.ts';
import type { Time } from './time.ts';

export type TokenClaims = {
  /** The intended recipient. */
  readonly audience: string;
  /** The service account that the token identifies. */
  readonly email: string;
};

/** Issues tokens like accounts.google.com, signed with keys that last as long as the emulator. */
export type Identity = AccessTokens & {
  /** An OIDC token for `Authorization: Bearer`, valid for an hour from now. */
  token(claims: TokenClaims): Promise<string>;
  /** The public key, in the format of https://www.googleapis.com/oauth2/v3/certs. */
  jwks(): Promise<{ readonly keys: readonly object[] }>;
};

const validSeconds = 3_600;
const generate = promisify(generateKeyPair);
const signed = promisify(sign);

/**
 * The OIDC signing key is generated on first use: that takes about 100 ms, and most emulators never
 * need the key.
 */
export function createIdentity(time: Time): Identity {
  let keyPromise: ReturnType<typeof makeKey> | undefined;
  const signingKey = () => {
    keyPromise ??= makeKey();
    return keyPromise;
  };
  return {
    ...createAccessTokens(time),
    async token({ audience, email }) {
      const { kid, privateKey } = await signingKey();
      const iat = Math.floor(time.nowMs() / 1_000);
      const id = accountId(email);
      const claims = {
        iss: 'https://accounts.google.com',
        aud: audience,
        azp: id,
        sub: id,
        email,
        email_verified: true,
        iat,
        exp: iat + validSeconds,
      };
      const unsigned = `${encoded({ alg: 'RS256', typ: 'JWT', kid })}.${encoded(claims)}`;
      const signature = await signed('RSA-SHA256', Buffer.from(unsigned), privateKey);
      return `${unsigned}.${signature.toString('base64url')}`;
    },
    async jwks() {
      const { kid, publicKey } = await signingKey();
      return { keys: [{ ...publicKey.export({ format: 'jwk' }), kid, alg: 'RS256', use: 'sig' }] };
    },
  };
}

async function makeKey() {
  const pair = await generate('rsa', { modulusLength: 2_048 });
  const kid = hash('sha256', pair.publicKey.export({ type: 'spki', format: 'der' })).slice(0, 40);
  return { ...pair, kid };
}

const encoded = (part: object) => Buffer.from(JSON.stringify(part)).toString('base64url');

/** A service account's unique id has 21 digits; here it is derived from the email address. */
function accountId(email: string): string {
  const digest = hash('sha256', email);
  return `1${(BigInt(`0x${digest}`) % 10n ** 20n).toString().padStart(20, '0')}`;
}
