import { describe, expect, test } from 'vitest';
import { virtualService } from '../../../support/setups/memory-runtimes.ts';

type Keyed = { readonly key: string };

/**
 * Sets up a subscription to which workers can be added. Pub/Sub delivers every message to the first
 * worker.
 */
function fleet(handlerMs: number, options: object, connections = 0) {
  const service = virtualService({ callMs: 2, connections, route: () => 0 });
  const handled: string[] = [];
  const start = async () => {
    const worker = Object.assign(service.start(), { calls: [] as number[] });
    const handle = async (input: Keyed | Keyed[]) => {
      worker.calls.push(service.nowMs());
      await service.pause(handlerMs);
      handled.push(...[input].flat().map(({ key }) => key));
    };
    const all = { fifo: { startAt: 1 }, ...options };
    const subscription = await service.settled(worker.ptk.subscribe('orders', handle, all));
    return Object.assign(worker, { subscription });
  };
  const publish = (streams: number, each: number, from = 1) =>
    service.deliver(
      'orders',
      Array.from({ length: streams * each }, (_, n) => {
        const [stream, seq] = [`s${n % streams}`, `${Math.floor(n / streams) + from}`];
        const position = { 'ptk-stream': stream, 'ptk-epoch': '1', 'ptk-seq': seq };
        return {
          data: new Uint8Array(1),
          attributes: { 'ptk-key': `${stream} ${seq}`, ...position },
        };
      }),
    );
  const sequencesOf = (stream: string) =>
    handled.flatMap((key) => (key.startsWith(`${stream} `) ? Number(key.split(' ')[1]) : []));
  return { service, start, publish, handled, sequencesOf };
}

const inTransaction = { transaction: true };

describe('an added worker', () => {
  test.each([
    ['slots', 400, { concurrency: 2 }, 0, 15],
    ['connections', 1_000, inTransaction, 2, 8],
    ['connections, with quick handlers', 80, inTransaction, 1, 40],
    ['batch calls', 1_000, { batch: { size: 3 }, concurrency: 1 }, 0, 12],
  ])('takes streams that wait for %s', async (_, handlerMs, options, connections, each) => {
    const { service, start, publish, sequencesOf } = fleet(handlerMs, options, connections);
    await start();
    // Each stream's first message is published last, so that the later messages wait in the first
    // worker's memory.
    await publish(6, each - 1, 2);
    await publish(6, 1);
    await service.advance(3_000);
    const added = await start();
    await service.advance(12_000);
    expect(added.calls.length).toBeGreaterThan(2);
    await service.advance(15_000);
    const inOrder = Array.from({ length: each }, (_, n) => n + 1);
    for (let n = 0; n < 6; n++) expect(sequencesOf(`s${n}`)).toEqual(inOrder);
    expect([service.nacked, service.unacked()]).toEqual([[], 0]);
  });

  test('takes more streams after its first minute, when it has finished its share', async () => {
    const { service, start, publish } = fleet(10_000, inTransaction, 1);
    await start();
    await publish(12, 2);
    await service.advance(25_000);
    const added = await start();
    await service.advance(100_000);
    const pausesMs = added.calls.slice(1).map((atMs, n) => atMs - (added.calls[n] ?? 0) - 10_000);
    expect(added.calls.length).toBeGreaterThanOrEqual(8);
    expect(Math.max(...pausesMs)).toBeLessThan(15_000);
  });

  test('that dies leaves a timer, so its stream continues when its lease ends', async () => {
    const { service, start, publish, sequencesOf } = fleet(1_000, { concurrency: 1 });
    await start();
    await publish(3, 15);
    await service.advance(7_000);
    const added = await start();
    await service.advance(8_500);
    added.isDead = true;
    await service.advance(60_000 + 12_000);
    expect(added.calls).not.toEqual([]);
    for (const stream of ['s0', 's1', 's2']) expect(sequencesOf(stream).at(-1)).toBe(15);
  });

  test('leaves a stream with a gap alone, and searches only in its first minute', async () => {
    const { service, start, publish, handled } = fleet(0, {});
    await start();
    await publish(1, 2, 2);
    await service.advance(10_000);
    const added = await start();
    await service.advance(70_000);
    const reads = added.reads;
    await service.advance(120_000);
    expect(handled).toEqual([]);
    expect(added.reads - reads).toBeLessThan(reads / 3);
  });

  test('reads a bounded number of streams in each search', async () => {
    const { service, start, publish } = fleet(0, {});
    await start();
    await publish(300, 1, 2);
    await service.advance(20_000);
    const added = await start();
    const reads = added.reads;
    await service.advance(5_000);
    expect(added.reads - reads).toBeLessThan(150);
  });

  test.each(['pause', 'close'] as const)('takes no stream after %s', async (stop) => {
    const { service, start, publish } = fleet(1_000, inTransaction, 1);
    await start();
    await publish(3, 10);
    await service.advance(10_000);
    const added = await start();
    await service.settled(Promise.resolve(added.subscription[stop]()));
    const reads = added.reads;
    await service.advance(12_000);
    expect(added.calls).toEqual([]);
    if (stop === 'close') expect(added.reads).toBe(reads);
  });
});

