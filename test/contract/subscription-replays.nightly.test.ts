import { expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../src/connect/connect.ts';
import { startEmulator } from '../../src/entry/emulator.ts';
import { silentLog } from '../../src/testing/doubles.ts';

test('a replay fails if a later replay replaces it before it returns', async () => {
  const requested = Promise.withResolvers<void>();
  const info = vi.fn((_, text) => text.startsWith('replay requested') && requested.resolve());
  // Only in production mode, and in real time, does a replay wait before its seek.
  const emulator = await startEmulator({ production: true });
  onTestFinished(() => emulator.close());
  const ptk = await connect({
    projectId: 'shop',
    emulator,
    create: true,
    log: { ...silentLog, info },
  });
  onTestFinished(() => ptk.close());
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
