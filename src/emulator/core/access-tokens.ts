import { createHmac, generateKeySync } from 'node:crypto';
import type { Time } from './time.ts';

/** The account of an access token, and its space-separated scopes. */
export type Access = { readonly email: string; readonly scope: string };

export type AccessTokens = {
  /**
   * An OAuth access token for `Authorization: Bearer`, valid for an hour. It is opaque to
   * everything but this emulator.
   */
  accessToken(access: Access): string;
  /**
   * The token's account and scopes; undefined if another emulator issued the token, or it was
   * altered or has expired.
   */
  accessOf(token: string): Access | undefined;
};

type Claims = Access & { readonly expiresAtMs: number };

const validMs = 3_600_000;
/** The prefix of Google's access tokens. */
const prefix = 'ya29.';
const macBytes = 32;

/**
 * Issues and verifies access tokens. Each token contains its claims and their HMAC under this
 * emulator's key, so no token has to be stored.
 */
export function createAccessTokens(time: Time): AccessTokens {
  const key = generateKeySync('hmac', { length: 8 * macBytes });
  const macOf = (content: Buffer) => createHmac('sha256', key).update(content).digest();
  return {
    accessToken({ email, scope }) {
      const claims: Claims = { email, scope, expiresAtMs: time.nowMs() + validMs };
      const content = Buffer.from(JSON.stringify(claims));
      return prefix + Buffer.concat([macOf(content), content]).toString('base64url');
    },
    accessOf(token) {
      if (!token.startsWith(prefix)) return undefined;
      const bytes = Buffer.from(token.slice(prefix.length), 'base64url');
      const content = bytes.subarray(macBytes);
      if (!macOf(content).equals(bytes.subarray(0, macBytes))) return undefined;
      const { email, scope, expiresAtMs } = JSON.parse(content.toString()) as Claims;
      return time.nowMs() < expiresAtMs ? { email, scope } : undefined;
    },
  };
}
