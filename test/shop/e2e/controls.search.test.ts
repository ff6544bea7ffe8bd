import { expect, test } from 'vitest';
import { faultNames } from '../check.ts';
import { testShop } from '../scripts.ts';

test('the check counts each kind of damage that the controls do to a shop', {
  timeout: 900_000,
}, async () => {
  const controls = faultNames.flatMap((name) => ['--control', name]);
  const { code, output, lastLine } = await testShop('--orders', '20', ...controls);
  const { shop } = JSON.parse(lastLine);
  // Two orders are stuck: the one that blocks its stream, and the customer's next order.
  expect(shop, output).toMatchObject({ lost: 1, duplicated: 1, outOfOrder: 1, stuck: 2 });
  expect(shop.early, output).toBeGreaterThan(0);
  expect(code).toBe(1);
});
