import { expect, test } from 'vitest';
import type { ReceiveOptions } from '../../../src/connect/api.ts';
import { needsDirectives } from '../../../src/runtime/consume/current-directives.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

/** A receiver whose reads of the directives can fail, while its other calls succeed. */
async function receiverWith(options: Pick<ReceiveOptions, 'onOutage' | 'fifo'>, handlerMs = 0) {
  const service = virtualService({ callMs: 2 });
  const worker = service.start();
  const reads = { fail: false };
  worker.afterCall = (what) => {
    if (reads.fail && what.includes('ptk-directives'))
      throw Object.assign(new Error('14 UNAVAILABLE'), { code: 14 });
  };
  const started: string[] = [];
  const handle = async ({ key }: { key: string }) => {
    started.push(key);
    await service.pause(handlerMs);
  };
  const receiver = await service.settled(
    worker.ptk.receive('orders', handle, { ...options, token: 'platform' }),
  );
  const publishTime = new Date(service.nowMs()).toISOString();
  const push = (id: string, attributes = {}) => {
    const message = {
      messageId: id,
      publishTime,
      data: btoa(id),
      attributes: { 'ptk-key': id, ...attributes },
    };
    return receiver.event({ id, specversion: '1.0', data: { message } }).then(
      () => 'ack',
      () => 'nack',
    );
  };
  return {
    operator: service.start().ptk,
    settled: service.settled,
    advance: service.advance,
    reads,
    started,
    push,
  };
}

test('messages wait for as long as the directives cannot be read', async () => {
  const { reads, started, push, settled, advance } = await receiverWith({});
  await settled(push('first'));
  reads.fail = true;
  for (let tries = 0; tries < 4; tries++) {
    await advance(6_000);
    expect(await settled(push('second'))).toBe('nack');
  }
  expect(started).toEqual(['first']);
  reads.fail = false;
  expect([await settled(push('second')), started]).toEqual(['ack', ['first', 'second']]);
});

test("with onOutage: 'open', a message runs although the directives cannot be read", async () => {
  const { reads, started, push, settled, advance } = await receiverWith({ onOutage: 'open' });
  await settled(push('first'));
  reads.fail = true;
  await advance(11_000);
  expect([await settled(push('second')), started]).toEqual(['ack', ['first', 'second']]);
});

test("with onOutage: 'open', an idle receiver reads a pause before its next message", async () => {
  const { operator, started, push, settled, advance } = await receiverWith({ onOutage: 'open' });
  await settled(push('first'));
  await settled(operator.subscriptions.pause('orders'));
  await advance(11_000);
  expect([await settled(push('second')), started]).toEqual(['nack', ['first']]);
});

test.each([
  ['keys in Redis', 'redis', 'lease'],
  ['no deduplication', 'firestore', 'off'],
] as const)(
  'a worker with %s waits for the directives only if it has ever read them',
  (_, keyStore, mode) => {
    const waits = (wasRead: boolean) =>
      needsDirectives(
        { config: { keyStore }, directives: { wasRead: () => wasRead } } as never,
        { mode },
        { attributes: {} } as never,
      );
    expect([waits(false), waits(true)]).toEqual([false, true]);
  },
);

test('a stream starts no parked message once the directives have been unreadable for ten seconds', async () => {
  const { reads, started, push, settled, advance } = await receiverWith(
    { fifo: { startAt: 1, holdMs: 0 } },
    6_000,
  );
  const numbered = (seq: string) =>
    push(seq, { 'ptk-stream': 's', 'ptk-seq': seq, 'ptk-epoch': '1' });
  for (const seq of ['2', '3', '4']) await settled(numbered(seq));
  const first = numbered('1');
  await advance(100);
  reads.fail = true;
  await settled(first);
  await advance(30_000);
  expect(started).toEqual(['1', '2']);
  reads.fail = false;
  await settled(numbered('1'));
  await advance(30_000);
  expect(started).toEqual(['1', '2', '3', '4']);
});
