import { describe, expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const closeTimeoutMs = 20_000;

describe.each([
  { delivery: 'pull', stream: undefined },
  { delivery: 'pull', stream: 's' },
  { delivery: 'push', stream: undefined },
  { delivery: 'push', stream: 's' },
])('a handler that finishes in an outage ($delivery, stream: $stream)', ({ delivery, stream }) => {
  /**
   * Sets up a worker whose handler has succeeded during a database outage. The worker has returned
   * the message to Pub/Sub, and keeps trying to record it as handled.
   */
  async function finishedInOutage() {
    const service = virtualService();
    const position = stream && { 'ptk-stream': stream, 'ptk-seq': '1', 'ptk-epoch': '1' };
    const attributes = { 'ptk-key': 'a', ...position };
    const runs: string[] = [];

    const deliverTo = async (worker: ReturnType<typeof service.start>, handle: () => void) => {
      const fifo = { startAt: 1 } as const;
      if (delivery === 'pull') {
        const options = { fifo, pull: { closeTimeoutMs } };
        await service.settled(worker.ptk.subscribe('orders', handle, options));
        await service.deliver('orders', [{ data: Buffer.from('a'), attributes }]);
      } else {
        const options = { fifo, closeTimeoutMs, token: 'platform' } as const;
        const receiver = await service.settled(worker.ptk.receive('orders', handle, options));
        const message = { messageId: '1', data: btoa('a'), attributes };
        receiver.event({ id: '1', specversion: '1.0', data: { message } }).catch(() => {});
      }
      await service.advance(25_000);
    };

    const old = service.start();
    await deliverTo(old, () => {
      runs.push('old');
      old.isStoreDown = true;
    });
    expect(runs).toEqual(['old']);
    return { service, old, runs, deliverTo };
  }

  test('is recorded before close resolves, so the next worker does not run it again', async () => {
    const { service, old, runs, deliverTo } = await finishedInOutage();
    const exited = old.ptk.close().then(() => Object.assign(old, { isDead: true }));
    await service.advance(closeTimeoutMs / 2);
    old.isStoreDown = false;
    await service.settled(exited);

    await service.advance(120_000);
    await deliverTo(service.start(), () => void runs.push('new'));
    expect(runs).toEqual(['old']);
  });

  test('holds up close for closeTimeoutMs at most', async () => {
    const { service, old } = await finishedInOutage();
    const state = { isClosed: false };
    void old.ptk.close().then(() => Object.assign(state, { isClosed: true }));
    await service.advance(closeTimeoutMs - 1);
    expect(state.isClosed).toBe(false);
    await service.advance(1_000);
    expect(state.isClosed).toBe(true);
  });
});
