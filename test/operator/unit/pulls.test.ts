import { expect, onTestFinished, test, vi } from 'vitest';
import { OpenCalls } from '../../../src/emulator/pubsub/open-calls.ts';
import {
  decidePulls,
  type EmulatorSubscription,
  restartMs,
} from '../../../src/operator/subscriptions/decide-pulls.ts';
import { readEmulatorSubscriptions } from '../../../src/operator/subscriptions/read-emulator.ts';
import type { RegisteredSubscription } from '../../../src/shared/registry/registry.ts';

const nowMs = 1_000_000;
const topic = 'projects/shop/topics/orders';
const registered = {
  consumer: 'crm',
  name: 'crm',
  topic,
  delivery: 'pull',
  status: 'up',
  service: { project: 'shop' },
} as RegisteredSubscription;
const unpulled: EmulatorSubscription = {
  name: 'projects/shop/subscriptions/crm',
  topic,
  isPush: false,
  backlog: 1,
  openPulls: 0,
  unpulledMs: restartMs,
};
const elsewhere = 'projects/other/subscriptions/crm';

test.each<[string, boolean | undefined, Partial<RegisteredSubscription>, object]>([
  ['without a pull', true, {}, {}],
  ['whose worker may be restarting', false, {}, { unpulledMs: restartMs - 1 }],
  ['of a receiver or a route', false, { delivery: 'push' }, {}],
  ['that now pushes', false, {}, { isPush: true }],
  ['that is paused', false, { pausedSinceMs: 1 }, {}],
  ['whose worker is paused', false, { isWorkerPaused: true }, {}],
  ['that was just resumed', false, { resumedAtMs: nowMs - 1 }, {}],
  ['that was resumed long ago', true, { resumedAtMs: 1 }, {}],
  ['in another project', true, {}, { name: elsewhere }],
  ['with only a namesake', undefined, {}, { name: elsewhere, topic: 'projects/other/topics/t' }],
])('for a subscription %s, isStopped is %s', (_, expected, own, reported) => {
  const pulls = decidePulls({ ...registered, ...own }, [{ ...unpulled, ...reported }], nowMs);
  expect(pulls?.isStopped).toBe(expected);
});

test('the emulator counts the real time since the last open call has ended', () => {
  const now = vi.spyOn(performance, 'now').mockReturnValue(0);
  onTestFinished(() => now.mockRestore());
  const [calls, call] = [new OpenCalls(), { kind: 'stream', end() {} } as const];
  calls.add(call);
  now.mockReturnValue(50);
  expect(calls.emptyMs()).toBe(0);
  calls.delete(call);
  now.mockReturnValue(70);
  expect(calls.emptyMs()).toBe(20);
});

test.each(['Not Found', '{}', '{"subscriptions":[{"name":"a"}]}'])(
  'another emulator that answers %s reports nothing',
  async (body) => {
    const asked = vi.spyOn(globalThis, 'fetch').mockResolvedValue(new Response(body));
    onTestFinished(() => asked.mockRestore());
    const emulators = { pubsub: 'mocked.invalid', firestore: undefined, tasks: undefined };
    expect(await readEmulatorSubscriptions({ emulators, takesShortcuts: true })).toBeUndefined();
  },
);
