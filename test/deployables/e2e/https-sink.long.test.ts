import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { createSecureServer } from 'node:http2';
import { type AddressInfo, connect, type Server } from 'node:net';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { post, pushBody, startFunction } from '../../support/processes/deployables.ts';

const pathOf = (name: string) =>
  fileURLToPath(new URL(`../../support/servers/redis-tls/${name}.pem`, import.meta.url));

async function portOf(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** A dedup function whose sink has a certificate for `localhost`, and a proxy that it may use. */
async function deployed(host: string, variables: Record<string, string>, proxyStatus = 200) {
  const seen = { calls: 0, connections: 0, tunnels: [] as unknown[] };
  const [key, cert] = ['named-key', 'named'].map((name) => readFileSync(pathOf(name)));
  const sink = createSecureServer({ key, cert, allowHTTP1: true }, (request, response) => {
    seen.calls += 1;
    const status = request.httpVersion === '1.1' ? 204 : 505;
    request.resume().on('end', () => response.writeHead(status).end());
  }).on('secureConnection', () => seen.connections++);
  const port = await portOf(sink);
  const proxy = createHttpServer().on('connect', ({ headers }, near) => {
    seen.tunnels.push(headers['proxy-authorization']);
    near.on('error', () => {}).write(`HTTP/1.1 ${proxyStatus} Proxy\r\n\r\n`);
    const far = connect(port, '127.0.0.1').on('error', () => {});
    near.pipe(far).pipe(near);
  });
  const dedup = await startFunction('dedup', {
    GOOGLE_CLOUD_PROJECT: 'ptk-https',
    CONSUMER: 'c',
    DEDUP_MODE: 'off',
    SINK: `https://${host}:${port}/`,
    NODE_EXTRA_CA_CERTS: pathOf('named'),
    HTTP_PROXY: `http://me:secret@127.0.0.1:${await portOf(proxy)}`,
    ...variables,
  });
  onTestFinished(dedup.kill);
  const push = async () => (await post(dedup.url, pushBody({ 'ptk-key': 'k' }))) === 204;
  return { seen, push, log: () => JSON.stringify(dedup.log) };
}

const withProxy = { NODE_USE_ENV_PROXY: '1' };

test.each([
  ['directly by default', { NODE_USE_ENV_PROXY: '0' }, []],
  ['through the proxy with NODE_USE_ENV_PROXY', withProxy, [`Basic ${btoa('me:secret')}`]],
  ['directly with no_proxy', { ...withProxy, no_proxy: 'localhost' }, []],
  ['directly with a list in NO_PROXY', { ...withProxy, NO_PROXY: 'other, Localhost' }, []],
  [
    'through the proxy if no_proxy names another port',
    { ...withProxy, no_proxy: 'localhost:1' },
    [`Basic ${btoa('me:secret')}`],
  ],
])('an HTTPS sink is called %s, over one HTTP/1.1 connection', async (_, variables, tunnels) => {
  const { seen, push } = await deployed('localhost', variables);
  expect([await push(), await push()]).toEqual([true, true]);
  expect(seen).toEqual({ calls: 2, connections: 1, tunnels });
});

test.each([
  ['a certificate for another name', '127.0.0.1', 200, 'ERR_TLS_CERT_ALTNAME_INVALID'],
  ['a proxy that refuses', 'localhost', 403, 'UND_ERR_ABORTED'],
])('%s fails the attempt, and the log has the cause', async (_, host, status, code) => {
  const { seen, push, log } = await deployed(host, withProxy, status);
  expect(await push()).toBe(false);
  await expect.poll(log).toContain(code);
  expect(log()).not.toContain('secret');
  expect(seen.calls).toBe(0);
});
