import { expect, test, vi } from 'vitest';
import { pause } from '../../../src/shared/core/time.ts';
import { runSources } from '../../../src/shared/scheduling/request-driver.ts';
import { createPushSlots } from '../../../src/shared/transports/push-slots.ts';
import { manualSystem } from '../../support/manual-system.ts';

test('a request that is answered begins no more work', async () => {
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
