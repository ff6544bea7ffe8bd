import { expect, onTestFinished, test } from 'vitest';
import { startPaymentApi } from '../../examples/shop/local/payment-api.ts';

test('chance never fails a retry, which could be the last attempt after an outage', async () => {
  const api = await startPaymentApi(() => 0);
  onTestFinished(() => api.close());
  const statusOf = async (order: string) => {
    const body = JSON.stringify({ order, cents: 1 });
    return (await fetch(`${api.url}/billing/charges`, { method: 'POST', body })).status;
  };
  const endOutage = api.inject(() => 'unavailable');
  expect(await statusOf('a')).toBe(503);
  endOutage();
  expect([await statusOf('a'), await statusOf('b'), await statusOf('b')]).toEqual([200, 503, 200]);
});
