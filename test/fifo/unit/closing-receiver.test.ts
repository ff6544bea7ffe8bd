import { expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

test.each([
  [
    'with a wake-up, parks the pushes of a stream that have no slot',
    { endpoint: 'https://orders.example/push' },
    'ack',
  ],
  ['without a wake-up, rejects them', {}, 'nack'],
])('a closing receiver, %s', async (_, wakeUps, verdict) => {
  const { start, settled, advance, pause } = virtualService({ callMs: 2 });
  const handled: string[] = [];
  const options = { concurrency: 1, fifo: { startAt: 1 } } as const;
  const handlerOf = (worker: string) => async (message: { text(): string }) => {
    handled.push(`${worker} ${message.text()}`);
    await pause(500);
  };
  const receiver = await settled(
    start().ptk.receive('orders', handlerOf('old'), { ...options, ...wakeUps, token: 'platform' }),
  );
  const push = (id: string, inStream = true) => {
    const position = inStream && { 'ptk-stream': 's', 'ptk-seq': id, 'ptk-epoch': '1' };
    const message = { messageId: id, data: btoa(id), attributes: { 'ptk-key': id, ...position } };
    return receiver.event({ id, specversion: '1.0', data: { message } }).then(
      () => 'ack',
      () => 'nack',
    );
  };

  const pushes = [push('1'), push('2'), push('plain', false)];
  await advance(100);
  const closing = receiver.close();
  await advance(100);
  pushes.push(push('3'));
  await settled(closing);
  pushes.push(push('4'));
  expect(await settled(Promise.all(pushes))).toEqual([verdict, verdict, 'nack', verdict, 'nack']);

  await settled(start().ptk.subscribe('orders', handlerOf('new'), options));
  await advance(2_000);
  expect(handled).toEqual(['old 1', 'new 2', 'new 3']);
});

test('a closing receiver without ticks or wake-ups leaves a parked message to a redelivery, and sets no timer', async () => {
  const { start, settled, advance, pause, documents } = virtualService({ callMs: 2 });
  const handled: string[] = [];
  const handle = async (message: { text(): string }) => {
    handled.push(message.text());
    await pause(500);
  };
  const options = { fifo: { startAt: 1, holdMs: 0 }, token: 'platform' } as const;
  const receive = () => settled(start({ queues: [] }).ptk.receive('orders', handle, options));
  let receiver = await receive();
  const push = (id: string) => {
    const attributes = { 'ptk-key': id, 'ptk-stream': 's', 'ptk-seq': id, 'ptk-epoch': '1' };
    const message = { messageId: id, data: btoa(id), attributes };
    return receiver.event({ id, specversion: '1.0', data: { message } }).then(
      () => 'ack',
      () => 'nack',
    );
  };

  expect(await settled(Promise.all([push('2'), push('3')]))).toEqual(['ack', 'ack']);
  const first = push('1');
  await advance(800);
  await settled(receiver.close());
  expect(await first).toBe('nack');

  receiver = await receive();
  expect(await settled(push('1'))).toBe('ack');
  expect(handled).toEqual(['1', '2', '3']);
  expect(documents.collections.get('ptk-retries')?.size ?? 0).toBe(0);
});
