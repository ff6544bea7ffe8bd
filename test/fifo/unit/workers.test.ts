import { describe, expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const upTo = (count: number) => Array.from({ length: count }, (_, index) => index + 1);
/** The interval at which a message that waits for its turn reads the stream's position again. */
const pollMs = 250;

/**
 * Sets up workers on a simulated clock. Each message goes to a random worker, and a nacked message
 * is redelivered after ten seconds.
 */
function fleet(options: object, { seed = 1, handlerMs = 5, ordering = false } = {}) {
  let state = seed;
  const random = (below: number) => {
    state = (state * 48_271) % 2_147_483_647;
    return state % below;
  };
  const service = virtualService({ callMs: 2, redeliverMs: 10_000, route: random, ordering });
  const handled: Record<string, number[]> = {};
  const attempts = new Set<number>();
  const counts = { parked: 0 };
  const meter = { record: (name: string) => void (name === 'ptk.fifo.parked' && counts.parked++) };
  const handle = async (received: never, { attempt = 1 }) => {
    attempts.add(attempt);
    for (const { stream, sequence } of [received].flat())
      handled[stream] = [...(handled[stream] ?? []), sequence];
    await service.pause(handlerMs);
  };
  return {
    advance: service.advance,
    settled: service.settled,
    unacked: service.unacked,
    random,
    handled,
    attempts,
    counts,
    async add() {
      const process = service.start({ meter });
      const { ptk } = process;
      const { pause } = await service.settled(
        ptk.subscribe('orders', handle as never, { fifo: { startAt: 1 }, ...options }),
      );
      return { pause, reads: () => process.reads, close: () => ptk.close() };
    },
    send: (stream: string, sequences: number[], orderingKey = '') =>
      service.deliver(
        'orders',
        sequences.map((seq) => ({
          data: Buffer.from('x'),
          orderingKey,
          attributes: {
            'ptk-stream': stream,
            'ptk-seq': `${seq}`,
            'ptk-epoch': '1',
            'ptk-key': `${stream}/${seq}`,
          },
        })),
      ),
  };
}

const batch = { size: 10, waitMs: 10 };

describe.each([
  ['a plain handler', {}],
  ['transactions', { transaction: true }],
  ['batches', { batch }],
  ['batches in transactions', { batch, transaction: true }],
])('with %s', (_, options) => {
  test('no handover between four workers waits for a poll', async () => {
    const { add, send, advance, handled, random, unacked } = fleet(options);
    for (const _worker of upTo(4)) await add();
    for (const seq of upTo(30)) {
      await send('steady', [seq]);
      await advance(20);
    }
    await advance(pollMs / 2);
    expect(handled.steady).toEqual(upTo(30));

    for (const order of upTo(30)) {
      for (const left = upTo(5); left.length > 0; await advance(random(8)))
        await send(`order-${order}`, left.splice(random(left.length), 1));
      await advance(pollMs - 50);
      expect([handled[`order-${order}`], unacked()]).toEqual([upTo(5), 0]);
    }
  });

  test('new workers find each other within a poll interval', async () => {
    const { add, send, advance, handled } = fleet(options);
    for (const _worker of upTo(4)) await add();
    await send('s', [3, 2]);
    await advance(5);
    await send('s', [1]);
    await advance(pollMs - 50);
    expect(handled.s).toEqual(upTo(3));
  });

  test('a single worker parks no message that arrives out of order, also after a restart', async () => {
    const { add, send, advance, settled, handled, counts } = fleet(options);
    for (const last of [0, 6]) {
      const worker = await add();
      for (const seq of [3, 2, 1, 6, 5, 4]) {
        await send('s', [last + seq]);
        await advance(300);
      }
      await settled(worker.close());
    }
    expect([handled.s, counts.parked]).toEqual([upTo(12), 0]);
  });

  test.each([1, 3])(
    'replacing %i workers under load stalls no stream and uses no attempt',
    async (size) => {
      const all = fleet({ ...options, concurrency: 3 }, { seed: size, handlerMs: 15 });
      const workers = [];
      for (const _worker of upTo(size)) workers.push(await all.add());
      for (const round of upTo(8)) {
        workers.push(await all.add());
        for (const seq of upTo(4))
          for (const stream of 'abcde') await all.send(stream, [4 * (round - 1) + seq]);
        await all.advance(all.random(60));
        void workers.shift()?.close();
        await all.advance(1_500);
        expect(Object.values(all.handled)).toEqual(Array(5).fill(upTo(4 * round)));
      }
      expect([all.attempts, all.unacked()]).toEqual([new Set([1]), 0]);
    },
  );
});

test('the last remaining worker stops parking', async () => {
  const { add, send, advance, settled, counts, handled } = fleet({ batch: { waitMs: 10 } });
  const [first] = [await add(), await add()];
  await send('shared', upTo(20));
  await advance(1_000);
  await settled(first.close());
  expect(counts.parked).toBeGreaterThan(0);
  for (const stream of upTo(11)) {
    await send(`alone-${stream}`, upTo(100));
    await advance(100);
  }
  counts.parked = 0;
  for (const seq of [2, 1]) {
    await send('s', [seq]);
    await advance(100);
  }
  expect([handled.s, counts.parked]).toEqual([[1, 2], 0]);
});

test('a paused worker hands its streams over without a back-off', async () => {
  const { add, send, advance, handled } = fleet({}, { handlerMs: 300 });
  const first = await add();
  await send('s', upTo(4));
  await add();
  first.pause();
  await advance(2_000);
  expect(handled.s).toEqual(upTo(4));
});

test('a closing worker nacks the messages of an ordering key that spans several streams', async () => {
  const { add, send, advance, settled, unacked } = fleet({}, { handlerMs: 300, ordering: true });
  const worker = await add();
  for (const stream of 'abcd') await send(stream, [1], 'customer');
  await advance(100);
  await settled(worker.close());
  expect(unacked()).toBe(3);
});

test('a single worker does not mistake the worker that it replaced for a peer', async () => {
  const { add, send, advance, settled, handled, counts } = fleet({}, { handlerMs: 100 });
  const first = await add();
  await send('s', upTo(4));
  await advance(50);
  await settled(first.close());
  await add();
  await advance(1_000);
  for (const seq of [6, 5]) {
    await send('s', [seq]);
    await advance(300);
  }
  expect([handled.s, counts.parked]).toEqual([upTo(6), 0]);
});

test('parking behind the backlog of another worker costs one read for each message', async () => {
  const { add, send, advance, counts, handled } = fleet({}, { handlerMs: 200 });
  await add();
  await send('s', upTo(10));
  const second = await add();
  const before = second.reads();
  for (const seq of upTo(40)) {
    await send('s', [10 + seq]);
    await advance(20);
  }
  expect(counts.parked).toBeGreaterThan(10);
  expect(second.reads() - before).toBeLessThan(1.5 * counts.parked);
  await advance(12_000);
  expect(handled.s).toEqual(upTo(50));
});

describe('a stream with a parked backlog', () => {
  type Attempt = { readonly attempt: number; readonly signal: AbortSignal };
  type Handle = (
    sequence: number,
    context: Attempt,
    service: ReturnType<typeof virtualService>,
  ) => unknown;
  async function subscribed(handle: Handle, options = {}, settings = {}) {
    const service = virtualService({ callMs: 2, redeliverMs: 100, ...settings });
    const handled: number[] = [];
    const handler = async ({ sequence }: { sequence: number }, context: Attempt) => {
      await handle(sequence, context, service);
      handled.push(sequence);
    };
    await service.settled(service.start().ptk.subscribe('orders', handler as never, options));
    const send = (...sequences: number[]) => sendTo('s', sequences);
    const sendTo = (stream: string, sequences: number[]) =>
      service.deliver(
        'orders',
        sequences.map((seq) => ({
          data: Buffer.from('x'),
          attributes: {
            'ptk-stream': stream,
            'ptk-seq': `${seq}`,
            'ptk-epoch': '1',
            'ptk-key': `${stream}/${seq}`,
          },
        })),
      );
    return Object.assign(service, { handled, send, sendTo });
  }
  const parksAtOnce = { fifo: { startAt: 1, holdMs: 0 } };
  const underPolicy = { hasDeadLetterPolicy: true };
  const failing =
    (seq: number, times: number) =>
    (sequence: number, { attempt }: Attempt) => {
      if (sequence === seq && attempt <= times) throw new Error('down');
    };

  test('does not nack a completed message when the next message fails', async () => {
    const { send, advance, handled, nacked } = await subscribed(
      failing(2, 3),
      parksAtOnce,
      underPolicy,
    );
    await send(2);
    await advance(100);
    await send(1);
    await advance(9_000);
    expect([handled, nacked]).toEqual([[1, 2], []]);
  });

  test('under a dead-letter policy retries after the back-off, without waiting for a sweep', async () => {
    const { send, advance, handled } = await subscribed(failing(1, 2), parksAtOnce, underPolicy);
    await advance(1_000);
    await send(1);
    await advance(5_000);
    expect(handled).toEqual([1]);
  });
});

test('workers of a new subscription join a running stream within seconds', async () => {
  const publish = (key: string) => ptk.publish('orders', { stream: 's', key, text: key });
  const service = virtualService({ callMs: 2, duringCreation: () => publish('during') });
  const { ptk } = service.start({ create: true });
  const handled: string[] = [];
  const handle = ({ key }: { key: string }) => void handled.push(key);
  await service.settled(publish('before'));
  await service.settled(ptk.subscribe('orders', handle, { topic: 'orders', fifo: { holdMs: 0 } }));
  await service.settled(publish('after'));
  await service.advance(8_000);
  expect(handled).toEqual(['after']);
});
