import { v1 } from '@google-cloud/pubsub';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/entry/emulator.ts';
import { cloudTasksClient } from '../../../src/entry/tasks.ts';
import { deniedMs } from '../../../src/shared/core/denials.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { collected } from '../../support/data/collected.ts';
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
    expect(tasks()).toEqual([]);
  });

  test('are one record each', async () => {
    const { ptk } = await started();
    await ptk.publish('calls', { text: 'a', delayMs: minute });
    await ptk.transaction((transaction) =>
      ptk.publish('calls', { key: 'b', text: 'b', delayMs: minute }, { transaction }),
    );
    const counts = (['delays', 'retries', 'untasked', 'outbox'] as const).map((name) =>
      storedIn(ptk, name).count(),
    );
    expect(await Promise.all(counts)).toEqual([2, 0, 0, 0]);
  });

  test('recur, are tried again after a failure, and are still released once there is a queue', async () => {
    const { ptk, tickAfter, keys } = await started();
    await ptk.delays.schedule('calls', { id: 'often', text: 'a' }, { everyMs: 10 * minute });
    // The client would retry a fault of the emulator until its timeout, in real time.
    const failing = vi
      .spyOn(v1.PublisherClient.prototype, 'publish')
      .mockRejectedValue(new Error('unavailable'));
    onTestFinished(() => failing.mockRestore());
    await advance(10 * minute);
    expect(await ptk.tick()).toMatchObject({ published: 0, failed: 1 });
    // The back-off doubles from one second.
    const attempts = [];
    for (const ms of [999, 1, 1_999, 1])
      attempts.push(await tickAfter(ms).then(() => failing.mock.calls.length));
    expect(attempts).toEqual([1, 2, 2, 3]);
    failing.mockRestore();
    expect(await tickAfter(2 * minute)).toBe(1);
    await advance(10 * minute);
    const queued = await withQueue.connected({ relay: false });
    await queued.delays.get('opens the queue');
    expect((await queued.tick()).published).toBe(1);
    expect([keys().length, tasks().length]).toEqual([2, 0]);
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
    const claimed = await collected(ptk.delays.list('releasing'));
    expect([neighbour.denied.mock.calls.length, claimed.length]).toEqual([1, 1]);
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

  test('leave the tombstone of a cancellation to other processes if their topic is denied', async () => {
    const { ptk, tickAfter } = await started();
    const neighbour = await deniedCalls();
    await ptk.publish('calls', { id: 'a', key: 'a', stream: 's', text: 'a', delayMs: 60 * minute });
    expect(await neighbour.whileDenied(() => neighbour.ptk.delays.cancel('a'))).toBe('cancelled');
    expect([waitingKeys('calls'), await tickAfter(minute)]).toEqual([[], 1]);
    const name = `projects/${ptk.projectId}/subscriptions/calls`;
    expect(emulator().pubsub.messages(name)).toMatchObject([
      { message: { attributes: { 'ptk-key': 'a', 'ptk-seq': '1', 'ptk-tombstone': 'cancelled' } } },
    ]);
  });

  test('leave the tombstone of a replacement without a stream to other processes too', async () => {
    const { ptk, tickAfter } = await started();
    const neighbour = await deniedCalls();
    const later = { id: 'a', text: 'a', delayMs: 60 * minute };
    await ptk.publish('calls', { ...later, key: 'a', stream: 's' });
    await neighbour.whileDenied(() => neighbour.ptk.publish('calls', { ...later, key: 'b' }));
    expect([await tickAfter(minute), waitingKeys('calls')]).toEqual([1, ['a']]);
  });

  test('whose release keeps failing hide no other message', async () => {
    const { ptk, tickAfter } = await started();
    await ptk.publish(
      'gone',
      Array.from({ length: 130 }, () => ({ text: 'a', delayMs: minute })),
    );
    const { publish } = v1.PublisherClient.prototype;
    const failing = vi.spyOn(v1.PublisherClient.prototype, 'publish').mockImplementation(function (
      this: unknown,
      ...call
    ) {
      const isGone = call[0].topic?.endsWith('/gone');
      return isGone ? Promise.reject(new Error('unavailable')) : publish.apply(this, call);
    });
    onTestFinished(() => failing.mockRestore());
    await ptk.publish('calls', { text: 'a', delayMs: minute + 1 });
    await advance(minute + 1);
    expect(await ptk.tick()).toMatchObject({ published: 1, failed: 130 });
    failing.mockRestore();
    expect([await tickAfter(999), await tickAfter(1)]).toEqual([0, 130]);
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

  describe('in a push service', () => {
    const onCloudRun = () => ({ emulator: withoutTasks({ K_SERVICE: 'shop' }) });
    const publishing = (ptk: Toolkit) => ptk.publish('calls', { text: 'a', delayMs: minute });
    const pushService = async (connect: typeof connected, more = {}) => {
      const ptk = await connect({ ...onCloudRun(), ...more });
      await ptk.receive('shipping', () => {});
      return ptk;
    };

    test.each([{}, { cpu: 'requests' }])(
      'are refused without a sign of a tick: %j',
      async (more) => {
        const ptk = await pushService(connectedAnew, more);
        const refusal = { code: 'INVALID_SETTINGS', message: expect.stringContaining('ptk.work') };
        await expect(publishing(ptk)).rejects.toMatchObject(refusal);
        const daily = ptk.delays.schedule('calls', { id: 'a', text: 'a' }, { cron: '@daily' });
        await expect(daily).rejects.toMatchObject(refusal);
        expect(await collected(ptk.delays.list())).toEqual([]);
      },
    );

    test('are published by a tick, although its first receiver has stopped the timers', async () => {
      const ptk = await connectedAnew(onCloudRun());
      await createSubscription(ptk, 'calls');
      await ptk.tick();
      await publishing(ptk);
      await ptk.receive('shipping', () => {});
      await advance(minute);
      await ptk.tick();
      expect(waitingKeys('calls')).toHaveLength(1);
    });

    test.each<[string, (ptk: Toolkit) => Promise<unknown>]>([
      ['has mounted ptk.work', async (ptk) => ptk.work],
      ['has had a tick', (ptk) => ptk.tick()],
      ['has an instance that had a tick', async () => (await pushService(connected)).tick()],
      [
        'shares its database with a worker',
        async () => {
          const worker = await connected({ emulator: withoutTasks() });
          await worker.subscribe('billing', () => {});
          await worker.close();
        },
      ],
    ])('are accepted if it %s', async (_, sign) => {
      const ptk = await pushService(connectedAnew);
      await sign(ptk);
      await expect(publishing(ptk)).resolves.toHaveProperty('dueAt');
    });
  });
});

describe('a delayed message whose task is lost', () => {
  async function purged(options: object) {
    const ptk = await withQueue.connectedAnew(options);
    await createSubscription(ptk, 'calls');
    await ptk.publish('calls', { key: 'a', text: 'a', delayMs: minute });
    const client = cloudTasksClient(ptk.projectId, emulator().env.CLOUD_TASKS_EMULATOR_HOST);
    onTestFinished(() => client.close());
    await client.deleteTask({ name: tasks()[0]?.name ?? '' });
    return ptk;
  }

  test('is published by a worker, after the head start of its task', async () => {
    const ptk = await purged({});
    await advance(minute + 999);
    await ptk.settled();
    expect(waitingKeys('calls')).toEqual([]);
    await advance(1);
    await expect.poll(() => waitingKeys('calls')).toEqual(['a']);
  });

  test('is published by the next tick', async () => {
    const ptk = await purged({ cpu: 'requests', relay: false });
    await advance(2 * minute);
    expect([(await ptk.tick()).published, waitingKeys('calls')]).toEqual([1, ['a']]);
  });
});
