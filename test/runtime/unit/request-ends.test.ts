import { expect, test, vi } from 'vitest';
import { createPushSlots } from '../../../src/shared/backends/transports/push-slots.ts';
import { pause } from '../../../src/shared/core/time.ts';
import { runSources } from '../../../src/shared/execution/scheduling/request-driver.ts';
import { envelope, numbered, push } from '../../support/clients/pushes.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

test('no work starts after a request has been answered', async () => {
  const scope = await createPushSlots(1, manualSystem().clock).inRequest(async (given) => given);
  const work = vi.fn(async () => {});
  await scope.inPlace(work);
  expect(work).not.toHaveBeenCalled();
});

test('a pass whose sweep fails still waits for its retries', async () => {
  const system = manualSystem();
  const events: string[] = [];
  const retries = async () => {
    await pause(system.clock, 1_000);
    return { done: events.push('retried'), failed: 0, more: false };
  };
  const ticking = runSources([
    { runDue: () => Promise.reject(new Error('no index')) },
    { runDue: retries },
  ]).catch((error: Error) => events.push(error.message));
  await system.time.advance(1_000);
  await ticking;
  expect(events).toEqual(['retried', 'no index']);
});

test.each([
  { stream: false, transaction: false },
  { stream: false, transaction: true },
  { stream: true, transaction: false },
  { stream: true, transaction: true },
])('close nacks a push whose handler never ends: %o', async ({ stream, transaction }) => {
  const service = virtualService();
  const worker = service.start();
  const handle = vi.fn(() => new Promise<void>(() => {}));
  const options = { transaction, fifo: { startAt: 1 }, token: 'platform' } as const;
  const receiver = await service.settled(worker.ptk.receive('orders', handle, options as never));
  const onStatus = vi.fn();
  void push(receiver, stream ? numbered(1) : envelope('a')).then(onStatus);
  await service.advance(2_000);
  expect(handle).toHaveBeenCalledOnce();
  // From now on, no database call gets a response, as after the Firestore client is terminated.
  worker.afterCall = () => new Promise(() => {});
  void worker.ptk.close();
  await service.advance(4_000);
  expect(onStatus).not.toHaveBeenCalled();
  await service.advance(8_000);
  expect(onStatus.mock.calls).toEqual([[503]]);
});

test('close runs the cleanup of an abandoned request, so that no timer keeps the process alive', async () => {
  const system = manualSystem();
  const onEnd = vi.fn();
  const slots = createPushSlots(1, system.clock, undefined, (request) => request.finally(onEnd));
  const request = slots.inRequest(() => new Promise(() => {})).catch((error: unknown) => error);
  const closed = slots.close(1_000);
  await system.time.advance(2_000);
  expect([await closed, onEnd.mock.calls.length]).toEqual([1, 1]);
  expect(await request).toMatchObject({ code: 'SERVICE_UNAVAILABLE' });
});
