import type { IncomingMessage, ServerResponse } from 'node:http';
import { expect, test, vi } from 'vitest';
import { directHosts } from '../../../src/cli/dev/decide-environment.ts';
import { isLoopbackAddress, parseHost } from '../../../src/cli/dev/decide-host.ts';
import { parseRoutes } from '../../../src/cli/dev/decide-routes.ts';
import { readyLines } from '../../../src/cli/dev/lines.ts';
import { localConsoleRoutes } from '../../../src/cli/dev/local-console.ts';
import type { Emulator } from '../../../src/emulator/server.ts';

// No test in this file opens a socket.

const routeTo = (url: string, host?: string) =>
  parseRoutes({ route: [`orders=${url}`] }, { firestore: 8080 }, host);

test.each(['', '0.0.0.0:8085', 'http://dev'])('--host %j is rejected by name', (value) => {
  expect(() => parseHost(value)).toThrow(`--host is "${value}"; it must be an address`);
});

test.each(['7c0ffee12345', '3com.example', '10.dev.internal', '1e5', 'dev.example.', '_dev'])(
  '--host takes the name %s',
  (name) => expect(parseHost(name)).toBe(name),
);

test.each(['0', '8085', '127.1', '0x0', '256.0.0.1'])('--host %s is no name', (value) => {
  expect(() => parseHost(value)).toThrow(
    `--host is "${value}", which clients read as an IP address`,
  );
});

test("--host takes no single IPv6 address, which Google's Pub/Sub client cannot parse", () => {
  for (const value of ['::1', '[fd00::1]'])
    expect(() => parseHost(value)).toThrow('pass a host name, an IPv4 address, or ::');
  expect(parseHost('[::]')).toBe('::');
});

test('a plain HTTP sink on another host needs --host', () => {
  const url = 'http://billing:8000/';
  expect(() => routeTo(url)).toThrow('pass --host');
  expect(routeTo(url, '127.0.0.1')).toEqual([{ topic: 'orders', url }]);
});

test.each([
  ['0.0.0.0', 'localhost', true],
  ['::', '127.0.0.2', true],
  ['dev', 'dev', true],
  ['127.0.0.1', 'localhost', true],
  ['0.0.0.0', 'billing', false],
  ['127.0.0.2', '127.0.0.1', false],
])("with --host %s, whether %s:8080 is the emulator's own port is %s", (host, name, isOwn) => {
  const parse = expect(() => routeTo(`http://${name}:8080`, host));
  (isOwn ? parse : parse.not).toThrow('pass another --firestore-port');
});

test('only loopback addresses count as loopback clients', () => {
  const loopback = ['127.0.0.1', '127.255.0.2', '::1', '::ffff:127.0.0.1'];
  const others = ['172.17.0.1', '::ffff:10.0.0.127', '128.0.0.1', '0.0.0.0', '::', 'fe80::1'];
  const odd = ['127.example.com', '127::1', '', undefined];
  expect([...loopback, ...others, ...odd].filter(isLoopbackAddress)).toEqual(loopback);
});

test('another client is refused the console whatever its headers say, but not the emulator', () => {
  const headers = { host: 'localhost', 'x-forwarded-for': '127.0.0.1' };
  const request = (url: string) =>
    ({ url, headers, socket: { remoteAddress: '192.0.2.1' } }) as unknown as IncomingMessage;
  const listenerOf = (url: string) => localConsoleRoutes()(request(url), {} as Emulator, []);
  const writeHead = vi.fn(() => ({ end() {} }));
  listenerOf('/console/')?.(request('/console/'), { writeHead } as unknown as ServerResponse);
  expect(writeHead).toHaveBeenCalledWith(403, expect.anything());
  expect(listenerOf('/ready')).toBeUndefined();
});

test('the emulator and plain HTTP sinks are called without a proxy', () => {
  const routes = ['http://billing:8000', 'https://mail.example'].flatMap((url) =>
    routeTo(url, 'dev'),
  );
  expect(directHosts({ PUBSUB_EMULATOR_HOST: 'dev:8085' }, routes)).toBe(
    'localhost,127.0.0.1,[::1],dev,billing',
  );
});

test.each([
  ['0.0.0.0', '127.0.0.1', '# in other containers, replace 127.0.0.1'],
  ['0.0.0.0', '127.0.0.1', '# web console: http://127.0.0.1:8085/console/'],
  ['192.0.2.1', '192.0.2.1', '# web console: run pubsub-toolkit console'],
])('with --host %s, reached at %s, dev prints "%s"', (host, address, line) => {
  expect(readyLines({ PUBSUB_EMULATOR_HOST: `${address}:8085` }, [], host).join()).toContain(line);
});
