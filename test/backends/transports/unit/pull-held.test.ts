import { expect, test } from 'vitest';
import { createHeld } from '../../../../src/shared/backends/transports/pull-held.ts';

/** Ten deliveries of `bytes` each, in a pull that may hold eight messages and 800 bytes. */
function tenHeld(bytes: number) {
  const held = createHeld({ messages: 8, bytes: 800 });
  const message = { data: new Uint8Array(bytes), attributes: {} };
  const all = Array.from({ length: 10 }, () => ({ message }) as never);
  for (const one of all) held.add(one, () => {});
  return { held, all };
}

test.each([
  [1, 6],
  [200, 3],
])('of deliveries of %d bytes, %d may wait', (bytes, count) => {
  const { held, all } = tenHeld(bytes);
  for (const one of all) if (held.hasRoom(one)) held.setAside(one, 'waiting');
  expect(all.map(held.hasRoom)).toEqual(all.map((_, index) => index < count));
  expect(held.withoutSlot()).toBe(count);
});

test('a delivery that is set aside briefly uses no room, and a settled one counts nowhere', () => {
  const { held, all } = tenHeld(1);
  for (const one of all) held.setAside(one, 'briefly');
  expect([held.withoutSlot(), all.every(held.hasRoom)]).toEqual([10, true]);
  for (const one of all) {
    held.remove(one);
    held.setAside(one, 'waiting');
  }
  expect([held.withoutSlot(), held.all]).toEqual([0, { messages: 0, bytes: 0 }]);
});
