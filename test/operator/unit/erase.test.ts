import { expect, test, vi } from 'vitest';
import { removalPartsOf } from '../../../src/operator/erase/run-erase.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

test('an erasure wakes only the subscription that owns the stored work', async () => {
  const running = ['orders', 'refunds'].map((name) => ({
    consumer: 'billing',
    name: `projects/p/subscriptions/${name}`,
    wakeNow: vi.fn(async () => true),
  }));
  const parts = await removalPartsOf({
    system: manualSystem(),
    config: { projectId: 'p' },
    resources: {},
    store: async () => ({}),
    registry: async () => ({ subscriptions: [] }),
    subscriptions: new Set(running),
  } as never);
  await parts.wake?.({ consumer: 'billing', subscription: 'refunds' });
  expect(running.map(({ wakeNow }) => wakeNow.mock.calls.length)).toEqual([0, 1]);
});
