import { expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const megabyte = 1_000_000;
const numbered = (stream: string, seq: number) => ({
  'ptk-stream': stream,
  'ptk-seq': String(seq),
  'ptk-epoch': '1',
});

/**
 * Runs the `fifo` function on a simulated clock, and sends its Cloud Tasks tasks back to it. Its
 * destination (the sink) takes `sinkMs` for a large message.
 */
async function deployed({ concurrency = 20, sinkMs = 3_000, hasQueue = true } = {}) {
  const service = virtualService({
    ordering: false,
    metadata: { pushConfig: { pushEndpoint: 'https://fifo.example/' } },
    onTask: ({ body, scheduledForMs }) =>
      void service.pause(Math.max(scheduledForMs - service.nowMs(), 0)).then(() =>
        push({
          headers: { 'x-cloudtasks-taskname': 'wake' },
          body: Buffer.from(body).toString(),
        }),
      ),
  });
  const sink = { bytes: 0, mostBytes: 0, started: [] as string[], attempts: [] as unknown[] };
  const variables = {
    SUBSCRIPTION: 'orders',
    SINK_CONCURRENCY: String(concurrency),
    ...(hasQueue && { TASK_QUEUES: 'projects/shop/locations/here/queues/retries' }),
  };
  const { push, commands } = await service.settled(
    service.startFifoFunction(variables, async ({ messageId, data }, { attempt }) => {
      sink.started.push(messageId);
      sink.attempts.push(attempt);
      sink.bytes += data.length;
      sink.mostBytes = Math.max(sink.mostBytes, sink.bytes);
      if (data.length > 100) await service.pause(sinkMs);
      sink.bytes -= data.length;
    }),
  );
  const send = async (messageId: string, bytes: number, attributes = {}) => {
    const message = { messageId, data: Buffer.alloc(bytes).toString('base64'), attributes };
    const subscription = 'projects/shop/subscriptions/orders';
    return (await push({ headers: {}, body: { message, subscription, deliveryAttempt: 1 } }))
      .status;
  };
  const dueIn = (ms: number) => ({
    'ptk-deliver-at': new Date(service.nowMs() + ms).toISOString(),
  });
  const store = async (...given: Parameters<typeof send>) =>
    expect(await service.settled(send(...given))).toBe(204);
  const sweep = async () => commands?.['/sweep']?.();
  return { settled: service.settled, advance: service.advance, sink, send, store, dueIn, sweep };
}

const names = (count: number) => Array.from({ length: count }, (_, index) => `m${index}`);

test('stored messages that are due together take turns, and a wait beyond one request uses no attempt', async () => {
  const { store, dueIn, advance, sink } = await deployed({ sinkMs: 20_000 });
  const due = dueIn(60_000);
  for (const name of names(3)) await store(name, 6 * megabyte, due);
  await store('largest', 10 * megabyte, due);
  await advance(200_000);
  expect(sink.started.toSorted()).toEqual(['largest', ...names(3)]);
  expect(sink.mostBytes).toBe(10 * megabyte);
  expect(sink.attempts).toEqual([1, 1, 1, 1]);
});

test('stored messages that wait for memory hold up neither pushes nor small stored messages', async () => {
  const { store, send, dueIn, advance, sink } = await deployed({ concurrency: 2, sinkMs: 20_000 });
  const [due, later] = [dueIn(60_000), dueIn(63_000)];
  for (const name of names(3)) await store(name, 6 * megabyte, due);
  await store('small', 1, later);
  await advance(
    Date.parse(later['ptk-deliver-at']) - Date.parse(dueIn(0)['ptk-deliver-at']) + 3_000,
  );
  void send('pushed', 6 * megabyte);
  await advance(1_000);
  expect(sink.started.slice(1)).toEqual(['small', 'pushed']);
});

test.each([
  { concurrency: 20, hasQueue: true },
  { concurrency: 20, hasQueue: false },
  { concurrency: 1, hasQueue: true },
])('parked messages run in order within the memory, and no push is nacked: %o', async (plan) => {
  const { store, send, settled, advance, sweep, sink } = await deployed({ ...plan, sinkMs: 500 });
  const streams = names(16);
  for (const stream of streams)
    for (const seq of [2, 3]) await store(`${stream} ${seq}`, megabyte, numbered(stream, seq));
  const heads = streams.map((stream) => send(`${stream} 1`, 1, numbered(stream, 1)));
  expect(new Set(await settled(Promise.all(heads)))).toEqual(new Set([204]));
  if (!plan.hasQueue) await settled(sweep());
  await advance(25_000);
  for (const stream of streams)
    expect(sink.started.filter((name) => name.startsWith(`${stream} `))).toEqual(
      [1, 2, 3].map((seq) => `${stream} ${seq}`),
    );
  expect(sink.mostBytes).toBeLessThan(13.1 * megabyte);
});

test('a parked message and a stored message share the memory, and the push that finds the parked one does not wait', async () => {
  const { store, dueIn, advance, sink } = await deployed({ sinkMs: 20_000 });
  await store('s 2', megabyte + 1, numbered('s', 2));
  await store('stored', 10 * megabyte, dueIn(10_000));
  await advance(13_000);
  await store('s 1', 1, numbered('s', 1));
  await advance(5_000);
  expect(sink.started).toEqual(['stored', 's 1']);
  await advance(20_000);
  expect(sink.started).toEqual(['stored', 's 1', 's 2']);
});

test('an early message that is too large to park is stored, and not left to the dead-letter policy', async () => {
  const { store, advance, sink } = await deployed();
  await store('second', 1.5 * megabyte, numbered('s', 2));
  await advance(600_000);
  await store('first', 1, numbered('s', 1));
  await advance(90_000);
  expect(sink.started).toEqual(['first', 'second']);
});
