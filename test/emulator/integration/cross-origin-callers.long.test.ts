import { type IncomingHttpHeaders, type OutgoingHttpHeaders, request } from 'node:http';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type ManualTime, manualTime } from '../../../src/emulator/core/time.ts';
import { type Emulator, startEmulator } from '../../../src/entry/emulator.ts';
import { firestoreClient, pubsubClient } from '../../support/clients/targets.ts';

type Answer = {
  readonly status: number | undefined;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
};

const startedAtMs = Date.UTC(2026, 0, 1);
const topic = 'projects/shop/topics/orders';
const backlog = '{"messages":1}';
let emulator: Emulator<ManualTime>;

/** Sends a request with `node:http`, because `fetch` cannot set the Host and Origin headers. */
function send(
  address: string,
  method: string,
  path: string,
  headers: OutgoingHttpHeaders,
  body = '',
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    request(
      `http://${address}${path}`,
      { method, headers: { ...headers, 'content-length': Buffer.byteLength(body) } },
      async (response) => {
        const chunks: Buffer[] = [];
        for await (const chunk of response) chunks.push(chunk);
        resolve({
          status: response.statusCode,
          headers: response.headers,
          text: Buffer.concat(chunks).toString(),
        });
      },
    )
      .once('error', reject)
      .end(body);
  });
}

const addresses = () => [
  emulator.pubsub.address,
  emulator.firestore.address,
  emulator.tasks.address,
];
const portOf = (address: string) => address.split(':')[1];

beforeAll(async () => {
  emulator = await startEmulator({
    time: manualTime(startedAtMs),
    allowedHosts: ['Emulator.Shop.Example:8085'],
  });
  const pubsub = pubsubClient({ name: 'embedded', address: emulator.pubsub.address }, 'shop');
  const [created] = await pubsub.createTopic('orders');
  await created.createSubscription('orders');
  await created.publishMessage({ data: Buffer.from('paid') });
  const db = firestoreClient(emulator.firestore.address, 'shop');
  await db.doc('orders/17').set({ paid: true });
  await Promise.all([pubsub.close(), db.terminate()]);
});
afterAll(() => emulator.close());

/** Every request that changes state, in a form that a web page's form or script can send. */
const changes = [
  ['POST', '/reset', ''],
  ['POST', '/shutdown', ''],
  ['POST', '/time', '{"advanceMs":1000}'],
  ['PUT', '/faults', '[{"kind":"fail-before"}]'],
  ['POST', '/console/emulator', 'action=emulator.reset'],
  ['DELETE', '/emulator/v1/projects/shop/databases/(default)/documents', ''],
  ['POST', `/v1/${topic}:publish`, '{"messages":[{"data":"eA=="}]}'],
] as const;

/** The headers that a developer's browser sends on behalf of each kind of page. */
const pages = {
  'a page of another site': (address: string) => ({
    host: address,
    origin: 'https://evil.example',
  }),
  'a page on another port of this machine': (address: string) => ({
    host: address,
    origin: 'http://127.0.0.1:3000',
  }),
  'a page without an origin of its own': (address: string) => ({ host: address, origin: 'null' }),
  'a cross-site page that sends only Sec-Fetch-Site': (address: string) => ({
    host: address,
    'sec-fetch-site': 'cross-site',
  }),
  'a page on another port that sends only Sec-Fetch-Site': (address: string) => ({
    host: address,
    'sec-fetch-site': 'same-site',
  }),
  'a page that uses DNS rebinding': (address: string) => {
    const host = `evil.example:${portOf(address)}`;
    return { host, origin: `http://${host}` };
  },
  'a page that rebinds a local network name': (address: string) => {
    const host = `printer:${portOf(address)}`;
    return { host, origin: `http://${host}` };
  },
} satisfies Record<string, (address: string) => OutgoingHttpHeaders>;

