import { describe, expect, test } from 'vitest';
import { retry } from '../../../src/entry/index.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { collected } from '../../support/data/collected.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const minute = 60_000;
const hour = 60 * minute;
const policyOf = (maxDeliveryAttempts: number) => ({
  hasDeadLetterPolicy: true,
  metadata: {
    deadLetterPolicy: { deadLetterTopic: 'projects/shop/topics/dead', maxDeliveryAttempts },
  },
});

/** A service whose handler fails on the message `a` until `handler.state` changes. */
function failing(ofService: Parameters<typeof virtualService>[0] = {}) {
  const service = virtualService({ callMs: 1, ...ofService });
  const handler = { state: 'fails', runsAtMs: [] as number[], done: [] as string[] };
  const start = async (options = {}, ofConnection = {}) => {
    const worker = service.start({ relay: false, ...ofConnection });
    worker.isStoreDown = 'store' in ofConnection;
    const handle = async ({ key }: { key: string }) => {
      if (key === 'a') handler.runsAtMs.push(service.nowMs());
      if (key === 'a' && handler.state === 'fails') throw new Error('down');
      if (key === 'a' && handler.state === 'crashes') {
        worker.isDead = true;
        await new Promise(() => {});
      }
      handler.done.push(key);
    };
    await service.settled(worker.ptk.subscribe('orders', handle, options));
    return worker;
  };
  const deliver = (key: string, seq?: number) =>
    service.deliver('orders', [
      {
        data: new Uint8Array(1),
        orderingKey: '',
        attributes: {
          'ptk-key': key,
          ...(seq && { 'ptk-stream': 's', 'ptk-epoch': '1', 'ptk-seq': String(seq) }),
        },
      },
    ]);
  return { service, handler, start, deliver };
}

describe('a message that keeps failing', () => {
  test.each([
    ['no option', {}, {}, 25],
    ['retry: {}', { retry: {} }, {}, 25],
    ['a lower dead-letter policy', {}, policyOf(5), 25],
    ['a higher dead-letter policy', {}, policyOf(27), 27],
    ['its own limit beside a policy', { retry: { attempts: 3 } }, policyOf(27), 3],
  ])('with %s waits in the database', async (_, options, ofService, attempts) => {
    const { service, handler, start, deliver } = failing(ofService);
    const { ptk } = await start(options);
    await deliver('a');
    await service.advance(16 * hour);
    expect([handler.runsAtMs.length, service.nacked]).toEqual([attempts, []]);
    expect(await service.settled(collected(ptk.deadLetters.list()))).toMatchObject([
      { key: 'a', reason: 'attempts', attempts },
    ]);
    const [first = 0] = handler.runsAtMs;
    if (attempts === 25) expect(Math.round(((handler.runsAtMs[24] ?? 0) - first) / hour)).toBe(12);
  });

  test('gets its scheduled attempt after the limit has been lowered', async () => {
    const { service, handler, start, deliver } = failing();
    const { ptk } = await start();
    await deliver('a');
    await service.advance(minute);
    await service.settled(ptk.close());
    handler.state = 'succeeds';
    await start({ retry: { attempts: 2 } });
    await service.advance(2 * minute);
    expect(handler.done).toEqual(['a']);
  });

  test('without a database is nacked, and only its failures count', async () => {
    const { service, handler, start, deliver } = failing({ redeliverMs: 1_000, ordering: true });
    const store = memoryRecordStore(service);
    await start({}, { store, deadLetterTopic: 'dead' });
    await deliver('a');
    await service.advance(2 * minute);
    expect(service.nacked.length).toBeGreaterThan(handler.runsAtMs.length);
    expect(handler.runsAtMs.length).toBeLessThanOrEqual(7);
    handler.state = 'succeeds';
    await service.advance(5 * minute);
    expect([handler.done, service.unacked()]).toEqual([['a'], 0]);
  });
});

describe('a stream whose message has failed ten times', () => {
  test.each([
    ['recovers by itself', {}, ['a', 'b']],
    ['stays blocked with retry.attempts', { retry: { attempts: 10 } }, []],
    ['stays blocked with onPoison', { fifo: { onPoison: 'block' } }, []],
  ])('%s', async (_, options, done) => {
    const { service, handler, start, deliver } = failing();
    const { ptk } = await start(options);
    await deliver('a', 1);
    await deliver('b', 2);
    await service.advance(10.5 * minute);
    expect([handler.runsAtMs.length, service.nacked]).toEqual([10, []]);
    expect(await service.settled(ptk.streams.blocked())).toHaveLength(1);
    handler.state = 'succeeds';
    await service.advance(5 * minute);
    expect(handler.done).toEqual(done);
  });

  test('stops retrying once that message crashes its workers', async () => {
    const { service, handler, start, deliver } = failing();
    let worker = await start();
    await deliver('a', 1);
    await service.advance(10.5 * minute);
    handler.state = 'crashes';
    let crashes = 0;
    for (let step = 0; step < 20; step++) {
      await service.advance(5 * minute);
      if (!worker.isDead) continue;
      crashes += 1;
      worker = await start();
    }
    expect(crashes).toBeGreaterThan(1);
    expect(crashes).toBeLessThan(5);
    expect(await service.settled(worker.ptk.streams.blocked())).toHaveLength(1);
  });
});

