import { getEventListeners, once } from 'node:events';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { type Context, createIdempotent, retry } from '../../../src/entry/index.ts';
import { nack } from '../../../src/shared/core/delivery.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { collected } from '../../support/data/collected.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const untilAborted = (_: unknown, { signal }: Context) =>
  once(signal, 'abort').then(() => Promise.reject(new Error('the request was aborted')));
const hang = () => new Promise<void>(() => {});

describe.each([undefined, 'order'])('stream: %s', (stream) => {
  const message = { key: 'a', text: 'a', stream };

  test.each([
    ['timeoutMs', { timeoutMs: 5_000 }, 0],
    ['a lease that expires in an outage', {}, 61_000],
  ])('external effects are reconciled after an abort by %s', async (_, options, outageMs) => {
    const service = virtualService({ redeliverMs: 10_000 });
    const worker = service.start();
    const handle = vi.fn(untilAborted);
    const reconcile = vi.fn(async () => 'done' as const);
    await service.settled(
      worker.ptk.subscribe('orders', handle, { ...options, effects: 'external', reconcile }),
    );
    await service.settled(worker.ptk.publish('orders', message));
    await service.advance(1_000);
    worker.isStoreDown = true;
    await service.advance(outageMs);
    worker.isStoreDown = false;
    await service.advance(300_000);
    expect([handle.mock.calls.length, reconcile.mock.calls.length]).toEqual([1, 1]);
    expect(service.unacked()).toBe(0);
  });

  /** Replaces the worker three times while `handle` runs, and then starts a handler that succeeds. */
  async function deployThreeTimes(
    handle: (message: unknown, context: Context) => unknown,
    options: object,
  ) {
    const service = virtualService();
    const attempts: unknown[] = [];
    for (let deploy = 0; deploy <= 3; deploy++) {
      const worker = service.start();
      const counting: typeof handle = (input, context) => {
        attempts.push(context.attempt);
        return deploy < 3 ? handle(input, context) : undefined;
      };
      await service.settled(
        worker.ptk.subscribe('orders', counting, { ...options, fifo: { onPoison: 'deadLetter' } }),
      );
      if (deploy === 0) await service.settled(worker.ptk.publish('orders', message));
      else service.redeliver();
      await service.advance(5_000);
      await service.settled(worker.ptk.close());
      worker.isDead = true;
      await service.advance(70_000);
    }
    const letters = await service.settled(collected(service.start().ptk.deadLetters.list()));
    return { attempts, dead: letters.map(({ reason }) => reason) };
  }

  describe.each([{}, { transaction: true }, { batch: { size: 2 } }])(
    'a handler that ignores a shutdown, with %j',
    (mode) => {
      test('uses no attempt', async () => {
        const result = await deployThreeTimes(hang, { ...mode, retry: { attempts: 2 } });
        expect(result).toEqual({ attempts: [1, 1, 1, 1], dead: [] });
      });

      test('does not run twice under a limit of one attempt', async () => {
        const result = await deployThreeTimes(hang, { ...mode, retry: { attempts: 1 } });
        expect(result).toEqual({ attempts: [1], dead: ['attempts'] });
      });
    },
  );

  test.each<[string, (message: unknown, context: Context) => unknown]>([
    ['ignores the shutdown', hang],
    [
      'turns the abort into a retry',
      (...call) => untilAborted(...call).catch(() => retry({ delayMs: 1 })),
    ],
  ])('external effects are not repeated if the handler %s', async (_, handle) => {
    const result = await deployThreeTimes(handle, { effects: 'external' });
    expect(result).toEqual({ attempts: [1], dead: ['abandoned'] });
  });

  test('deploys use no attempt if reconcile finds that the effect has not happened', async () => {
    const options = {
      effects: 'external',
      reconcile: async () => 'runAgain',
      retry: { attempts: 2 },
    };
    expect(await deployThreeTimes(untilAborted, options)).toEqual({
      attempts: [1, 1, 1, 1],
      dead: [],
    });
  });

  test('a message uses no delivery attempts while it waits for reconcile', async () => {
    const service = virtualService({ hasDeadLetterPolicy: true, redeliverMs: 1_000 });
    const [old, next] = [service.start(), service.start()];
    const reconcile = vi.fn(async () => 'done' as const);
    const options = { effects: 'external', reconcile } as const;
    await service.settled(old.ptk.subscribe('orders', untilAborted, options));
    await service.settled(old.ptk.publish('orders', message));
    await service.settled(next.ptk.subscribe('orders', untilAborted, options));
    await service.advance(5_000);
    await service.settled(old.ptk.close());
    await service.advance(120_000);
    expect([reconcile.mock.calls.length, service.nacked]).toEqual([1, []]);
  });

  test('an abandoned handler keeps its lease if its interruption cannot be recorded', async () => {
    const service = virtualService({ redeliverMs: 5_000 });
    const [old, next] = [service.start(), service.start()];
    const subscribed = await service.settled(
      old.ptk.subscribe('orders', hang, { pull: { closeTimeoutMs: 1 } }),
    );
    await service.settled(old.ptk.publish('orders', message));
    await service.advance(1_000);
    old.isStoreDown = true;
    void subscribed.close();
    await service.advance(15_000);
    old.isStoreDown = false;
    const handle = vi.fn();
    await service.settled(next.ptk.subscribe('orders', handle));
    await service.advance(180_000);
    expect(handle).not.toHaveBeenCalled();
  });

  test('a listener that a handler leaves behind is not reachable from the worker', async () => {
    // Node retains a combined signal for as long as it has a listener.
    const combine = vi.spyOn(AbortSignal, 'any');
    onTestFinished(() => combine.mockRestore());
    const service = virtualService();
    const { ptk } = service.start();
    const handle = vi.fn((_: unknown, { signal }: Context) =>
      signal.addEventListener('abort', () => {}),
    );
    await service.settled(ptk.subscribe('orders', handle));
    await service.settled(ptk.publish('orders', message));
    await service.advance(5_000);
    expect(handle).toHaveBeenCalledOnce();
    const { calls, results } = combine.mock;
    const signals = [
      ...calls.flatMap(([sources]) => [...sources]),
      ...results.map(({ value }) => value),
    ];
    expect(signals).not.toEqual([]);
    expect(signals.flatMap((signal) => getEventListeners(signal, 'abort'))).toEqual([]);
  });
});