describe('a web page that a developer visits', () => {
  test.each(Object.entries(pages))('cannot change the emulator: %s', async (_, headersFor) => {
    for (const address of addresses())
      for (const [method, path, body] of changes) {
        const { status, headers } = await send(address, method, path, headersFor(address), body);
        expect([path, status, headers['access-control-allow-origin']]).toEqual([
          path,
          403,
          undefined,
        ]);
      }
    expect(emulator.pubsub.backlog()).toBe(1);
    expect(emulator.firestore.documentCount()).toBe(1);
    expect(emulator.time.nowMs()).toBe(startedAtMs);
    expect(emulator.faults.roll('fail-before', { resource: topic })).toBeUndefined();
  });

  test('cannot read through DNS rebinding', async () => {
    for (const address of addresses()) {
      const { status, text } = await send(address, 'GET', '/backlog', {
        host: `evil.example:${portOf(address)}`,
      });
      expect(status).toBe(403);
      expect(text).toBe(
        'the host evil.example is not allowed; to allow it, start the emulator with --allow-host evil.example\n',
      );
    }
  });

  test('gets no permission from a CORS preflight', async () => {
    for (const address of addresses()) {
      const asking = {
        host: address,
        origin: 'https://evil.example',
        'access-control-request-method': 'PUT',
      };
      const { status, headers } = await send(address, 'OPTIONS', '/faults', asking);
      expect(status).toBe(403);
      expect(Object.keys(headers).filter((name) => name.startsWith('access-control-'))).toEqual([]);
    }
  });
});

describe('a program reaches the emulator', () => {
  test.each([
    ['by its address', '127.0.0.1:PORT'],
    ['by the name of this machine', 'localhost:PORT'],
    ['by that name in other letter case', 'LocalHost:PORT'],
    ['by a name below localhost', 'pubsub.localhost:PORT'],
    ['by IPv6', '[::1]:PORT'],
    ['through a forwarded port', 'localhost'],
    ['by the name of a container', 'emulator:PORT'],
    ['from a container of Docker Desktop', 'host.docker.internal:PORT'],
    ['by another address of this machine', '172.17.0.1:PORT'],
    ['by a name that was allowed', 'emulator.shop.example:9000'],
  ])('%s', async (_, host) => {
    for (const address of addresses()) {
      const answer = await send(address, 'GET', '/backlog', {
        host: host.replace('PORT', portOf(address) ?? ''),
      });
      expect(answer).toMatchObject({ status: 200, text: backlog });
    }
  });

  test('with a POST from Node’s fetch', async () => {
    const response = await fetch(`http://${emulator.tasks.address}/time`, {
      method: 'POST',
      body: '{"advanceMs":0}',
    });
    expect(response.status).toBe(200);
  });

  test('and a browser reaches the console only by an allowed host name', async () => {
    for (const [host, status] of [
      ['emulator.shop.example:9000', 200],
      ['emulator:9000', 403],
    ] as const)
      expect(
        await send(emulator.pubsub.address, 'GET', '/console/', { host, 'sec-fetch-site': 'none' }),
      ).toMatchObject({ status });
  });

  test('from a same-origin page, and read-only from a cross-site link', async () => {
    const address = emulator.pubsub.address;
    const own = { host: address, origin: `http://${address}`, 'sec-fetch-site': 'same-origin' };
    expect(await send(address, 'POST', '/time', own, '{"advanceMs":0}')).toMatchObject({
      status: 200,
    });
    const link = { host: address, 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'navigate' };
    expect(await send(address, 'GET', '/', link)).toMatchObject({ status: 200, text: 'Ok\n' });
    expect(await send(address, 'POST', '/time', link, '{"advanceMs":0}')).toMatchObject({
      status: 403,
    });
  });
});

test.each(['*', '', 'http://emulator.example', 'a b', 'emulator.example/x'])(
  '%j is refused as an allowed host',
  async (host) => {
    await expect(startEmulator({ allowedHosts: [host] })).rejects.toThrow(
      `the allowed host is "${host}"; it must be one name`,
    );
  },
);
