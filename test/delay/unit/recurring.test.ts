import { describe, expect, test } from 'vitest';
import type { Calendar, PayloadStore } from '../../../src/entry/index.ts';
import { calendar } from '../../../src/shared/backends/calendar.ts';
import { malformed, ToolkitError } from '../../../src/shared/core/errors.ts';
import type { Schedule } from '../../../src/shared/delay/client.ts';
import { memoryPayloadStore } from '../../../src/testing/memory-delays.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';

const draft = { data: Buffer.from('x'), key: 'k' };
const midnight = Date.UTC(2026, 0, 1);
const second = 1_000;
const hour = 3_600_000;
const unreadable: Calendar = {
  next: () => {
    throw malformed('the time zone is "Europe/Berlin"');
  },
};
const setUp = () => setUpDelay({}, { calendar }, { calendar });

/** Schedules a recurring message at midnight, and dispatches each task with the given lateness. */
async function run(schedule: Schedule, latenessMs: readonly number[]) {
  const world = setUp();
  await world.delays.schedule(draft, { id: 'order 7', ...schedule });
  for (const late of latenessMs) {
    const next = world.task(0) ?? expect.fail();
    await world.system.time.advance(
      Math.max(next.scheduledForMs - world.system.clock.nowMs(), 0) + late,
    );
    expect(await world.release(next)).toMatchObject({ kind: 'published' });
    expect(world.tasks.size).toBe(1);
  }
  const next = world.task(0)?.scheduledForMs ?? Number.NaN;
  return {
    ...world,
    keys: world.topics.map(([, { attributes }]) => attributes['ptk-key']),
    next: new Date(next).toISOString(),
  };
}

test('the default key of a schedule starts with its id, and is not used again', async () => {
  const { delays } = setUp();
  const schedule = () => delays.schedule({ data: 'x' }, { id: 'reports/daily', everyMs: hour });
  const { key } = await schedule();
  expect(key).toMatch(/^reports\/daily\/./);
  await delays.cancel('reports/daily');
  expect((await schedule()).key).not.toBe(key);
});

