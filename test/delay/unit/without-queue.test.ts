import { expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const hourMs = 3_600_000;
const withoutQueue = { queues: [] };

test('a worker with a queue publishes the delayed messages that were stored without one', async () => {
  const { start, settled, advance, keys } = virtualService();
  const [before, after] = [start(withoutQueue).ptk, start().ptk];
  await settled(after.subscribe('orders', () => {}));
  await settled(before.publish('orders', { key: 'a', text: 'a', delayMs: hourMs }));
  await settled(before.close());
  await advance(hourMs - 60_000);
  expect(keys()).toEqual([]);
  await advance(61_000);
  expect(keys()).toEqual(['a']);
});

test('several workers publish each delayed message once, also if one dies meanwhile', async () => {
  const { start, settled, advance, keys } = virtualService();
  const [dying, publisher] = [start(withoutQueue), start(withoutQueue)];
  // `dying` subscribes last, which makes it the worker responsible for publishing delayed messages.
  for (const { ptk } of [publisher, start(withoutQueue), dying])
    await settled(ptk.subscribe('orders', () => {}));
  const all = Array.from({ length: 12 }, (_, index) => `m${index}`);
  for (const key of all)
    await settled(publisher.ptk.publish('orders', { key, text: key, delayMs: 60_000 }));
  dying.afterCall = (what) => {
    dying.isDead ||= what.startsWith('the write') && what.includes('ptk-delays');
  };
  await advance(5 * 60_000);
  expect(dying.isDead).toBe(true);
  expect(keys().toSorted()).toEqual(all.toSorted());
});
