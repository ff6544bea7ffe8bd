/**
 * A program that makes each of the toolkit's calls to `google-auth-library`, and prints the results.
 * Its arguments are the account that it runs as, and one that it may impersonate.
 */

import { generateKeyPairSync, sign } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { identityProxy } from '../../../../src/console/identity-proxy.ts';
import { cloudScope } from '../../../../src/shared/backends/google/admin.ts';
import { accountOfToken, idTokens } from '../../../../src/shared/backends/google/id-tokens.ts';
import { findIdentity } from '../../../../src/shared/backends/google/identity.ts';
import { oidcVerifier } from '../../../../src/shared/backends/google/oidc.ts';
import { defaultCredentials } from '../../../../src/shared/backends/google/rest.ts';
import { system } from '../../../../src/shared/core/time.ts';

const [account = '', impersonated] = process.argv.slice(2);
const audience = 'https://sink.test';
const idToken = idTokens(audience, system.clock);
const verify = async (given: { audience: string }) =>
  oidcVerifier({ ...given, account })((await idToken()).replace('Bearer ', ''));

function callThroughProxy() {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const iat = Math.floor(Date.now() / 1_000);
  const unsigned = [
    { alg: 'ES256', kid: 'local' },
    { iss: 'https://cloud.google.com/iap', aud: audience, email: account, iat, exp: iat + 600 },
  ]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.');
  const key = { key: privateKey, dsaEncoding: 'ieee-p1363' } as const;
  const assertion = `${unsigned}.${sign('sha256', Buffer.from(unsigned), key).toString('base64url')}`;
  const keys = async () => ({ local: String(publicKey.export({ type: 'spki', format: 'pem' })) });
  const request = { headers: { 'x-goog-iap-jwt-assertion': assertion } };
  return identityProxy({ audience, access: 'read', keys })(request as unknown as IncomingMessage);
}

async function identityOf(name: string | undefined) {
  const { email, headers } = await findIdentity(name);
  return { email, headers: await headers() };
}

const calls: Readonly<Record<string, () => Promise<unknown>>> = {
  defaultCredentials: defaultCredentials(cloudScope),
  ownIdentity: () => identityOf(undefined),
  impersonation: () => identityOf(impersonated),
  idToken: async () => accountOfToken(await idToken()),
  validToken: () => verify({ audience }).then(() => 'accepted'),
  foreignToken: () => verify({ audience: 'https://other.test' }),
  identityProxy: callThroughProxy,
};
const results: Record<string, unknown> = { library: import.meta.resolve('google-auth-library') };
for (const [name, call] of Object.entries(calls)) results[name] = await call().catch(String);
console.log(JSON.stringify(results));
