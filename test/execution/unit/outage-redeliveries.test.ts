import { describe, expect, test } from 'vitest';
import { envelopeOf } from '../../../src/shared/backends/transports/push.ts';
import { nack } from '../../../src/shared/core/delivery.ts';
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
  // This worker is dead when the messages arrive, so it only uses up their first delivery attempt.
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

describe('a pulled message that needs the database', () => {
  const inStream = (n: number) => ({ 'ptk-stream': 's', 'ptk-epoch': '1', 'ptk-seq': `${n + 1}` });

  function outage(ofService: Parameters<typeof virtualService>[0] = {}) {
    const policy = { hasDeadLetterPolicy: true, ordering: true, redeliverMs: 1_000, metadata };
    const service = virtualService({ ...policy, ...ofService });
    const start = async (handle: (message: Keyed) => unknown, options: object) => {
      const worker = service.start();
      await service.settled(worker.ptk.subscribe('orders', handle, options));
      return worker;
    };
    const nacksOf = (key: string) => service.nacked.filter((one) => one === key).length;
    return { service, start, nacksOf };
  }
  const messageOf = (key: string, attributes = {}, orderingKey = '') => ({
    data: new Uint8Array(1),
    attributes: { 'ptk-key': key, ...attributes },
    orderingKey,
  });

  test.each([
    ['for its ordering key', { onOutage: 'open' }, messageOf('a', {}, 'k')],
    ['for its ordering key in shadow mode', { shadow: true }, messageOf('a', {}, 'k')],
    ['for its stream', { onOutage: 'open' }, messageOf('a', inStream(0))],
    ['for its key', {}, messageOf('a')],
    ['for its transaction', { transaction: true }, messageOf('a')],
  ])('%s keeps its last delivery attempt in an outage', async (_, options, message) => {
    const { service, start, nacksOf } = outage();
    const { handled, handle } = slowHandler(service);
    const worker = await start(handle, options);
    worker.isStoreDown = true;
    await service.deliver('orders', [message]);
    await service.advance(600_000);
    expect([nacksOf('a'), handled]).toEqual([4, []]);
    worker.isStoreDown = false;
    await service.advance(45_000);
    expect([nacksOf('a'), handled, service.unacked()]).toEqual([4, ['a'], 0]);
  });

  test('keeps its last delivery attempt if the outage begins while it waits for its batch', async () => {
    const { service, start, nacksOf } = outage();
    const { handled, handle } = slowHandler(service);
    const options = { batch: { size: 5, waitMs: 900 }, retry: { attempts: 1 } };
    const first = await start(handle, options);
    first.isDead = true;
    await service.deliver('orders', [messageOf('a')]);
    for (let attempt = 2; attempt < 5; attempt++) service.redeliver();
    await service.advance(0);
    const worker = await start(handle, options);
    service.redeliver();
    await service.advance(500);
    worker.isStoreDown = true;
    await service.advance(100_000);
    expect([nacksOf('a'), handled]).toEqual([0, []]);
  });

  test('keeps its last delivery even if the flow control is full', async () => {
    const { service, start, nacksOf } = outage({ maxMessages: 4 });
    (await start(() => {}, {})).isStoreDown = true;
    await service.deliver(
      'orders',
      keys.map((key) => messageOf(key)),
    );
    await service.advance(600_000);
    expect(keys.map(nacksOf)).toEqual(keys.map(() => 4));
  });

  test.each([{}, inStream(0)])('is nacked if its handler has been called: %o', async (more) => {
    const { service, start, nacksOf } = outage();
    await start(() => nack('storeUnavailable'), {});
    await service.deliver('orders', [messageOf('a', more)]);
    await service.advance(20_000);
    expect(nacksOf('a')).toBeGreaterThan(4);
  });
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
