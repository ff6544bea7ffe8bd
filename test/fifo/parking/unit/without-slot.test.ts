import { describe, expect, test } from 'vitest';
import { eraseMessages } from '../../../../src/operator/erase/erase.ts';
import { firestoreStore } from '../../../../src/shared/backends/firestore/store.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { virtualService } from '../../../support/setups/memory-runtimes.ts';

type Keyed = { readonly key: string };
type Worker = ReturnType<ReturnType<typeof virtualService>['start']>;

/** Sets up workers whose handler takes `handlerMs[stream]` milliseconds for each message. */
function workersWith(handlerMs: Record<string, number>, connections = 0) {
  let target = 0;
  const route = (pulls: number) => Math.min(target, pulls - 1);
  const service = virtualService({ callMs: 2, hasDeadLetterPolicy: true, connections, route });
  const begun: string[] = [];
  const handle = ({ key }: Keyed) => {
    begun.push(key);
    return service.pause(handlerMs[key.replace(/\d+$/, '')] ?? 0);
  };
  const subscribe = (worker: Worker, options: object, name = 'orders') =>
    service.settled(worker.ptk.subscribe(name, handle, { fifo: { startAt: 1 }, ...options }));
  const start = async (options: object = { concurrency: 1 }) => {
    const worker = service.start();
    return { worker, subscription: await subscribe(worker, options) };
  };
  const send = async (
    to: number,
    stream: string,
    [from, last = from]: number[],
    waitMs = 50,
    name = 'orders',
  ) => {
    target = to;
    const messages = [];
    for (let seq = Number(from); seq <= Number(last); seq++) {
      const position = { 'ptk-stream': stream, 'ptk-epoch': '1', 'ptk-seq': `${seq}` };
      messages.push({
        data: new Uint8Array(1),
        attributes: { 'ptk-key': stream + seq, ...position },
      });
    }
    await service.deliver(name, messages);
    await service.advance(waitMs);
  };
  return { service, begun, subscribe, start, send };
}

function erase({ firestore, clock }: Worker, key: string) {
  const parts = {
    store: firestoreStore(firestore, clock),
    system: { clock, randomId: () => 'erase', random: () => 0.5 },
    log: silentLog,
    publisher: { publish: async () => [] },
    filtersOf: async () => [],
  };
  return eraseMessages(parts, { key }, { isPreview: false });
}

describe('a head that waits for the only slot', () => {
  /**
   * Starts `count` workers. The first worker's only handler slot is taken by a slow message, so
   * `a9`, the next message of stream `a`, has to wait.
   */
  async function behindSlowHandler(count: number) {
    const workers = workersWith({ a: 100, slow: 25_000 });
    const first = await workers.start();
    if (count > 1) await workers.start();
    // A new worker searches for waiting streams for a while. After this time, both have stopped.
    await workers.service.advance(70_000);
    await workers.send(0, 'a', [1, 8], 1_500);
    await workers.send(0, 'slow', [1]);
    await workers.send(0, 'a', [9, 11], 500);
    return { ...workers, ...first };
  }

  test.each(['pause', 'close'] as const)('goes to another worker at a %s', async (stop) => {
    const { service, begun, subscription } = await behindSlowHandler(2);
    void subscription[stop]();
    await service.advance(5_000);
    expect(begun.slice(8)).toEqual(['slow1', 'a9', 'a10', 'a11']);
    expect(service.nacked).toEqual([]);
  });

  test('does not reach the handler once it is erased', async () => {
    const { service, begun, worker } = await behindSlowHandler(1);
    await service.advance(12_000);
    await service.settled(erase(worker, 'a9'));
    await service.advance(30_000);
    expect(begun.slice(8)).toEqual(['slow1', 'a10', 'a11']);
  });
});

test('a head that waits for a connection does not reach the handler once it is erased', async () => {
  const { service, begun, start, send } = workersWith({ a: 100, slow: 25_000 }, 1);
  const { worker } = await start({ transaction: true });
  await send(0, 'a', [1, 8], 1_500);
  await send(0, 'slow', [1]);
  await send(0, 'a', [9, 11], 12_000);
  await service.settled(erase(worker, 'a9'));
  await service.advance(30_000);
  expect(begun.slice(8)).toEqual(['slow1', 'a10', 'a11']);
});

test('a head that is parked while its stream is queued runs, also if another worker has moved the stream', async () => {
  const { service, begun, start, send } = workersWith({ x: 400, y: 1_500, slow: 7_000, z: 500 });
  await start();
  await start();
  await service.advance(70_000);
  await send(1, 'x', [1]);
  await send(0, 'x', [2, 7], 200);
  await send(0, 'slow', [1]);
  await send(1, 'y', [1], 1_400);
  await send(0, 'x', [8, 10], 4_500);
  await send(0, 'x', [11]);
  // Keeps both workers busy, because only an idle worker searches for waiting streams.
  await send(0, 'z', [1, 30]);
  await send(1, 'y', [2, 30], 8_000);
  expect(begun).toContain('x11');
});

test('deliveries that are parked together do not all read the head of their stream', async () => {
  const { service, start, send } = workersWith({});
  const { worker } = await start();
  let headReads = 0;
  worker.afterCall = (what) => (headReads += Number(/^a read of .*ptk-parked/.test(what)));
  await send(0, 'gap', [2, 101], 10_000);
  expect(service.unacked()).toBe(0);
  expect(headReads).toBeLessThan(40);
});

test('a close does not wait for the breaks of its streams', async () => {
  const { service, subscribe, start, send } = workersWith(
    { a: 200, b: 200, c: 200, d: 200, e: 200, f: 200 },
    1,
  );
  const { worker, subscription } = await start({ transaction: true });
  await subscribe(worker, { transaction: true }, 'refunds');
  for (const stream of ['a', 'b', 'c']) await send(0, stream, [1, 40], 10);
  for (const stream of ['d', 'e', 'f']) await send(0, stream, [1, 40], 10, 'refunds');
  await service.advance(9_000);
  const sinceMs = service.nowMs();
  await service.settled(subscription.close());
  expect(service.nowMs() - sinceMs).toBeLessThanOrEqual(1_000);
});

test.each([
  [3, false],
  [12, true],
])('a burst of %d messages on two workers starts a search: %s', async (length, searches) => {
  const { service, start, send } = workersWith({ a: 20 });
  await start({});
  const { worker } = await start({});
  await send(0, 'gap', [2], 70_000);
  await send(0, 'a', [1], 10);
  await send(1, 'a', [2, length], 1_500);
  const reads = worker.reads;
  await service.advance(5_000);
  expect(worker.reads > reads).toBe(searches);
});
