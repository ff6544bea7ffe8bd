import { expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

/** Eight messages of 6 MB fail once. Their retries then take a minute each. */
async function retryingLargeMessages() {
  const service = virtualService({ callMs: 2 });
  const { ptk } = service.start();
  const calls = { running: 0, most: 0, done: [] as string[] };
  const handle = async ({ key }: { key: string }, { attempt }: { attempt?: number }) => {
    if (key !== 'small') {
      if (attempt === 1) throw new Error('not yet');
      calls.most = Math.max(calls.most, ++calls.running);
      await service.pause(60_000);
      calls.running -= 1;
    }
    calls.done.push(key);
  };
  const subscription = await service.settled(
    ptk.subscribe('orders', handle, { concurrency: 5, retry: { minMs: 5_000, maxMs: 5_000 } }),
  );
  const data = new Uint8Array(6_000_000);
  const send = (key: string, body = data) =>
    service.deliver('orders', [{ data: body, attributes: { 'ptk-key': key } }]);
  for (let n = 0; n < 8; n++) await send(`large-${n}`);
  await service.advance(20_000);
  return { service, subscription, calls, send };
}

test('large retries wait for memory without a slot, also across a pause', async () => {
  const { service, subscription, calls, send } = await retryingLargeMessages();
  await send('small', new Uint8Array(1));
  await service.advance(1_000);
  expect(calls.done).toEqual(['small']);

  subscription.pause();
  await service.advance(90_000);
  expect(calls.done).toHaveLength(4);
  subscription.resume();
  await service.advance(200_000);
  expect([calls.most, new Set(calls.done).size, calls.done.length]).toEqual([3, 9, 9]);
});