describe('a recurrence', () => {
  test.each<[string, Schedule, string, string, string]>([
    [
      'of a minute',
      { everyMs: 60_000 },
      '2026-01-01T00:01:00.000Z',
      '2026-01-01T00:02:00.000Z',
      '2026-01-01T00:03:00.000Z',
    ],
    [
      'of a minute, with a start time',
      { everyMs: 60_000, at: '2026-01-01T00:00:30Z' },
      ...([
        '2026-01-01T00:00:30.000Z',
        '2026-01-01T00:01:30.000Z',
        '2026-01-01T00:02:30.000Z',
      ] as const),
    ],
    [
      'of a cron pattern, in UTC by default',
      { cron: '30 2 * * *' },
      ...([
        '2026-01-01T02:30:00.000Z',
        '2026-01-02T02:30:00.000Z',
        '2026-01-03T02:30:00.000Z',
      ] as const),
    ],
    [
      'of a cron pattern in a time zone',
      { cron: '30 2 * * *', timeZone: 'Europe/Berlin' },
      ...([
        '2026-01-01T01:30:00.000Z',
        '2026-01-02T01:30:00.000Z',
        '2026-01-03T01:30:00.000Z',
      ] as const),
    ],
  ])(
    '%s repeats, with a distinct key for each occurrence',
    async (_, schedule, first, again, third) => {
      const { keys, next } = await run(schedule, [0, 0]);
      expect(keys).toEqual([`k@${first}`, `k@${again}`]);
      expect(next).toBe(third);
    },
  );

  test.each([
    [0, '2026-01-01T00:02:00.000Z'],
    [59_999, '2026-01-01T00:02:00.000Z'],
    [60_000, '2026-01-01T00:03:00.000Z'],
    [600_000, '2026-01-01T00:12:00.000Z'],
  ])(
    'that is %i ms late skips missed occurrences and keeps its schedule',
    async (late, following) => {
      const { keys, next } = await run({ everyMs: 60_000 }, [late]);
      expect([keys, next]).toEqual([['k@2026-01-01T00:01:00.000Z'], following]);
    },
  );

  test('of a cron pattern skips missed occurrences', async () => {
    const { keys, next } = await run({ cron: '0 * * * *' }, [150 * 60 * second]);
    expect([keys, next]).toEqual([['k@2026-01-01T01:00:00.000Z'], '2026-01-01T04:00:00.000Z']);
  });

  test.each<[string, Schedule]>([
    ['each 24 h', { everyMs: 24 * hour }],
    ['each 24 h, with a start time', { everyMs: 24 * hour, at: midnight + 24 * hour }],
    ['at 0:00', { cron: '0 0 * * *' }],
  ])('%s fires daily although a service schedules it again every 20 h', async (_, schedule) => {
    const { delays, system, task, tasks, release, topics } = setUp();
    for (let start = 0; start <= 6; start++) {
      // Every second start is a new version of the service, with a different message.
      await delays.schedule(
        { data: Buffer.from(`version ${start >> 1}`) },
        { id: 'order 7', ...schedule },
      );
      const nextMs = midnight + 20 * hour * (start + 1);
      const due = task(0) ?? expect.fail();
      if (due.scheduledForMs < nextMs) {
        await system.time.advance(due.scheduledForMs - system.clock.nowMs());
        await release(due);
      }
      await system.time.advance(nextMs - system.clock.nowMs());
    }
    expect(topics.map(([, { attributes }]) => attributes['ptk-key']?.slice(-24))).toEqual(
      [1, 2, 3, 4, 5].map((day) => new Date(midnight + day * 24 * hour).toISOString()),
    );
    expect(tasks.size).toBe(1);
  });

  test('that is scheduled again keeps an occurrence whose publish is failing', async () => {
    const { delays, system, task, dispatched, topics, failure } = setUp();
    const schedule = () =>
      delays.schedule({ data: Buffer.from('x') }, { id: 'order 7', everyMs: hour });
    await schedule();
    await system.time.advance(hour);
    failure.publish = new ToolkitError('SERVICE_UNAVAILABLE', 'later');
    const due = task(0) ?? expect.fail();
    await expect(dispatched(due)).rejects.toThrow('later');
    expect(await schedule()).toMatchObject({ state: 'releasing', dueAtMs: midnight + hour });
    failure.publish = undefined;
    expect(await dispatched(due)).toMatchObject({ kind: 'published' });
    expect([topics.length, (await delays.get('order 7'))?.dueAtMs]).toEqual([
      1,
      midnight + 2 * hour,
    ]);
  });

  test('gets a new task when scheduled again after a queue purge', async () => {
    const { delays, tasks } = setUp();
    for (let start = 0; start < 2; start++) {
      tasks.clear();
      await delays.schedule(draft, { id: 'order 7', everyMs: hour });
    }
    expect([...tasks.values()].map(({ scheduledForMs }) => scheduledForMs)).toEqual([
      midnight + hour,
    ]);
  });

  test('that is scheduled with different times uses the new times', async () => {
    const { delays, system } = setUp();
    const dueAfter = async (schedule: Schedule) =>
      (await delays.schedule(draft, { id: 'order 7', ...schedule })).dueAtMs - midnight;
    expect(await dueAfter({ everyMs: 2 * hour })).toBe(2 * hour);
    await system.time.advance(hour / 2);
    expect(await dueAfter({ everyMs: hour })).toBe(1.5 * hour);
    expect(await dueAfter({ everyMs: hour, at: midnight + 5 * hour })).toBe(5 * hour);
    expect(await dueAfter({ everyMs: hour, at: midnight + 3 * hour })).toBe(3 * hour);
    expect(await dueAfter({ cron: '0 9 * * *' })).toBe(9 * hour);
    expect(await dueAfter({ cron: '0 9 * * *', timeZone: 'Europe/Berlin' })).toBe(8 * hour);
  });

  test('reports the last message id and the next due time', async () => {
    const { delays } = await run({ everyMs: 60_000 }, [0]);
    expect(await delays.get('order 7')).toMatchObject({
      state: 'pending',
      generation: 2,
      dueAtMs: midnight + 120_000,
      messageId: 'out-0',
      key: 'k',
      recurrence: { everyMs: 60_000 },
    });
  });

  test('keeps its payload for every occurrence', async () => {
    const world = setUp();
    await world.delays.schedule(
      { ...draft, data: Buffer.alloc(100_000, 7) },
      { id: 'order 7', everyMs: 60_000 },
    );
    for (const _ of [1, 2]) await world.release(world.task(0));
    expect(world.topics.map(([, { data }]) => data.length)).toEqual([100_000, 100_000]);
  });

  test('creates a missing next task when its task is retried', async () => {
    const { topics, tasks, failure, task, delays, dispatched, release } = setUp();
    await delays.schedule(draft, { id: 'order 7', everyMs: 60_000 });
    const first = task(0) ?? expect.fail();
    failure.schedule = new ToolkitError('SERVICE_UNAVAILABLE', 'later');
    await expect(dispatched(first)).rejects.toThrow('later');
    failure.schedule = undefined;
    expect(await release(first)).toEqual({ kind: 'ended' });
    expect([
      topics.length,
      [...tasks.values()].map(({ scheduledForMs }) => scheduledForMs - midnight),
    ]).toEqual([1, [120_000]]);
  });

  test('ends with a dead letter if its payload disappears during release', async () => {
    const payloads = memoryPayloadStore();
    let reads = 0;
    const going: PayloadStore = {
      ...payloads,
      get: async (ref) => (++reads > 1 ? undefined : payloads.get(ref)),
    };
    const { delays, task, release } = setUpDelay({}, { payloads: going }, { payloads: going });
    await delays.schedule(
      { ...draft, data: Buffer.alloc(100_000) },
      { id: 'order 7', everyMs: 60_000 },
    );
    expect(await release(task(0))).toEqual({ kind: 'deadLettered', reason: 'payloadMissing' });
    expect(await delays.get('order 7')).toMatchObject({ state: 'fired' });
  });

  test('dead-letters each rejected occurrence under the occurrence’s key', async () => {
    const { delays, failure, task, release, deadLetters } = setUp();
    await delays.schedule(draft, { id: 'order 7', everyMs: 60_000 });
    failure.publish = new ToolkitError('REFUSED', 'no');
    for (const _ of [1, 2])
      expect(await release(task(0))).toEqual({ kind: 'deadLettered', reason: 'refused' });
    const keys = deadLetters.kept.map(({ message }) => message.attributes['ptk-key']);
    expect(keys).toEqual(['k@2026-01-01T00:01:00.000Z', 'k@2026-01-01T00:02:00.000Z']);
  });

  test('is rejected for a message with a sequence number', async () => {
    const { delays, tasks } = setUp();
    const attributes = { 'ptk-stream': 's', 'ptk-epoch': '100', 'ptk-seq': '5' };
    const scheduled = delays.schedule({ ...draft, attributes }, { id: 'order 7', everyMs: 60_000 });
    await expect(scheduled).rejects.toMatchObject({
      code: 'MALFORMED_MESSAGE',
      message: expect.stringContaining('ptk-stream'),
    });
    expect([tasks.size, await delays.get('order 7')]).toEqual([0, undefined]);
  });

  test('stops if cancelled between two occurrences', async () => {
    const { delays, tasks, task, dispatched, topics } = await run({ everyMs: 60_000 }, [0]);
    const next = task(0) ?? expect.fail();
    expect(await delays.cancel('order 7')).toEqual({ outcome: 'cancelled' });
    expect([await dispatched(next), tasks.size, topics.length]).toEqual([{ kind: 'ended' }, 0, 1]);
  });

  test('continues from the new time after a reschedule', async () => {
    const { delays, task, release, topics, tasks } = await run({ everyMs: 60_000 }, [0]);
    await delays.reschedule('order 7', '2026-01-01T00:05:10Z');
    await release(task(0));
    expect(topics[1]?.[1].attributes['ptk-key']).toBe('k@2026-01-01T00:05:10.000Z');
    expect([...tasks.values()].map(({ scheduledForMs }) => scheduledForMs - midnight)).toEqual([
      370_000,
    ]);
  });

  test('goes on after an occurrence that can never be published', async () => {
    const { delays, failure, deadLetters, task, release, tasks, topics } = setUp();
    await delays.schedule(draft, { id: 'order 7', everyMs: 60_000 });
    failure.publish = new ToolkitError('REFUSED', 'no');
    expect(await release(task(0))).toEqual({ kind: 'deadLettered', reason: 'refused' });
    failure.publish = undefined;
    expect([deadLetters.kept.length, tasks.size]).toEqual([1, 1]);
    expect(await release(task(0))).toMatchObject({ kind: 'published' });
    expect(topics).toHaveLength(1);
  });

  test.each<[string, Calendar]>([
    ['where there is no further occurrence', { next: () => undefined }],
    ['if its schedule can no longer be parsed', unreadable],
  ])('ends %s', async (_, later) => {
    const { delays, topics, tasks, task, release } = setUpDelay(
      {},
      { calendar: later },
      { calendar },
    );
    await delays.schedule(draft, { id: 'order 7', everyMs: 60_000 });
    expect(await release(task(0))).toMatchObject({ kind: 'published' });
    expect([topics.length, tasks.size, (await delays.get('order 7'))?.state]).toEqual([
      1,
      0,
      'fired',
    ]);
  });

  test.each<[string, object, RegExp]>([
    ['999 ms', { everyMs: 999 }, /everyMs is 999/],
    ['NaN ms', { everyMs: Number.NaN }, /everyMs is NaN/],
    ['a pattern of four fields', { cron: '* * * *' }, /has 4 fields/],
    ['an unknown zone', { cron: '* * * * *', timeZone: 'Berlin' }, /the time zone is "Berlin"/],
    ['30 February', { cron: '0 0 30 2 *' }, /has no future occurrence/],
  ])('of %s is refused, and leaves nothing', async (_, schedule, reason) => {
    const { delays, tasks } = setUp();
    await expect(
      delays.schedule(draft, { id: 'order 7', ...(schedule as Schedule) }),
    ).rejects.toThrow(reason);
    expect([tasks.size, await delays.get('order 7')]).toEqual([0, undefined]);
  });
});
