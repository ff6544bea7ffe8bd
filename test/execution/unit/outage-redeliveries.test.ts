import { expect, test } from 'vitest';
import { envelopeOf } from '../../../src/shared/backends/transports/push.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const metadata = {
  deadLetterPolicy: { deadLetterTopic: 'projects/shop/topics/dead', maxDeliveryAttempts: 5 },
};
const keys = Array.from({ length: 10 }, (_, n) => `m${n}`);

type Keyed = { readonly key: string };

function slowHandler(service: ReturnType<typeof virtualService>) {
  const handled: string[] = [];
  const handle = async (input: Keyed | Keyed[]) => {
    await service.pause(2_000);
    handled.push(...[input].flat().map(({ key }) => key));
  };
  return { handled, handle };
}

test.each([
  ['a slot', { onOutage: 'open', concurrency: 1 }],
  ['a slot in shadow mode', { shadow: true, concurrency: 1 }],
  ['a batch call', { onOutage: 'open', concurrency: 1, batch: { size: 2 } }],
])('in an outage, a redelivery that waits for %s runs without a nack', async (_, options) => {
  const service = virtualService({ hasDeadLetterPolicy: true, metadata });
  const { handled, handle } = slowHandler(service);
  const messages = keys.map((key) => ({ data: new Uint8Array(1), attributes: { 'ptk-key': key } }));
  // Without a worker, this only uses the first delivery attempt.
  const first = service.start();
  await service.settled(first.ptk.subscribe('orders', handle));
  first.isDead = true;
  await service.deliver('orders', messages);
  const worker = service.start();
  await service.settled(worker.ptk.subscribe('orders', handle, options as never));
  worker.isStoreDown = true;
  service.redeliver();
  await service.advance(120_000);
  expect(service.nacked).toEqual([]);
  expect(handled.sort()).toEqual(keys);
  expect(service.unacked()).toBe(0);
});

test('in an outage, a push at its last delivery attempt keeps waiting for a slot', async () => {
  const service = virtualService({ hasDeadLetterPolicy: true, metadata });
  const { handled, handle } = slowHandler(service);
  const worker = service.start();
  const options = { onOutage: 'open', concurrency: 1, token: 'platform' } as const;
  const receiver = await service.settled(worker.ptk.receive('orders', handle, options));
  worker.isStoreDown = true;
  const push = (key: string) => {
    const message = { ...testMessage(), messageId: key, attributes: { 'ptk-key': key } };
    const subscription = 'projects/shop/subscriptions/orders';
    const body = JSON.stringify(envelopeOf({ ...message, subscription, deliveryAttempt: 5 }));
    return receiver.fetch(new Request('http://localhost/', { method: 'POST', body }));
  };
  const replies = await service.settled(Promise.all(keys.slice(0, 3).map(push)));
  expect(replies.map(({ status }) => status)).toEqual([204, 204, 204]);
  expect(handled.sort()).toEqual(keys.slice(0, 3));
});
