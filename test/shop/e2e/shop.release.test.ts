/** @module-tag git-history */
import { expect, test } from 'vitest';
import { searchSize } from '../../support/runner/seed.ts';
import { testShop } from '../scripts.ts';

const orders = searchSize({ usual: 150, search: 5_000 });

test('all orders survive kills, an upgrade, an outage, bad messages and two restores', {
  timeout: 3_600_000,
}, async () => {
  const { code, output, lastLine } = await testShop('--orders', String(orders));
  // The operator needs seven commands: for two migrations, the outage, two bad messages and two
  // restores.
  expect(lastLine, output).toBe(
    `{"shop":{"orders":${orders},"lost":0,"duplicated":0,"outOfOrder":0,"early":0,"stuck":0,"commands":7}}`,
  );
  expect(code, output).toBe(0);
});
