import { expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const otherQueue = { queues: ['projects/shop/locations/here/queues/other'] };

/** A message whose task has not come, and a worker that has found it and lacks the role. */
async function deniedOnce(options: object) {
  const { start, settled, advance, keys, warnings } = virtualService();
  const publisher = start({ relay: false }).ptk;
  await settled(publisher.publish('orders', { key: 'a', text: 'a', delayMs: 60_000 }));
  const denied = Object.assign(start(options), { isDenied: true });
  await settled(denied.ptk.subscribe('parcels', () => {}));
  await advance(70_000);
  expect(warnings).toContainEqual(expect.stringContaining('may not publish to a topic'));
  return {
    start,
    settled,
    advance,
    keys,
    cancel: () => settled(publisher.delays.cancel('orders/a')),
  };
}

test('a denied worker of another service leaves the message pending', async () => {
  const { cancel } = await deniedOnce(otherQueue);
  expect(await cancel()).toBe('cancelled');
});

test("a denied worker of the message's own service records a failed release", async () => {
  const { cancel } = await deniedOnce({});
  expect(await cancel()).toBe('tooLate');
});

test('a worker with the role then publishes the message once', async () => {
  const { start, settled, advance, keys } = await deniedOnce(otherQueue);
  await settled(start().ptk.subscribe('orders', () => {}));
  await advance(400_000);
  expect(keys()).toEqual(['a']);
});

test("a worker publishes another service's message although its permission check fails", async () => {
  const { start, settled, advance, keys, lookUps } = virtualService();
  await settled(
    start({ relay: false }).ptk.publish('orders', { key: 'a', text: 'a', delayMs: 60_000 }),
  );
  await settled(start(otherQueue).ptk.subscribe('parcels', () => {}));
  lookUps.failure = 12;
  await advance(70_000);
  expect(keys()).toEqual(['a']);
});
