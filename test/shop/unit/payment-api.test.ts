import { execFileSync } from 'node:child_process';
import { expect, onTestFinished, test } from 'vitest';
import { startPaymentApi } from '../../../examples/shop/local/payment-api.ts';

test('random payment failures never hit a retry', async () => {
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

test('connections are accepted while the thread that runs the emulator is busy', async () => {
  const api = await startPaymentApi(() => 1);
  onTestFinished(() => api.close());
  const client = `require('node:http')
    .request(process.argv[1], { method: 'POST', headers: { expect: '100-continue' } })
    .on('continue', () => process.stdout.write('accepted', () => process.exit()))`;
  // This call blocks the thread until the client has exited.
  const output = execFileSync(process.execPath, ['-e', client, api.url], { timeout: 60_000 });
  expect(String(output)).toBe('accepted');
});
