import { v1 } from '@google-cloud/pubsub';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { manualTime } from '../../src/entry/emulator.ts';
import { connections, createSubscription } from '../support/connected.ts';
import { onFirestore } from '../support/database-under-test.ts';
import { storedIn } from '../support/stored-rows.ts';

const { connected, connectedAnew, emulator, tasks, waitingKeys, withQueue } = connections({
  time: manualTime(),
});
const minute = 60_000;
const advance = (ms: number) => emulator().time.advance(ms);

describe('delayed messages without a queue', () => {
  const withoutTasks = (more = {}) => {
    const { CLOUD_TASKS_EMULATOR_HOST: _, ...env } = emulator().env;
    return { ...emulator(), env: { ...env, ...more } } as never;
  };
  async function started() {
    // The advance of time runs no work of a connection that does not relay.
    const ptk = await connectedAnew({ emulator: withoutTasks(), cpu: 'requests', relay: false });
    await createSubscription(ptk, 'calls');
    const tickAfter = async (ms: number) =>
      advance(ms).then(async () => (await ptk.tick()).published);
    return { ptk, tickAfter, keys: () => waitingKeys('calls') };
  }

  test('are published by the first tick after they are due, once, unless they were cancelled or moved', async () => {
    const { ptk, tickAfter, keys } = await started();
    const later = (key: string) => ({ key, id: key, text: key, delayMs: minute });
    await ptk.publish('calls', ['plain', 'cancelled', 'moved'].map(later));
    await ptk.transaction((transaction) => ptk.publish('calls', later('within'), { transaction }));
    expect([
      await ptk.delays.cancel('cancelled'),
      await ptk.delays.reschedule('moved', { delayMs: 40 * 1_440 * minute }),
    ]).toEqual(['cancelled', 'rescheduled']);
    expect([await tickAfter(minute - 1), await tickAfter(1), await tickAfter(minute)]).toEqual([
      0, 2, 0,
    ]);
    expect(keys().sort()).toEqual(['plain', 'within']);
    for (const days of [18, 18, 3]) expect(await tickAfter(days * 1_440 * minute)).toBe(0);
    expect(await tickAfter(1_440 * minute)).toBe(1);
    expect([tasks(), await storedIn(ptk, 'retries').count()]).toEqual([[], 0]);
  });

  test('recur, are tried again after a failure, and are still released once there is a queue', async () => {
    const { ptk, tickAfter, keys } = await started();
    await ptk.delays.schedule('calls', { key: 'often', text: 'a' }, { everyMs: 10 * minute });
    // The client would retry a fault of the emulator until its timeout, in real time.
    const failing = vi
      .spyOn(v1.PublisherClient.prototype, 'publish')
      .mockRejectedValue(new Error('unavailable'));
    onTestFinished(() => failing.mockRestore());
    await advance(10 * minute);
    expect(await ptk.tick()).toMatchObject({ published: 0, failed: 1 });
    failing.mockRestore();
    expect(await tickAfter(2 * minute)).toBe(1);
    await advance(10 * minute);
    const queued = await withQueue.connected({ relay: false });
    await queued.delays.get('opens the queue');
    expect((await queued.tick()).published).toBe(1);
    expect([keys().length, tasks().length]).toEqual([2, 1]);
  });

  test('are published by the timer of any process that has CPU', async () => {
    const publisher = await connectedAnew({ emulator: withoutTasks() });
    await createSubscription(publisher, 'calls');
    await publisher.publish('calls', { key: 'a', text: 'a', delayMs: minute });
    await publisher.close();
    await connected({ emulator: withoutTasks() });
    await advance(minute - 1);
    expect(waitingKeys('calls')).toEqual([]);
    await advance(1);
    await expect.poll(() => waitingKeys('calls')).toEqual(['a']);
  });

  if (onFirestore)
    test('are refused without CPU between requests, unless a tick is expected', async () => {
      const ptk = await connectedAnew({ emulator: withoutTasks({ K_SERVICE: 'shop' }) });
      const publishing = () => ptk.publish('calls', { key: 'a', text: 'a', delayMs: minute });
      await expect(publishing()).rejects.toMatchObject({ code: 'INVALID_SETTINGS' });
      await ptk.receive('shipping', () => {});
      await expect(publishing()).resolves.toMatchObject({ key: 'a' });
    });
});
