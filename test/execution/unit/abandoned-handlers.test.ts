import { describe, expect, test, vi } from 'vitest';
import { envelope, numbered, push } from '../../support/clients/pushes.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const hang = () => new Promise<void>(() => {});
const pushOptions = { fifo: { startAt: 1 }, token: 'platform' } as const;

describe.each([
  { name: 'without a stream', stream: undefined, body: envelope('a') },
  { name: 'in a stream', stream: 'account', body: numbered(1) },
])('$name', ({ stream, body }) => {
  describe.each(['pull', 'push'])('by %s', (transport) => {
    test.each([
      { failures: 0, options: {} },
      { failures: 0, options: { timeoutMs: 600_000 } },
      { failures: 0, options: { transaction: true } },
      { failures: 1, options: { retry: { attempts: 3, minMs: 20_000 } } },
    ])('no timer keeps the process alive after close: %j', async ({ failures, options }) => {
      const service = virtualService({ redeliverMs: 1_000 });
      const { ptk, timers } = service.start({ cpu: 'always' });
      const handle = vi.fn(hang);
      if (failures > 0) handle.mockRejectedValueOnce(new Error('down'));
      if (transport === 'pull') {
        await service.settled(ptk.subscribe('orders', handle, options as never));
        await service.settled(ptk.publish('orders', { key: 'a', text: 'a', stream }));
      } else {
        const receiving = ptk.receive('orders', handle, { ...pushOptions, ...options } as never);
        void push(await service.settled(receiving), body);
      }
      await service.advance(35_000);
      expect(handle).toHaveBeenCalledTimes(failures + 1);
      await service.settled(ptk.close());
      await service.advance(1_000);
      expect(timers.size).toBe(0);
      await service.advance(70_000);
      expect(timers.size).toBe(0);
    });
  });

  /** The handler hangs in the first of two workers, and the second has stored a duplicate. */
  async function withStoredDuplicate() {
    const service = virtualService({ metadata: { ackDeadlineSeconds: 600 } });
    const [first, second] = [service.start({ cpu: 'always' }), service.start({ cpu: 'always' })];
    const result = Promise.withResolvers<void>();
    const handleDuplicate = vi.fn();
    const hanging = first.ptk.receive('orders', () => result.promise, pushOptions);
    void push(await service.settled(hanging), body);
    await service.advance(1_000);
    const other = await service.settled(second.ptk.receive('orders', handleDuplicate, pushOptions));
    expect(await service.settled(push(other, body))).toBe(204);
    return { service, first, finish: result.resolve, handleDuplicate };
  }

  test('an abandoned handler keeps its lease and records success while the database is open', async () => {
    const { service, first, finish, handleDuplicate } = await withStoredDuplicate();
    await service.settled(first.ptk.close());
    await service.advance(1_200_000);
    finish();
    await service.advance(1_200_000);
    expect(handleDuplicate).not.toHaveBeenCalled();
  });

  test.each([
    ['its first write', 0],
    ['a renewal before it', 193_000],
  ])('the process stays alive to record a late result, while %s fails', async (_, outageMs) => {
    const { service, first, finish, handleDuplicate } = await withStoredDuplicate();
    await service.settled(first.ptk.close());
    first.isStoreDown = true;
    await service.advance(outageMs);
    finish();
    for (let ms = 0; ms < 3_000; ms += 10) {
      await service.advance(10);
      expect(first.timers.size).toBeGreaterThan(0);
    }
    first.isStoreDown = false;
    await service.advance(1_200_000);
    expect(handleDuplicate).not.toHaveBeenCalled();
    expect(first.timers.size).toBe(0);
  });

  test('after a crash, a stored duplicate runs within a minute of the end of the lease', async () => {
    const { service, first, handleDuplicate } = await withStoredDuplicate();
    first.isDead = true;
    await service.advance(580_000);
    expect(handleDuplicate).not.toHaveBeenCalled();
    await service.advance(85_000);
    expect(handleDuplicate).toHaveBeenCalledOnce();
  });
});

test('failing renewals do not keep the process alive, even if several overlap', async () => {
  const service = virtualService();
  const worker = service.start({ cpu: 'always' });
  await service.settled(worker.ptk.subscribe('orders', hang));
  for (let n = 0; n < 8; n++) {
    await service.settled(worker.ptk.publish('orders', { key: `k${n}`, text: 'a' }));
    await service.advance(2_500);
  }
  await service.settled(worker.ptk.close());
  worker.isStoreDown = true;
  let idleSeconds = 0;
  for (let second = 0; second < 60; second++) {
    await service.advance(1_000);
    if (worker.timers.size === 0) idleSeconds += 1;
  }
  expect(service.warnings).toContain('lease not renewed');
  // Not all 60 seconds are free of timers, because the simulated store calls use timers too.
  expect(idleSeconds).toBeGreaterThan(50);
});
