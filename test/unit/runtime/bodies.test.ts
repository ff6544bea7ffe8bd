import { createServer, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import express from 'express';
import { afterEach, expect, test } from 'vitest';
import { createByteLimiter } from '../../../src/shared/core/byte-limiter.ts';
import { readWhenAdmitted } from '../../../src/shared/transports/bodies.ts';
import { gate } from '../../support/manual-system.ts';

const large = 'x'.repeat(600_000);
let server: Server | undefined;
afterEach(() => {
  server?.closeAllConnections();
  server?.close();
});

/**
 * A server that has room for one large body at a time; a request is answered when the gate of its
 * path opens.
 */
async function setUp() {
  const room = createByteLimiter(1_000_000);
  const came = new Map<string, ServerResponse>();
  const read: string[] = [];
  const gates = { '/a': gate(), '/b': gate(), '/c': gate() };
  const app = express().use(express.text({ limit: '1mb' }), async ({ path, body }, response) => {
    read.push(`${path} ${String(body).length}`);
    await gates[path as keyof typeof gates]?.opened;
    response.sendStatus(204);
  });
  server = createServer((request, response) => {
    came.set(request.url ?? '', response);
    readWhenAdmitted(request, response, room);
    app(request, response);
  });
  const listening = server;
  await new Promise<void>((resolve) => listening.listen(0, '127.0.0.1', resolve));
  const origin = `http://127.0.0.1:${(listening.address() as AddressInfo).port}`;
  const post = async (path: string, body: string) =>
    (
      await fetch(origin + path, {
        method: 'POST',
        body,
        headers: { 'content-type': 'text/plain' },
      })
    ).status;
  return { came, read, gates, post };
}

test('a large body is read once the one before it is done with, and a small one at once', async () => {
  const { came, read, gates, post } = await setUp();
  const first = post('/a', large);
  await expect.poll(() => read).toEqual(['/a 600000']);
  const second = post('/b', large);
  await expect.poll(() => came.has('/b')).toBe(true);
  for (let turn = 0; turn < 5; turn++) expect(await post('/small', 'x')).toBe(204);
  expect(read.filter((line) => line !== '/small 1')).toEqual(['/a 600000']);
  gates['/a'].open();
  gates['/b'].open();
  expect([await first, await second]).toEqual([204, 204]);
  expect(read).toContain('/b 600000');
});

test('a request whose connection ends while it waits takes no room', async () => {
  const { came, read, gates, post } = await setUp();
  const first = post('/a', large);
  await expect.poll(() => read).toHaveLength(1);
  const second = post('/b', large).catch(() => 'ended');
  await expect.poll(() => came.has('/b')).toBe(true);
  came.get('/b')?.destroy();
  expect(await second).toBe('ended');
  await expect.poll(() => came.get('/b')?.closed).toBe(true);
  gates['/a'].open();
  gates['/c'].open();
  expect([await first, await post('/c', large)]).toEqual([204, 204]);
});
