import { v1 } from '@google-cloud/pubsub';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { manualTime } from '../../../src/entry/emulator.ts';
import { deniedMs } from '../../../src/shared/core/denials.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { onFirestore } from '../../support/databases/database-under-test.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';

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
    // With `relay: false`, advancing the clock triggers no background work, so only `tick`
    // publishes.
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

  /** A process that may not publish to `calls` during `deniedTick`. */
  async function deniedCalls() {
    const warn = vi.fn();
    const log = { ...silentLog, warn };
    const ptk = await connected({ emulator: withoutTasks(), cpu: 'requests', relay: false, log });
    await createSubscription(ptk, 'bills');
    const { publish } = v1.PublisherClient.prototype;
    const denied = vi.fn(() => Promise.reject(Object.assign(new Error('denied'), { code: 7 })));
    const whileDenied = <T>(work: () => Promise<T>, topic = 'calls') => {
      const spy = vi.spyOn(v1.PublisherClient.prototype, 'publish').mockImplementation(function (
        this: unknown,
        ...call
      ) {
        return call[0].topic?.endsWith(`/${topic}`) ? denied() : publish.apply(this, call);
      });
      return work().finally(() => spy.mockRestore());
    };
    return { ptk, warn, denied, whileDenied, deniedTick: () => whileDenied(() => ptk.tick()) };
  }

  test('of a denied topic stay due for other processes, and hide no message of another topic', async () => {
    const { ptk, tickAfter } = await started();
    const neighbour = await deniedCalls();
    await ptk.publish(
      'calls',
      Array.from({ length: 110 }, () => ({ text: 'a', delayMs: minute })),
    );
    await ptk.publish('bills', { text: 'a', delayMs: 2 * minute });
    await advance(minute);
    await neighbour.deniedTick();
    neighbour.denied.mockClear();
    await advance(minute);
    expect(await neighbour.deniedTick()).toMatchObject({ published: 1, failed: 0 });
    await ptk.publish('bills', { text: 'a', deliverAt: emulator().time.nowMs() - 10 * minute });
    await advance(1);
    expect(await neighbour.deniedTick()).toMatchObject({ published: 1, failed: 0 });
    expect(neighbour.denied).not.toHaveBeenCalled();
    expect(neighbour.warn).toHaveBeenCalledOnce();
    expect(await tickAfter(1)).toBe(110);
  });

  test('get no back-off from a denial, and are published by the denied process after a grant', async () => {
    const { ptk, tickAfter } = await started();
    const neighbour = await deniedCalls();
    await ptk.publish(
      'calls',
      [1, 2].map((count) => ({ text: 'a', delayMs: count * minute })),
    );
    await advance(minute);
    expect(await neighbour.deniedTick()).toMatchObject({ failed: 1 });
    expect(await tickAfter(1)).toBe(1);
    await advance(2 * minute);
    await neighbour.deniedTick();
    const now = performance.now.bind(performance);
    const later = vi.spyOn(performance, 'now').mockImplementation(() => now() + deniedMs);
    onTestFinished(() => later.mockRestore());
    expect(await neighbour.ptk.tick()).toMatchObject({ published: 1 });
  });

  test('get their tasks from a process that was denied the tombstone of another topic', async () => {
    const { ptk } = await started();
    const neighbour = await deniedCalls();
    // Replaces a delayed message from a process that is denied publishing the placeholder
    // (tombstone) for the old one. The record that a task must be created is then left for other
    // processes.
    const leaveMark = async (topic: string) => {
      const message = { id: topic, stream: topic, text: 'a', delayMs: minute };
      await ptk.publish(topic, message);
      await neighbour.whileDenied(() => ptk.publish(topic, message), topic);
      await advance(10_000);
    };
    await leaveMark('calls');
    expect(await neighbour.deniedTick()).toMatchObject({ failed: 1 });
    await leaveMark('bills');
    expect(await neighbour.deniedTick()).toMatchObject({ tasksCreated: 1 });
  });

  test("do not move to another service's queue during a long wait", async () => {
    const { ptk, tickAfter } = await started();
    const day = 1_440 * minute;
    await ptk.publish('calls', { text: 'a', delayMs: 20 * day });
    const neighbour = await withQueue.connected({ relay: false });
    await neighbour.delays.get('opens the queue');
    await advance(19 * day);
    await neighbour.tick();
    expect([tasks(), await tickAfter(day)]).toEqual([[], 1]);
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
