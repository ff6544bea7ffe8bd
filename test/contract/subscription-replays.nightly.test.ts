import { expect, test, vi } from 'vitest';
import { silentLog } from '../../src/testing/doubles.ts';
import { connections } from '../support/connected.ts';

// Only in production mode, and in real time, does a replay wait before its seek.
const { connectedAnew } = connections({ production: true });

test('a replay fails if a later replay replaces it before it returns', async () => {
  const requested = Promise.withResolvers<void>();
  const info = vi.fn((_, text) => text.startsWith('replay requested') && requested.resolve());
  const ptk = await connectedAnew({ create: true, log: { ...silentLog, info } });
  await ptk.pubsub.createTopic('orders');
  await ptk.pubsub.createSubscription('orders', 'crm', { retainAckedMessages: true });
  const replay = (agoMs: number) =>
    ptk.subscriptions.replay('crm', { from: Date.now() - agoMs }).then(
      () => 'replayed',
      ({ code }) => code,
    );
  const first = replay(3_600_000);
  await requested.promise;
  expect(await Promise.all([first, replay(60_000)])).toEqual(['IN_PROGRESS', 'replayed']);
});
