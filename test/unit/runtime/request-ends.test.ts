import { expect, test, vi } from 'vitest';
import { createRequestPasses } from '../../../src/runtime/background/request-passes.ts';
import { createControls } from '../../../src/runtime/consume/controls.ts';
import { pause } from '../../../src/shared/core/time.ts';
import { createPushPlaces, type RequestScope } from '../../../src/shared/transports/push-places.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { manualSystem } from '../../support/manual-system.ts';

test('a request that is answered begins no more work', async () => {
  const scope = await createPushPlaces(1, manualSystem().clock).inRequest(async (given) => given);
  const work = vi.fn(async () => {});
  await scope.inPlace(work);
  expect(work).not.toHaveBeenCalled();
});

test('a pass whose sweep fails still waits for its retries', async () => {
  const system = manualSystem();
  const events: string[] = [];
  const deadLetterRetries = (scope: RequestScope) => ({
    system,
    store: {
      async due() {
        await pause(system.clock, 1_000);
        events.push(scope.mayBegin() ? 'may begin' : 'too late');
        return [];
      },
    },
  });
  const consuming = { waits: { start() {}, async open() {} }, sweep: () => Promise.reject(new Error('no index')), deadLetterRetries };
  const parts = { consuming, places: createPushPlaces(1, system.clock), wakes: { nowMs: async () => 0 } };
  const passes = createRequestPasses({ config: { hasDatabase: true }, system, log: silentLog } as never, parts as never);
  const ticking = passes.tick().catch((error: Error) => events.push(error.message));
  await system.time.advance(1_000);
  await ticking;
  expect(events).toEqual(['may begin', 'no index']);
});

test('a handler does not begin once closing has aborted its signal', () => {
  const controls = createControls({ system: manualSystem(), log: silentLog }, 'shipping', undefined);
  const guarded = controls.guard(() => 'ran');
  const call = (signal: AbortSignal) => guarded({ attributes: {} } as never, { signal } as never);
  controls.close();
  expect(call(new AbortController().signal)).toBe('ran');
  expect(call(AbortSignal.abort())).toMatchObject({ kind: 'nack', reason: 'inProgress' });
});
