import { describe, expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import type { Delivered } from '../../../src/runtime/context/message.ts';
import { collected } from '../../support/data/collected.ts';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew } = connections();

const originTime = { 'ptk-origin-time': '2026-01-01T00:00:00.000Z' };

/** Publishes as a publisher does whose counter was restored from a backup. */
async function publish(ptk: Toolkit, sequence: number, text: string, more: object = originTime) {
  const position = { 'ptk-stream': 's', 'ptk-epoch': '1', 'ptk-seq': String(sequence) };
  const attributes = { 'ptk-key': `v${sequence}`, ...position, ...more };
  await ptk.pubsub.topic('accounts').publishMessage({ data: Buffer.from(text), attributes });
  await ptk.settled();
}

async function subscribed(options: object = {}) {
  const ptk = await connectedAnew();
  const handled: string[] = [];
  const handle = (input: Delivered | Delivered[]) =>
    void handled.push(...[input].flat().map((message) => message.text()));
  await ptk.subscribe('accounts', handle, { fifo: { startAt: 1 }, ...options });
  const letters = async () =>
    (await collected(ptk.deadLetters.list())).map(({ key, reason }) => `${key} ${reason}`);
  return { ptk, handled, letters };
}

describe('a sequence number and key that are reused for other data', () => {
  const batch = { size: 2, waitMs: 0 };
  test.each([
    ['by default', {}, originTime],
    ['in a transaction', { transaction: true }, originTime],
    ['in a batch', { batch }, originTime],
    ['in a batch with a transaction', { batch, transaction: true }, originTime],
    ['if the cursor does not remember the first message', {}, {}],
    ['in a compact stream', {}, { ...originTime, 'ptk-numbered-once': 'true' }],
  ])('are a conflict, which one retry handles: %s', async (_, options, attributes) => {
    const { ptk, handled, letters } = await subscribed(options);
    for (const text of ['20', '20', '5000']) await publish(ptk, 1, text, attributes);
    expect([handled, await letters()]).toEqual([['20'], ['v1 conflict']]);
    await ptk.deadLetters.retry({ subscription: 'accounts', reason: 'conflict' });
    await expect.poll(() => handled).toEqual(['20', '5000']);
  });

  test('are a conflict while the first message is parked', async () => {
    const { ptk, handled, letters } = await subscribed();
    for (const text of ['20', '20', '5000']) await publish(ptk, 2, text);
    await publish(ptk, 1, '10');
    expect([handled, await letters()]).toEqual([['10', '20'], ['v2 conflict']]);
  });

  test('are compared by the fingerprint of the subscription', async () => {
    const { ptk, handled, letters } = await subscribed({
      fingerprint: (message: Delivered) => message.text().trim(),
    });
    for (const sequence of [2, 1])
      for (const text of ['20', ' 20']) await publish(ptk, sequence, text);
    expect([handled, await letters()]).toEqual([['20', '20'], []]);
    await publish(ptk, 1, '5000');
    expect(await letters()).toEqual(['v1 conflict']);
  });
});
