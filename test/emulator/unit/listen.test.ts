import { expect, test } from 'vitest';
import { listen } from '../../../src/emulator/listen.ts';

test('an emulator does not reuse the port of a closed emulator of its process', async () => {
  // Linux chooses free ports at random, and would repeat a port within this many choices.
  const count = 600;
  const addresses = new Set<string>();
  for (let index = 0; index < count; index++) {
    const server = await listen(() => {}, 0);
    addresses.add(server.address);
    await server.close();
  }
  expect(addresses.size).toBe(count);
});
