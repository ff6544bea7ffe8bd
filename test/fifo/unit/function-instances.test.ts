import { describe, expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const upTo = (count: number) => Array.from({ length: count }, (_, index) => index + 1);
/** The interval at which a message that waits for its turn reads the stream's position again. */
const pollMs = 250;

/**
 * Starts four instances of the `fifo` function on a simulated clock. Each push goes to a random
 * instance. Nothing calls the `/sweep` endpoint, and a rejected push is not repeated.
 */
async function instances(variables: Record<string, string>) {
  let state = 1;
  const random = (below: number) => {
    state = (state * 48_271) % 2_147_483_647;
    return state % below;
  };
  const { startFifoFunction, settled, advance, pause } = virtualService({ callMs: 2 });
  const handled: Record<string, number[]> = {};
  const started = upTo(4).map(() =>
    startFifoFunction(variables, async ({ attributes }) => {
      const stream = String(attributes['ptk-stream']);
      handled[stream] = [...(handled[stream] ?? []), Number(attributes['ptk-seq'])];
      await pause(5);
    }),
  );
  const all = await settled(Promise.all(started));
  const unacked = new Set<string>();
  const push = (stream: string, seq: number, instance = random(all.length)) => {
    const key = `${stream}/${seq}`;
    const attributes = {
      'ptk-stream': stream,
      'ptk-seq': `${seq}`,
      'ptk-epoch': '1',
      'ptk-key': key,
    };
    const body = {
      subscription: 'projects/shop/subscriptions/orders',
      message: { messageId: key, data: btoa('x'), attributes },
    };
    unacked.add(key);
    void all[instance]
      ?.push({ headers: {}, body })
      .then(({ status }) => status < 300 && unacked.delete(key));
  };
  return { push, advance, random, handled, unacked };
}

describe.each([
  ['with the default settings', {}],
  ['that hold early messages', { FIFO_HOLD_MS: '5000' }],
  ['that hold early messages, in inbox mode', { FIFO_HOLD_MS: '5000', DEDUP_MODE: 'inbox' }],
])('instances of the fifo function %s', (_, variables) => {
  test('hand a stream over without waiting for a poll or a sweep', async () => {
    const { push, advance, random, handled, unacked } = await instances(variables);
    for (const seq of upTo(30)) {
      push('steady', seq);
      await advance(20);
    }
    await advance(pollMs / 2);
    expect([handled.steady, [...unacked]]).toEqual([upTo(30), []]);

    for (const order of upTo(15)) {
      for (const left = upTo(5); left.length > 0; await advance(random(8)))
        for (const seq of left.splice(random(left.length), 1)) push(`order-${order}`, seq);
      await advance(pollMs - 50);
      expect([handled[`order-${order}`], [...unacked]]).toEqual([upTo(5), []]);
    }
  });

  test('find each other within a poll interval of their first pushes', async () => {
    const { push, advance, handled, unacked } = await instances(variables);
    push('s', 3, 0);
    push('s', 2, 1);
    await advance(5);
    push('s', 1, 2);
    await advance(pollMs - 50);
    expect([handled.s, [...unacked]]).toEqual([upTo(3), []]);
  });
});

test('with SUBSCRIPTION set, a function joins new streams but still waits at an earlier gap', async () => {
  const { startFifoFunction, settled, advance } = virtualService({ callMs: 2 });
  const handled: unknown[] = [];
  const start = (variables: Record<string, string>) =>
    settled(startFifoFunction(variables, async ({ messageId }) => handled.push(messageId)));
  const second = (stream: string) => {
    const attributes = { 'ptk-stream': stream, 'ptk-seq': '2', 'ptk-epoch': '1' };
    const message = { messageId: stream, data: btoa('x'), attributes };
    return { headers: {}, body: { subscription: 'projects/shop/subscriptions/orders', message } };
  };
  await settled((await start({})).push(second('waiting')));
  await advance(60_000);
  const upgraded = await start({ SUBSCRIPTION: 'orders' });
  await settled(upgraded.push(second('new')));
  for (const _ of upTo(12)) {
    await advance(600_000);
    await settled(Promise.resolve(upgraded.commands?.['/sweep']?.()));
  }
  expect(handled).toEqual(['new']);
});
