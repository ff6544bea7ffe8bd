import { generateKeyPairSync, type KeyObject, sign } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { expect, test } from 'vitest';
import { identityProxy } from '../../../src/console/identity-proxy.ts';

const audience = '/projects/1/global/backendServices/2';
const [google, stranger] = [1, 2].map(() => generateKeyPairSync('ec', { namedCurve: 'P-256' })) as [
  Pair,
  Pair,
];
type Pair = { readonly publicKey: KeyObject; readonly privateKey: KeyObject };

const callerOf = identityProxy({
  audience,
  access: 'act',
  keys: async () => ({ key1: String(google.publicKey.export({ type: 'spki', format: 'pem' })) }),
});

const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url');

/** A signed JWT like those of Identity-Aware Proxy. `claims` overrides the default claims. */
function assertion(claims: object = {}, { privateKey }: Pair = google): string {
  const now = Math.floor(Date.now() / 1_000);
  const own = {
    iss: 'https://cloud.google.com/iap',
    aud: audience,
    email: 'ada@example.com',
    iat: now,
    exp: now + 600,
  };
  const signed = `${part({ alg: 'ES256', kid: 'key1' })}.${part({ ...own, ...claims })}`;
  return `${signed}.${sign('sha256', Buffer.from(signed), { key: privateKey, dsaEncoding: 'ieee-p1363' }).toString('base64url')}`;
}

const asking = (headers: Readonly<Record<string, string>>) =>
  callerOf({ headers } as unknown as IncomingMessage);

test('a valid IAP assertion yields the user’s email and the configured access', async () => {
  expect(await asking({ 'x-goog-iap-jwt-assertion': assertion() })).toEqual({
    access: 'act',
    name: 'ada@example.com',
  });
});

test('an email header without an IAP assertion grants no access', async () => {
  expect(
    await asking({ 'x-goog-authenticated-user-email': 'accounts.google.com:ada@example.com' }),
  ).toEqual({ access: 'none' });
});

test.each([
  ['for another service', assertion({ aud: '/projects/1/global/backendServices/3' })],
  ['of another issuer', assertion({ iss: 'https://accounts.google.com' })],
  ['that has expired', assertion({ iat: 1, exp: 2 })],
  ['that somebody else has signed', assertion({}, stranger)],
  ['that is not a JWT', 'x.y.z'],
])('an assertion %s is refused', async (_, text) => {
  await expect(asking({ 'x-goog-iap-jwt-assertion': text })).rejects.toThrow();
});
