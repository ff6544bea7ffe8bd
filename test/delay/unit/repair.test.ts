import { describe, expect, test } from 'vitest';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { ledgerKeyOf } from '../../../src/shared/delay/ledger.ts';
import { createRepair, type Repaired } from '../../../src/shared/delay/repair.ts';
import { queues, setUpDelay } from '../../support/setups/memory-delay-layer.ts';

const minute = 60_000;
const later = new ToolkitError('SERVICE_UNAVAILABLE', 'the queue is missing');
const draft = { data: Buffer.from('x'), key: 'k' };
const nothing = { checked: 0, rearmed: 0, overdue: 0, tooNew: 0, failed: 0 };
const found = (counts: Partial<Repaired>, state = 'running') => ({
  queues: [{ queue: queues[0], state }],
  ...nothing,
  ...counts,
});

/** Schedules a message, by default for an hour later, and then advances the clock by a minute. */
async function setUp(inMs = 60 * minute) {
  const world = setUpDelay();
  await world.delays.schedule(draft, { id: 'order 7', inMs });
  await world.system.time.advance(minute);
  return { ...world, only: world.task(0) ?? expect.fail() };
}

describe('a repair', () => {
  test('recreates a missing task under a new name, and the message is published once', async () => {
    const { topics, tasks, names, repair, task, release, dispatched, only, delays, system } =
      await setUp();
    tasks.clear();
    expect(await repair()).toEqual(found({ checked: 1, rearmed: 1 }));
    expect([tasks.size, names.size]).toEqual([1, 2]);
    expect(task(0)?.scheduledForMs).toBe(only.scheduledForMs);
    await system.time.advance(59 * minute);
    // The original task turns out to exist after all. Its dispatch does nothing.
    expect(await dispatched(only)).toEqual({ kind: 'ended' });
    expect(await release(task(0))).toEqual({ kind: 'published', messageId: 'out-0' });
    expect([topics.length, await delays.get('order 7')]).toMatchObject([
      1,
      { state: 'fired', generation: 2 },
    ]);
  });

  test('keeps a stored payload for as long as the new task may be tried', async () => {
    const { delays, system, tasks, repair, payloads } = setUpDelay();
    const kept: number[] = [];
    const { put } = payloads;
    payloads.put = (ref, bytes, keepMs) => {
      kept.push(system.clock.nowMs() + keepMs);
      return put(ref, bytes, keepMs);
    };
    await delays.schedule({ ...draft, data: Buffer.alloc(100_000) }, { id: 'order 7', inMs: 0 });
    tasks.clear();
    await system.time.advance(40 * 86_400_000);
    expect(await repair()).toMatchObject({ rearmed: 1 });
    expect((kept[1] ?? 0) - (kept[0] ?? 0)).toBe(40 * 86_400_000);
  });

  test('finds nothing to do a second time, also a minute later', async () => {
    const { tasks, repair, system } = await setUp();
    tasks.clear();
    await repair();
    expect(await repair()).toEqual(found({ checked: 1 }));
    await system.time.advance(minute);
    expect(await repair()).toEqual(found({ checked: 1 }));
    expect(tasks.size).toBe(1);
  });

  test('leaves an entry that a later version wrote as it is, and says why', async () => {
    const { tasks, repair, ledger, names } = await setUp();
    tasks.clear();
    const key = ledgerKeyOf('order 7');
    const stored = (await ledger.get(key)) ?? expect.fail();
    await ledger.put(key, { ...stored.record, v: 2 as never }, stored.version, 'forever');
    const before = await ledger.get(key);
    expect(await repair()).toEqual(
      found({
        checked: 1,
        failed: 1,
        failure: expect.stringContaining('of format 2'),
        failures: [{ id: 'order 7', reason: expect.any(String) }],
      }),
    );
    expect([(await ledger.get(key))?.version, names.size]).toEqual([before?.version, 1]);
  });

  test('creates one task when two repairs run concurrently', async () => {
    const { tasks, names, repair, delays } = await setUp();
    tasks.clear();
    const both = await Promise.all([repair(), repair()]);
    expect(both.map(({ rearmed }) => rearmed).toSorted()).toEqual([0, 1]);
    expect([tasks.size, names.size, (await delays.get('order 7'))?.generation]).toEqual([1, 2, 2]);
  });

  test('counts an entry without a task as too new for its first minute', async () => {
    const { tasks, repair, system, delays } = setUpDelay();
    await delays.schedule(draft, { id: 'order 7', inMs: 0 });
    tasks.clear();
    await system.time.advance(minute - 1);
    expect(await repair()).toEqual(found({ checked: 1, tooNew: 1 }));
    await system.time.advance(1);
    expect(await repair()).toEqual(found({ checked: 1, rearmed: 1 }));
  });

  test.each([
    [minute, 0],
    [minute + 1, 1],
  ])(
    'leaves an existing task that is %i ms late, and reports %i overdue',
    async (overdueMs, overdue) => {
      const { tasks, names, repair, system, delays, state } = await setUp(minute);
      state.of = 'paused';
      await system.time.advance(overdueMs);
      expect(await repair()).toEqual(found({ checked: 1, overdue }, 'paused'));
      expect([tasks.size, names.size, (await delays.get('order 7'))?.generation]).toEqual([
        1, 1, 1,
      ]);
    },
  );

  test('counts an entry once if its new task is dispatched during the repair', async () => {
    const { tasks, scheduler, repair, system, delays, ledger, dispatched } = setUpDelay(
      {},
      { publisher: { publish: () => new Promise(() => {}) } },
    );
    await delays.schedule(draft, { id: 'order 7', inMs: 0 });
    tasks.clear();
    await system.time.advance(10 * minute);
    const { schedule } = scheduler;
    scheduler.schedule = async (task) => {
      await schedule(task);
      void dispatched(task);
      await expect.poll(() => ledger.count('releasing'), { interval: 1 }).toBe(1);
    };
    expect(await repair()).toEqual(found({ checked: 1, rearmed: 1 }));
  });

  test('ignores published and cancelled entries', async () => {
    const { tasks, repair, system, delays, release, only } = await setUp();
    await release(only);
    await delays.schedule(draft, { id: 'order 8', inMs: 1 });
    await delays.cancel('order 8');
    await system.time.advance(10 * minute);
    expect(await repair()).toEqual(found({}));
    expect(tasks.size).toBe(0);
  });

  test('finds the task of the next hop', async () => {
    const { tasks, repair, system, release, only, delays } = await setUp(30 * 24 * 60 * minute);
    expect(await release(only)).toEqual({ kind: 'hop', hop: 1 });
    await system.time.advance(17 * 24 * 60 * minute);
    expect(await repair()).toEqual(found({ checked: 1 }));
    tasks.clear();
    expect(await repair()).toEqual(found({ checked: 1, rearmed: 1 }));
    const { dueAtMs = 0 } = (await delays.get('order 7')) ?? {};
    expect([...tasks.values()].map(({ scheduledForMs }) => scheduledForMs)).toEqual([dueAtMs]);
  });

  test.each([
    [59_999, 0],
    [60_000, 1],
  ])('%i ms after a release crashed creates %i tasks', async (agoMs, rearmed) => {
    const { topics, tasks, ledger, payloads, repair, system, task, release, only, delays } =
      await setUp();
    const publisher = { publish: () => new Promise<string[]>(() => {}) };
    const dying = setUpDelay({}, { publisher, ledger, system, payloads });
    void dying.dispatched(only);
    await system.time.settled();
    tasks.clear();
    await system.time.advance(agoMs);
    expect(await repair()).toEqual(found({ checked: 1, rearmed, tooNew: 1 - rearmed }));
    if (rearmed === 0) return;
    // The message may already have been published, so cancelling is still too late.
    expect(await delays.cancel('order 7')).toEqual({ outcome: 'tooLate' });
    expect(await release(task(0))).toEqual({ kind: 'published', messageId: 'out-0' });
    expect([topics.length, (await delays.get('order 7'))?.state]).toEqual([1, 'fired']);
  });

  test('reports a failure while the queue is missing, and succeeds once the queue exists', async () => {
    const { tasks, failure, state, repair, system, release, task, topics } = await setUp();
    tasks.clear();
    failure.schedule = later;
    state.of = 'missing';
    expect(await repair()).toEqual(
      found(
        {
          checked: 1,
          failed: 1,
          failure: 'the queue is missing',
          failures: [{ id: 'order 7', reason: 'the queue is missing' }],
        },
        'missing',
      ),
    );
    failure.schedule = undefined;
    state.of = 'running';
    expect(await repair()).toEqual(found({ checked: 1, tooNew: 1 }));
    await system.time.advance(minute);
    expect(await repair()).toEqual(found({ checked: 1, rearmed: 1 }));
    await release(task(0));
    expect(topics).toHaveLength(1);
  });

  test('reports a failed task lookup, and repairs the other entries', async () => {
    const { tasks, parts, scheduler, system, delays } = setUpDelay();
    for (let index = 0; index < 250; index++)
      await delays.schedule(draft, { id: `order ${index}`, inMs: 60 * minute });
    tasks.clear();
    await system.time.advance(minute);
    let asked = 0;
    const exists: typeof scheduler.exists = async (name) => {
      asked += 1;
      if (asked === 50) throw later;
      return scheduler.exists(name);
    };
    const repair = createRepair({ ...parts, scheduler: { ...scheduler, exists } });
    expect(await repair()).toEqual(
      found({
        checked: 250,
        rearmed: 249,
        failed: 1,
        failure: 'the queue is missing',
        failures: [expect.anything()],
      }),
    );
    expect(await repair()).toEqual(found({ checked: 250, rearmed: 1 }));
    expect(tasks.size).toBe(250);
  });

  test('does not recreate the task of a message that is published during the check', async () => {
    const { task, release, parts, scheduler, delays } = setUpDelay();
    await delays.schedule(draft, { id: 'order 7', inMs: 0 });
    const exists: typeof scheduler.exists = async (name) => {
      await release(task(0));
      return scheduler.exists(name);
    };
    expect(await createRepair({ ...parts, scheduler: { ...scheduler, exists } })()).toEqual(
      found({ checked: 1 }),
    );
  });

  test('reads all pages, and uses the currently configured queues', async () => {
    const { tasks, parts, system, delays } = setUpDelay();
    for (let index = 0; index < 250; index++)
      await delays.schedule(draft, { id: `order ${index}`, inMs: index * minute });
    tasks.clear();
    await system.time.advance(minute);
    const now = ['projects/p/locations/l/queues/a', 'projects/p/locations/l/queues/b'];
    expect(await createRepair({ ...parts, queues: now })()).toMatchObject({
      checked: 250,
      rearmed: 250,
    });
    expect([tasks.size, new Set([...tasks.values()].map(({ queue }) => queue))]).toEqual([
      250,
      new Set(now),
    ]);
  });
});