test('a shutdown does not use up the last delivery attempt of a dead-letter policy', async () => {
  const service = virtualService({ hasDeadLetterPolicy: true, redeliverMs: 1_000 });
  const [old, next] = [service.start(), service.start()];
  await service.settled(
    old.ptk.subscribe('orders', (message, context) =>
      message.deliveryAttempt === 5
        ? untilAborted(message, context)
        : Promise.resolve(nack('early')),
    ),
  );
  await service.settled(old.ptk.publish('orders', { key: 'a', text: 'a' }));
  await service.advance(20_000);
  await service.settled(old.ptk.close());
  expect(service.nacked).toHaveLength(4);
  const handle = vi.fn();
  await service.settled(next.ptk.subscribe('orders', handle));
  await service.advance(5_000);
  expect(handle).toHaveBeenCalledOnce();
});

test('createIdempotent does not repeat external effects after aborting their work', async () => {
  const system = manualSystem();
  const runOnce = createIdempotent({
    consumer: 'payments',
    store: memoryRecordStore(system.clock),
    system,
    log: silentLog,
    effects: 'external',
    options: { maxRunMs: 5_000 },
  });
  const first = expect(runOnce('a', (context) => untilAborted('a', context))).rejects.toThrow(
    'aborted',
  );
  await system.time.advance(120_000);
  await first;
  await expect(runOnce('a', async () => {})).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
});