describe('a push service in which no timer or task runs stored work', () => {
  async function receiving(
    handle: (message: { key: string }) => unknown,
    metadata = {},
    options = {},
  ) {
    const service = virtualService({ callMs: 1, metadata });
    const { ptk } = service.start({ relay: false, cpu: 'requests' });
    const receiver = await service.settled(
      ptk.receive('orders', handle, { token: 'platform', ...options }),
    );
    /** Pushes a message until it is acked, or its subscription would have deleted it. */
    const push = async (id: string, attributes = {}, everyMs = 300, forMs = 10 * minute) => {
      const publishTime = new Date(service.nowMs()).toISOString();
      const message = {
        messageId: id,
        data: btoa(id),
        publishTime,
        attributes: { 'ptk-key': id, ...attributes },
      };
      let deliveries = 0;
      const counted = () => 'deadLetterPolicy' in metadata && { deliveryAttempt: ++deliveries };
      const event = () =>
        receiver.event({ id, specversion: '1.0', data: { message, ...counted() } });
      for (const endMs = service.nowMs() + forMs; service.nowMs() < endMs;) {
        const [sent] = await service.settled(Promise.allSettled([event()]));
        if (sent.status === 'fulfilled') return;
        await service.advance(everyMs);
      }
    };
    return { service, ptk, push };
  }

  test.each([
    ['fails', () => Promise.reject(new Error('down'))],
    ['asks for a delay', () => retry({ delayMs: 2_000 })],
  ])('retries a parked message that %s', async (_, unsuccessful) => {
    const runs: string[] = [];
    const { push } = await receiving(({ key }) =>
      runs.push(key) < 4 && key === 'b' ? unsuccessful() : undefined,
    );
    await push('b', { 'ptk-stream': 's', 'ptk-epoch': '1', 'ptk-seq': '2' });
    await push('a', { 'ptk-stream': 's', 'ptk-epoch': '1', 'ptk-seq': '1' });
    expect(runs).toEqual(['a', 'b', 'b', 'b']);
  });

  const at = (seq: number) => ({ 'ptk-stream': 's', 'ptk-epoch': '1', 'ptk-seq': String(seq) });

  test.each([
    ['that was pushed', 'a', {}],
    ['that was parked', 'b', {}],
    ['whose back-off is short', 'a', { retry: { minMs: 1, maxMs: 1_000 } }],
  ])('retries the head of a blocked stream %s', async (_, failing, options) => {
    const runs: string[] = [];
    const failures = () => runs.filter((key) => key === failing).length;
    const handle = ({ key }: { key: string }) => {
      runs.push(key);
      if (key === failing && failures() < 13) throw new Error('down');
    };
    const { push } = await receiving(handle, {}, options);
    await push('c', at(3));
    await push('b', at(2));
    await push('a', at(1), 20_000, 60 * minute);
    expect([[...new Set(runs)], failures()]).toEqual([['a', 'b', 'c'], 13]);
  });

  test.each([
    [100, ['a', 'b', 'b', 'b', 'b', 'b']],
    [5, ['a', 'b', 'b', 'b']],
  ])('retries a parked message for half of the %i deliveries of a policy', async (most, all) => {
    const runs: string[] = [];
    const handle = ({ key }: { key: string }) => {
      if (runs.push(key) < 6 && key === 'b') throw new Error('down');
    };
    const { push } = await receiving(handle, policyOf(most).metadata);
    await push('b', at(2));
    await push('a', at(1), 20_000);
    expect(runs).toEqual(all);
  });

  test('lets a later message retry a blocked head that has no redelivery left', async () => {
    const done: string[] = [];
    let isDown = true;
    const handle = ({ key }: { key: string }) =>
      key === 'b' && isDown ? Promise.reject(new Error('down')) : void done.push(key);
    const { service, ptk, push } = await receiving(handle, policyOf(20).metadata);
    await push('b', at(2));
    await push('a', at(1), 10 * minute, 4 * hour);
    expect(await service.settled(ptk.streams.blocked())).toHaveLength(1);
    isDown = false;
    await push('c', at(3));
    expect(done).toEqual(['a']);
    await service.advance(10 * minute);
    await push('d', at(4));
    expect(done).toEqual(['a', 'b', 'c', 'd']);
  });

  test('retries the head of a blocked stream although it had a tick long ago', async () => {
    let runs = 0;
    const handle = () => (++runs < 13 ? Promise.reject(new Error('down')) : undefined);
    const { service, ptk, push } = await receiving(handle);
    await service.settled(ptk.tick());
    await service.advance(hour);
    await push('a', at(1), 20_000, 60 * minute);
    expect(runs).toBe(13);
  });

  test('acks the head of a blocked stream once it has ticks', async () => {
    const { service, ptk, push } = await receiving(() => Promise.reject(new Error('down')));
    await service.settled(ptk.tick());
    const startMs = service.nowMs();
    await push('a', at(1), 20_000, 60 * minute);
    expect(service.nowMs() - startMs).toBeLessThan(20 * minute);
    expect(await service.settled(ptk.streams.blocked())).toHaveLength(1);
  });
});
