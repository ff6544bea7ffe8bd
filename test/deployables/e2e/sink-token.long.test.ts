import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { post, pushBody, startFunction } from '../../support/processes/deployables.ts';
import { startIdTokenMetadata } from '../../support/servers/id-token-metadata.ts';

const audience = 'https://orders-1.europe-west1.run.app';
const email = 'ptk-dedup@shop.iam.gserviceaccount.com';

test('the function sends a cached OIDC token to its sink, and to nothing else', async () => {
  /** How long the next token is valid; `undefined` while the metadata server has none. */
  let validSeconds: number | undefined;
  const requested: string[] = [];
  const tokens: string[] = [];
  const metadata = await startIdTokenMetadata((aud) => {
    requested.push(aud);
    if (validSeconds === undefined) return undefined;
    const claims = { aud, email, exp: Math.floor(Date.now() / 1_000) + validSeconds };
    const payload = Buffer.from(JSON.stringify(claims)).toString('base64url');
    tokens.push(`e30.${payload}.signature-${tokens.length}`);
    return tokens.at(-1);
  });
  onTestFinished(metadata.close);

  let status = 204;
  const calls: string[] = [];
  const sink = createServer((request, response) => {
    calls.push(`${request.url} ${request.headers.authorization}`);
    response.writeHead(status, { location: '/elsewhere' }).end();
  });
  await once(sink.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => sink.close().closeAllConnections());

  const { url, log, kill } = await startFunction('dedup', {
    ...metadata.env,
    GOOGLE_CLOUD_PROJECT: 'shop',
    CONSUMER: 'c',
    DEDUP_MODE: 'off',
    SINK: `http://127.0.0.1:${(sink.address() as AddressInfo).port}/orders`,
    SINK_AUDIENCE: audience,
  });
  onTestFinished(kill);
  let count = 0;
  const push = () => post(url, pushBody({}, 'x', String(++count)));
  const failures = () =>
    log.filter(({ message }) => message === 'handler failed').map(({ reason }) => reason);
  const withToken = (index: number) => `/orders Bearer ${tokens[index]}`;
  expect(requested, 'startup needs no token').toEqual([]);

  expect([await push(), calls]).toEqual([500, []]);
  await expect.poll(failures).toEqual([expect.stringContaining(`no OIDC token for ${audience}`)]);

  validSeconds = 240;
  expect([await push(), calls.splice(0)]).toEqual([204, [withToken(0)]]);

  // The first token expires soon, so the next pushes must fetch exactly one new token.
  validSeconds = 3_600;
  expect(await Promise.all([push(), push(), push()])).toEqual([204, 204, 204]);
  expect([await push(), calls.splice(0)]).toEqual([204, Array(4).fill(withToken(1))]);
  expect(requested).toEqual([audience, audience, audience]);

  status = 307;
  expect([await push(), calls.splice(0)]).toEqual([500, [withToken(1)]]);

  status = 403;
  expect(await push()).toBe(500);
  await expect
    .poll(() => failures().at(-1))
    .toContain(`--member=serviceAccount:${email} --role=roles/run.invoker`);
  expect(JSON.stringify(log)).not.toMatch(/signature-|e30\./);
});
