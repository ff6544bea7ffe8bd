import { expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const hour = 3_600_000;
/** Long leases, so that hours pass with few renewals. */
const rarely = { dedup: { leaseMs: hour }, fifo: { leaseMs: hour }, pull: { sweepEveryMs: hour } };

test.each([
  ['without a stream', undefined, {}],
  ['in a stream', 's', {}],
  ['in a stream whose backlog is parked', 's', { fifo: { ...rarely.fifo, holdMs: 0 } }],
])('%s, handlers of 70 minutes run once each, however long they wait', async (_, stream, more) => {
  const service = virtualService({ redeliverMs: 1_000 });
  const { ptk } = service.start();
  const ended: [string, boolean][] = [];
  await service.settled(
    ptk.subscribe(
      'orders',
      async ({ key }, { signal }) => {
        await service.pause(70 * 60_000);
        ended.push([key, signal.aborted]);
      },
      { ...rarely, ...more, concurrency: 1 },
    ),
  );
  const keys = ['a', 'b', 'c'];
  for (const key of keys) await service.settled(ptk.publish('orders', { key, text: key, stream }));
  await service.advance(3.6 * hour);
  expect([ended, service.nacked]).toEqual([keys.map((key) => [key, false]), []]);
});

test.each([0, 2_000])(
  'duplicates of a long run leave their slots, after a pause of %d ms',
  async (pauseMs) => {
    const service = virtualService();
    const { ptk } = service.start();
    const started: string[] = [];
    const handle = ({ key }: { key: string }) =>
      started.push(key) && service.pause(key === 'slow' ? hour : 10);
    const subscribed = await service.settled(
      ptk.subscribe('orders', handle, { ...rarely, concurrency: 2 }),
    );
    const copyOf = (key: string) => ({ data: new Uint8Array(), attributes: { 'ptk-key': key } });
    await service.deliver('orders', ['slow', 'slow'].map(copyOf));
    await service.advance(400);
    if (pauseMs > 0) subscribed.pause();
    await service.advance(pauseMs);
    subscribed.resume();
    await service.advance(100);
    await service.deliver('orders', ['slow', 'quick'].map(copyOf));
    await service.advance(3_000);
    expect([started, service.unacked()]).toEqual([['slow', 'quick'], 3]);
    await service.advance(hour);
    expect([started, service.unacked(), service.nacked]).toEqual([['slow', 'quick'], 0, []]);
  },
);

test('a duplicate that waits without a slot is nacked by a pause, and the run goes on', async () => {
  const service = virtualService();
  const { ptk } = service.start();
  const signals: AbortSignal[] = [];
  const handle = (_: unknown, { signal }: { signal: AbortSignal }) =>
    signals.push(signal) && service.pause(60_000);
  const subscribed = await service.settled(ptk.subscribe('orders', handle));
  const copy = { data: new Uint8Array(), attributes: { 'ptk-key': 'slow' } };
  await service.deliver('orders', [copy, copy]);
  await service.advance(3_000);
  subscribed.pause();
  await service.advance(3_000);
  expect([service.nacked, signals.map(({ aborted }) => aborted)]).toEqual([['slow'], [false]]);
});

test('without timeoutMs, a handler is aborted after a day', async () => {
  const service = virtualService();
  const { ptk } = service.start();
  const signals: AbortSignal[] = [];
  const hang = (_: unknown, { signal }: { signal: AbortSignal }) =>
    new Promise<void>(() => void signals.push(signal));
  await service.settled(ptk.subscribe('orders', hang, rarely));
  await service.settled(ptk.publish('orders', { text: 'a' }));
  await service.advance(23.9 * hour);
  expect(signals.map(({ aborted }) => aborted)).toEqual([false]);
  await service.advance(0.2 * hour);
  expect(signals[0]?.reason.message).toBe('the handler exceeded timeoutMs (86400000 ms)');
});

test.each([
  [600_000, undefined, false],
  [600_001, undefined, true],
  [600_001, 'requests', true],
  [hour, 'always', false],
] as const)('receive with timeoutMs %d and cpu %s is refused: %s', async (timeoutMs, cpu, is) => {
  const pushConfig = { pushEndpoint: 'https://shop.example.com/pubsub' };
  const service = virtualService({ metadata: { pushConfig } });
  const { ptk } = service.start({ cpu });
  const outcome = await service.settled(
    ptk.receive('orders', () => {}, { timeoutMs, token: 'platform' }).then(() => 'ok', String),
  );
  expect(outcome).toMatch(is ? /timeoutMs is 600001.*cpu: 'always'/ : /^ok$/);
});
