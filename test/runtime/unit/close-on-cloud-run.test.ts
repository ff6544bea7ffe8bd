import { describe, expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const cloudRun = { K_SERVICE: 'shop' };

describe.each(['pull', 'push'])('with a handler that never ends (%s)', (delivery) => {
  async function started(environment: object, options: { closeTimeoutMs?: number }) {
    const service = virtualService();
    const worker = service.start({ cpu: 'always' }, environment);
    const signals: AbortSignal[] = [];
    const hang = (_: unknown, { signal }: { signal: AbortSignal }) =>
      new Promise<void>(() => signals.push(signal));
    const attributes = { 'ptk-key': 'a' };
    const pull = async () => {
      const subscription = await service.settled(worker.ptk.subscribe('orders', hang, options));
      await service.deliver('orders', [{ data: Buffer.from('a'), attributes }]);
      return subscription;
    };
    const push = async () => {
      const receiver = await service.settled(
        worker.ptk.receive('orders', hang, { ...options, token: 'platform' }),
      );
      const message = { messageId: '1', data: btoa('a'), attributes };
      receiver.event({ id: '1', specversion: '1.0', data: { message } }).catch(() => {});
      return receiver;
    };
    const subscription = await (delivery === 'pull' ? pull() : push());
    await service.advance(1_000);
    return { service, worker, subscription, signals };
  }

  test.each([
    ['subscription', cloudRun, {}, 5_000],
    ['toolkit', cloudRun, {}, 5_000],
    ['subscription', cloudRun, { closeTimeoutMs: 2_000 }, 2_000],
    ['subscription', cloudRun, { closeTimeoutMs: 20_000 }, 20_000],
    ['subscription', {}, {}, 30_000],
  ])('closing the %s with %j and %j waits %i ms', async (closed, environment, options, ms) => {
    const { service, worker, subscription, signals } = await started(environment, options);
    let isClosed = false;
    void (closed === 'toolkit' ? worker.ptk : subscription).close().then(() => (isClosed = true));
    await service.advance(ms - 1);
    expect([signals[0]?.aborted, isClosed]).toEqual([false, false]);
    await service.advance(4_001);
    expect([signals[0]?.aborted, isClosed]).toEqual([true, true]);
  });

  test('closing the subscription and then the toolkit fits ten seconds on Cloud Run', async () => {
    const { service, worker, subscription } = await started(cloudRun, {});
    let isClosed = false;
    void subscription
      .close()
      .then(worker.ptk.close)
      .then(() => (isClosed = true));
    await service.advance(9_999);
    expect(isClosed).toBe(true);
  });
});
