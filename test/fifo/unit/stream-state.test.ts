import { expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

test.each([{}, { retry: {} }])(
  'a stream is waiting during its back-off, and idle once it has finished: %j',
  async (options) => {
    const service = virtualService({ redeliverMs: 1_000 });
    const { ptk, clock } = service.start();
    let failures = 0;
    const handle = () => (++failures <= 5 ? Promise.reject(new Error('down')) : undefined);
    const status = () => service.settled(ptk.streams.status('orders', 's'));
    await service.settled(ptk.subscribe('orders', handle, options));
    await service.settled(ptk.publish('orders', { key: 'a', text: 'a', stream: 's' }));
    while (failures < 5) await service.advance(1_000);
    await service.advance(1_000);
    const waiting = await status();
    expect(waiting).toMatchObject({ state: 'waiting', attempts: 5 });
    expect(waiting.retryAtMs).toBeGreaterThan(clock.nowMs());
    await service.advance(600_000);
    const { state, last, retryAtMs } = await status();
    expect({ state, last, retryAtMs }).toEqual({ state: 'idle', last: 1, retryAtMs: undefined });
  },
);