test.each([
  ['has its connection', 1, 2],
  ['is the only one to wait for a connection', 3, 2],
])('a slow burst stays in memory if its stream %s', async (_, streams, connections) => {
  const { service, start, publish, handled } = fleet(200, inTransaction, connections);
  await start();
  await publish(streams, 40);
  await service.advance(15_000);
  expect(handled).toHaveLength(streams * 40);
  expect(service.documents.collections.has('ptk-parked')).toBe(false);
});

test('a batch does not wait for a message that another worker has parked meanwhile', async () => {
  let target = 0;
  const service = virtualService({ route: () => target });
  const batches: string[] = [];
  const handle = (all: Keyed[]) => void batches.push(all.map(({ key }) => key).join());
  const options = { batch: { size: 3, waitMs: 10_000 }, fifo: { startAt: 1 } };
  for (let n = 0; n < 2; n++)
    await service.settled(service.start().ptk.subscribe('orders', handle, options));
  const send = async (worker: number, ...sequences: number[]) => {
    target = worker;
    const messageOf = (seq: number) => ({
      data: new Uint8Array(1),
      attributes: { 'ptk-key': `${seq}`, 'ptk-stream': 's', 'ptk-epoch': '1', 'ptk-seq': `${seq}` },
    });
    await service.deliver('orders', sequences.map(messageOf));
    await service.advance(1_000);
  };
  await send(1, 1, 2, 3);
  await send(0, 4, 6);
  await send(1, 5);
  expect(batches).toEqual(['1,2,3', '4,5,6']);
});

test("another worker's batch run finds several batches parked before the next poll", async () => {
  let target = 0;
  const service = virtualService({ callMs: 1, route: () => target });
  const options = { batch: { size: 50 }, fifo: { startAt: 1 } };
  for (let n = 0; n < 2; n++)
    await service.settled(
      service.start().ptk.subscribe('orders', () => service.pause(400), options),
    );
  const send = async (worker: number, from: number, length: number, waitMs: number) => {
    target = worker;
    const messageOf = (_: unknown, index: number) => {
      const seq = `${from + index}`;
      const attributes = { 'ptk-key': seq, 'ptk-stream': 's', 'ptk-epoch': '1', 'ptk-seq': seq };
      return { data: new Uint8Array(1), attributes };
    };
    await service.deliver('orders', Array.from({ length }, messageOf));
    await service.advance(waitMs);
  };
  await send(0, 1, 50, 100);
  await send(1, 51, 550, 200);
  expect(service.documents.collections.get('ptk-parked')?.size).toBe(350);
});
