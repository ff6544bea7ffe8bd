import { describe, expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const timeoutMs = 20_000;
const retry = { attempts: 100, minMs: 1_000, maxMs: 1_000 };

const messagesOf = (prefix: string, count: number, hasStreams = false) =>
  Array.from({ length: count }, (_, n) => ({
    data: new Uint8Array(1),
    attributes: {
      'ptk-key': `${prefix}${n}`,
      ...(hasStreams && { 'ptk-stream': `${prefix}${n}`, 'ptk-epoch': '1', 'ptk-seq': '1' }),
    },
  }));

type Keyed = { readonly key: string };
const keysOf = (input: Keyed | Keyed[]) => [input].flat().map(({ key }) => key);

describe('retries that hang', () => {
  /**
   * @returns how long each of 20 healthy messages waited, while each subscription in `names` also
   * had 12 failing messages
   */
  async function healthyWaits(options: object, hasStreams: boolean, names = ['orders']) {
    const service = virtualService({ connections: 4 });
    const { ptk } = service.start();
    const startedAtMs = new Map<string, number>();
    let hangs = false;
    const handle = async (input: Keyed | Keyed[]) => {
      if (keysOf(input).every((key) => key.startsWith('healthy')))
        for (const key of keysOf(input)) startedAtMs.set(key, service.nowMs());
      else if (hangs) await service.pause(2 * timeoutMs);
      else throw new Error('the downstream service is down');
    };
    for (const name of names) {
      await service.settled(ptk.subscribe(name, handle, { retry, timeoutMs, ...options }));
      await service.deliver(name, messagesOf('failing', 12, hasStreams));
    }
    await service.advance(5_000);
    hangs = true;
    await service.advance(3_000);
    const sentAtMs = service.nowMs();
    await service.deliver('orders', messagesOf('healthy', 20, hasStreams));
    await service.advance(2 * timeoutMs);
    return messagesOf('healthy', 20).map(
      ({ attributes }) => (startedAtMs.get(attributes['ptk-key']) ?? Infinity) - sentAtMs,
    );
  }

  test.each([
    ['a connection', { transaction: true }, false],
    ['a connection to streams', { transaction: true }, true],
    ['a batch call', { batch: { size: 50 } }, false],
    ['a batch call to streams', { batch: { size: 50 } }, true],
    ['a connection to batches', { batch: { size: 5 }, transaction: true }, false],
  ])('leave %s', async (_, options, hasStreams) => {
    expect(Math.max(...(await healthyWaits(options, hasStreams)))).toBeLessThan(3_000);
  });

  test('of two subscriptions leave a connection of their pool', async () => {
    const waits = await healthyWaits({ transaction: true }, false, ['orders', 'refunds']);
    expect(Math.max(...waits)).toBeLessThan(3_000);
  });

  test('hold up the only batch call for one timeout', async () => {
    const waits = await healthyWaits({ batch: { size: 50 }, concurrency: 1 }, false);
    expect(Math.max(...waits)).toBeLessThan(timeoutMs);
  });
});

describe('under a dead-letter policy', () => {
  const metadata = {
    deadLetterPolicy: { deadLetterTopic: 'projects/shop/topics/dead', maxDeliveryAttempts: 5 },
  };

  /**
   * Lets slow handlers work through the messages. The first `kills` workers each die after five
   * seconds.
   */
  async function afterKills(kills: number, options: object, messages: object[]) {
    const service = virtualService({
      connections: 2,
      hasDeadLetterPolicy: true,
      ordering: true,
      metadata,
    });
    const [given, handled] = [new Set<string>(), [] as string[]];
    let handlerMs = 600_000;
    const start = async () => {
      const worker = service.start();
      const handle = async (input: Keyed | Keyed[]) => {
        for (const key of keysOf(input)) given.add(key);
        await service.pause(handlerMs);
        if (!worker.isDead) handled.push(...keysOf(input));
      };
      const leases = { leaseMs: 10_000, storeTimeoutMs: 500 };
      await service.settled(
        worker.ptk.subscribe('orders', handle, { dedup: leases, fifo: leases, ...options }),
      );
      return worker;
    };
    let worker = await start();
    await service.deliver('orders', messages as never);
    for (let kill = 0; kill < kills; kill++) {
      await service.advance(5_000);
      worker.isDead = true;
      await service.advance(15_000);
      worker = await start();
      service.redeliver();
    }
    await service.advance(5_000);
    const held = service.unacked();
    worker.isDead = true;
    handlerMs = 0;
    await service.advance(15_000);
    await start();
    service.redeliver();
    await service.advance(180_000);
    return { held, given: given.size, handled, nacked: service.nacked };
  }

  const sortedKeys = (count: number) =>
    messagesOf('m', count)
      .map(({ attributes }) => attributes['ptk-key'])
      .sort();

  test.each([
    ['a connection', { transaction: true }, false],
    ['a connection in its stream', { transaction: true }, true],
    ['a batch call', { batch: { size: 2 }, concurrency: 1 }, false],
    ['a batch call in its stream', { batch: { size: 2 }, concurrency: 1 }, true],
  ])('a redelivery that waits for %s is stored', async (_, options, hasStreams) => {
    const { held, handled, nacked } = await afterKills(1, options, messagesOf('m', 30, hasStreams));
    // Only the two messages that are running may remain unacked.
    expect(held).toBeLessThanOrEqual(2);
    expect(nacked).toEqual([]);
    expect(handled.sort()).toEqual(sortedKeys(30));
  });

  test('messages behind a running message of their ordering key are stored in time, and keep their order', async () => {
    const messages = messagesOf('m', 10).map((message) => ({ ...message, orderingKey: 'a' }));
    const { held, handled } = await afterKills(2, {}, messages);
    expect(held).toBe(0);
    expect(handled).toEqual(messages.map(({ attributes }) => attributes['ptk-key']));
  });

  test('a redelivery does not wait for its batch to fill', async () => {
    const options = { batch: { size: 50, waitMs: 60_000 } };
    const service = virtualService({ hasDeadLetterPolicy: true, metadata });
    const handled: string[] = [];
    const subscribe = (worker: ReturnType<typeof service.start>) =>
      service.settled(
        worker.ptk.subscribe('orders', (batch: Keyed[]) => void handled.push(...keysOf(batch)), {
          ...options,
          dedup: { leaseMs: 10_000, storeTimeoutMs: 500 },
        }),
      );
    const first = service.start();
    await subscribe(first);
    await service.deliver('orders', messagesOf('m', 3));
    await service.advance(1_000);
    first.isDead = true;
    await service.advance(15_000);
    await subscribe(service.start());
    service.redeliver();
    await service.advance(2_000);
    expect(handled.sort()).toEqual(sortedKeys(3));
  });
});
