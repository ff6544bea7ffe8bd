import { expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

test.each([
  [
    'with a wake-up, lets a waiting push go first',
    { endpoint: 'https://orders.example/push' },
    ['running', 'waiting', '3', '4'],
  ],
  ['without a wake-up, runs the parked head at once', {}, ['running', '3', '4', 'waiting']],
])('a push that finds a parked head, %s', async (_, wakeUps, order) => {
  const { start, settled, advance, pause } = virtualService({ callMs: 2 });
  const handled: string[] = [];
  let handlerMs = 20_000;
  const handle = async (message: { text(): string }) => {
    handled.push(message.text());
    await pause(handlerMs);
  };
  const options = { concurrency: 1, fifo: { startAt: 1 }, retry: {}, token: 'platform' } as const;
  const receiver = await settled(start().ptk.receive('orders', handle, { ...options, ...wakeUps }));
  const push = (id: string) => {
    const position = Number(id) > 0 && { 'ptk-stream': 's', 'ptk-seq': id, 'ptk-epoch': '1' };
    const message = { messageId: id, data: btoa(id), attributes: { 'ptk-key': id, ...position } };
    return receiver.event({ id, specversion: '1.0', data: { message } }).catch(() => {});
  };

  // The request of the first message runs out of time before the third message.
  for (const id of ['3', '2', '1']) await settled(push(id));
  expect(handled.splice(0)).toEqual(['1', '2']);

  handlerMs = 200;
  const pushes: Promise<unknown>[] = [];
  for (const id of ['running', '4', 'waiting']) {
    pushes.push(push(id));
    await advance(50);
  }
  await settled(Promise.all(pushes));
  expect(handled).toEqual(order);
});
