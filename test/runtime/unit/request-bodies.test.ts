import { request } from 'node:http';
import express from 'express';
import { expect, test } from 'vitest';
import { createApp } from '../../../appengine/app.ts';
import { httpFunction } from '../../../functions/http.ts';
import { createHandler } from '../../../src/console/handler.ts';
import { readUpload } from '../../../src/shared/backends/transports/bodies.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { served } from '../../support/clients/pushes.ts';
import { gate } from '../../support/time/manual-system.ts';

/** Sends the body in chunks, unless the headers declare a length. */
function post(url: string, body: string, headers = {}) {
  const { promise: status, resolve } = Promise.withResolvers<number | undefined>();
  const sent = request(url, { method: 'POST', headers }, (reply) =>
    resolve(reply.resume().statusCode),
  );
  sent.on('error', () => resolve(undefined)).write(body);
  return { status, sent };
}

const functionOf = (push: () => Promise<{ status: number }>) =>
  express().use(httpFunction({ push }));
const unexpected = () => Promise.reject(new Error('the request was accepted'));
const appEngine = () => createApp({ release: unexpected, queues: ['q'], log: silentLog });

test.each([
  ['a function', () => functionOf(unexpected), 16_000_001],
  ['the App Engine app', appEngine, 2_000_001],
  [
    'the console',
    () => createHandler({ open: unexpected, access: unexpected, log: silentLog }),
    65_537,
  ],
])('%s rejects a body above its limit without waiting for it', async (_, listener, length) => {
  const headers = { 'content-length': length, 'x-appengine-queuename': 'q' };
  expect(await post(`${await served(listener())}/tasks/release`, 'x', headers).status).toBe(413);
});

test('a body without a length is rejected at the limit', async () => {
  const url = await served(createHandler({ open: unexpected, access: unexpected, log: silentLog }));
  expect(await post(url, 'x'.repeat(65_537)).status).toBe(413);
});

test.each([undefined, '210003', '0', '5', '300000', '99.5', '-1', 'many'])(
  'a body arrives whole if its declared length is %s',
  async (length) => {
    const chunks = [3, 70_000, 0, 140_000].map((bytes, index) => Buffer.alloc(bytes, index + 1));
    const body = await readUpload({ chunks, length }, 300_000);
    expect(Buffer.concat(chunks).equals(body as Buffer)).toBe(true);
  },
);

test('the App Engine app rejects an unknown caller without waiting for its body', async () => {
  expect(await post(`${await served(appEngine())}/tasks/release`, 'x').status).toBe(403);
});

/** A function whose pushes wait for `finish`. */
async function slowFunction() {
  const finish = gate();
  const seen = { requests: 0, pushes: 0 };
  const app = functionOf(async () => {
    seen.pushes += 1;
    await finish.opened;
    return { status: 204 };
  });
  const url = await served((...call) => {
    seen.requests += 1;
    app(...call);
  });
  const push = (bytes: number) => {
    const { sent, status } = post(url, 'x'.repeat(bytes));
    sent.end();
    return status;
  };
  return { finish, seen, url, push };
}

test('a function reads a large push once aborted uploads have freed the memory', async () => {
  const { finish, seen, url, push } = await slowFunction();
  finish.open();
  const stalled = [1, 2].map(() => post(url, 'x', { 'content-length': 16_000_000 }));
  await expect.poll(() => seen.requests).toBe(2);
  const large = push(200_000);
  await expect.poll(() => seen.requests).toBe(3);
  for (let turn = 0; turn < 5; turn++) expect(await push(1)).toBe(204);
  expect(seen.pushes).toBe(5);
  for (const { sent } of stalled) sent.destroy();
  expect(await large).toBe(204);
});

test('a push without a length takes only its own size while a function handles it', async () => {
  const { finish, seen, push } = await slowFunction();
  const statuses = [1, 2, 3, 4].map(() => push(200_000));
  await expect.poll(() => seen.pushes).toBe(4);
  finish.open();
  expect(await Promise.all(statuses)).toEqual(Array(4).fill(204));
});
