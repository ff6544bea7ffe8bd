import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { startEmulator } from '../../../src/emulator/server.ts';
import { hangMs } from '../../support/time/until.ts';
import { rawPubsub, worker } from '../support/pubsub-raw.ts';

const patiently = { interval: 1, timeout: hangMs };

/** A push subscription whose endpoint holds each request until the test answers it. */
async function pushing(settings: object = {}) {
  const time = manualTime();
  const emulator = await startEmulator({ production: true, time });
  const held: ServerResponse[] = [];
  const endpoint = createServer((_, response) => held.push(response)).listen(0, '127.0.0.1');
  await once(endpoint, 'listening');
  const raw = rawPubsub({ name: 'embedded', address: emulator.pubsub.address }, 'shop');
  onTestFinished(async () => {
    raw.close();
    await emulator.close();
    endpoint.close().closeAllConnections();
  });
  const pushEndpoint = `http://127.0.0.1:${(endpoint.address() as AddressInfo).port}/`;
  const { topic, subscription } = await worker(raw, { pushConfig: { pushEndpoint }, ...settings });
  const count = (...kinds: string[]) =>
    emulator.pubsub.history().filter(({ kind }) => kinds.includes(kind)).length;
  return {
    time,
    publish: (messages: number) => raw.publish(topic, Array(messages).fill('order')),
    pushes: () => count('delivered'),
    open: () => emulator.pubsub.flow(subscription).unanswered,
    /** Answers the oldest open pushes, and waits until the emulator has seen each answer. */
    async answer(status: number, pushes = 1) {
      for (let index = 0; index < pushes; index++) {
        await expect.poll(() => held.length, patiently).toBeGreaterThan(0);
        const before = count('acked', 'nacked');
        held.shift()?.writeHead(status).end();
        await expect.poll(() => count('acked', 'nacked'), patiently).toBe(before + 1);
      }
    },
  };
}

/** How long the emulator pauses push delivery after three nacks in a row. */
const firstPauseMs = 199;

test('the push window starts at three, grows with acks and shrinks with a nack', async () => {
  const { publish, open, answer } = await pushing();
  await publish(30);
  expect(open()).toBe(3);
  await answer(204, 3);
  expect(open()).toBe(6);
  await answer(500);
  expect(open()).toBe(5);
  await answer(204);
  expect(open()).toBe(4);
});

test.each([
  ['without a retry policy', {}],
  ['with a retry policy', { retryPolicy: { minimumBackoff: { seconds: 600 } } }],
])('nacks pause new messages too, which then go out one by one, %s', async (_, settings) => {
  const { time, publish, pushes, open, answer } = await pushing(settings);
  await publish(3);
  await answer(500, 3);
  await publish(5);
  await time.advance(firstPauseMs - 1);
  expect(pushes()).toBe(3);
  await time.advance(1);
  expect(pushes()).toBe(4);
  await answer(204);
  expect(open()).toBe(0);
  await time.advance(firstPauseMs);
  expect([pushes(), open()]).toEqual([5, 1]);
});

test('a passed ack deadline counts as one nack, before the message is pushed again', async () => {
  const { time, publish, pushes } = await pushing();
  await publish(3);
  await time.advance(10_000 + firstPauseMs - 1);
  expect(pushes()).toBe(3);
  await time.advance(1);
  expect(pushes()).toBe(4);
});

test('a quiet subscription forgets its nacks', async () => {
  const retryPolicy = { minimumBackoff: { seconds: 600 } };
  const { time, publish, open, answer } = await pushing({ retryPolicy });
  await publish(3);
  await answer(500, 3);
  await time.advance(60_000);
  await publish(5);
  await answer(204);
  expect(open()).toBe(2);
});
