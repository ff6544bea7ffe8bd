import { describe, expect, test } from 'vitest';
import type { Scheduler, TaskName } from '../../../src/entry/index.ts';
import { createDelays } from '../../../src/shared/delay/client.ts';
import { claimed } from '../../../src/shared/delay/decide.ts';
import { ledgerKeyOf } from '../../../src/shared/delay/ledger.ts';
import { createRepair } from '../../../src/shared/delay/repair.ts';
import { ledgerTaskId, type TaskBody } from '../../../src/shared/delay/tasks.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';

const day = 86_400_000;
const draft = { data: Buffer.from('x'), key: 'k' };
const never = { id: 'order 7', at: '9999-12-31T00:00:00Z' };

/**
 * Schedules a message for the year 9999, which needs a chain of intermediate tasks (hops). Runs
 * `firedHops` of them, each `lateDays` late. `asked` records the tasks that are looked up or
 * removed afterwards.
 */
async function setUp(firedHops: number, lateDays = 0) {
  const world = setUpDelay();
  await world.delays.schedule(draft, never);
  for (let hop = 1; hop <= firedHops; hop++) {
    const task = world.task(0) ?? expect.fail();
    await world.system.time.advance(
      task.scheduledForMs + lateDays * day - world.system.clock.nowMs(),
    );
    expect(await world.release(task)).toEqual({ kind: 'hop', hop: 1 });
  }
  const asked: TaskName[] = [];
  const { remove, exists } = world.scheduler;
  const noted = <T>(call: (name: TaskName) => Promise<T>) => {
    return (name: TaskName) => {
      asked.push(name);
      return call(name);
    };
  };
  const scheduler: Scheduler = { ...world.scheduler, remove: noted(remove), exists: noted(exists) };
  const parts = { ...world.parts, scheduler };
  return { ...world, asked, delays: createDelays(parts), repair: createRepair(parts) };
}

/**
 * Sets up the same delayed message as version 0.1.0 left it, with intermediate tasks (hops) 25 days
 * apart that all have the same generation number. The last hop is due in a day.
 */
async function setUpOld(hops: number) {
  const world = await setUp(0);
  const first = world.task(0) ?? expect.fail();
  const body: TaskBody = {
    ...world.bodies()[0],
    hop: hops,
    scheduledForMs: world.system.clock.nowMs() + hops * 25 * day,
  };
  const { ledger = expect.fail(), scheduledForMs } = body;
  world.tasks.clear();
  world.names.clear();
  await world.scheduler.schedule({
    ...first,
    id: ledgerTaskId(ledger, hops),
    scheduledForMs,
    body: Buffer.from(JSON.stringify(body)),
  });
  await world.system.time.advance((hops * 25 - 1) * day);
  return world;
}

test.each([
  ['at once', 0, 0],
  ['after a hop', 1, 0],
  ['after 40 hops', 40, 0],
  ['after 40 hops, each 12 days late', 40, 12],
])('cancelling a message due in 9999 %s deletes its task in two calls', async (_, hops, late) => {
  const { delays, tasks, asked } = await setUp(hops, late);
  expect(await delays.cancel('order 7')).toEqual({ outcome: 'cancelled' });
  expect([tasks.size, asked.length]).toEqual([0, 2]);
});

test.each([0, 40])(
  'a message replaced and rescheduled after %i hops has only the new task',
  async (hops) => {
    const { delays, tasks, asked, system } = await setUp(hops);
    const atMs = system.clock.nowMs() + 5_000;
    await delays.schedule(draft, never);
    await delays.reschedule('order 7', atMs);
    expect([...tasks.values()].map(({ scheduledForMs }) => scheduledForMs)).toEqual([atMs]);
    expect(asked.length).toBeLessThanOrEqual(4);
  },
);

test('a repair finds the task after 40 hops, and detects a missing task in two calls', async () => {
  const { repair, tasks, asked, system } = await setUp(40);
  await system.time.advance(17 * day);
  expect(await repair()).toMatchObject({ checked: 1, rearmed: 0 });
  tasks.clear();
  asked.length = 0;
  expect(await repair()).toMatchObject({ checked: 1, rearmed: 1 });
  expect([tasks.size, asked.length]).toEqual([1, 2]);
});

describe.each([1, 2, 14])('a task that version 0.1.0 made as hop %i', (hops) => {
  test('is found by a repair, and so is its next hop', async () => {
    const { repair, tasks, release, task, system, delays } = await setUpOld(hops);
    expect(await repair()).toMatchObject({ checked: 1, rearmed: 0, tooNew: 0 });
    await system.time.advance(day);
    expect(await release(task(0))).toEqual({ kind: 'hop', hop: 1 });
    await system.time.advance(17 * day);
    expect(await repair()).toMatchObject({ checked: 1, rearmed: 0, tooNew: 0 });
    expect([tasks.size, (await delays.get('order 7'))?.generation]).toEqual([1, 2]);
  });

  test('is deleted when its entry is cancelled', async () => {
    const { delays, tasks } = await setUpOld(hops);
    expect(await delays.cancel('order 7')).toEqual({ outcome: 'cancelled' });
    expect(tasks.size).toBe(0);
  });
});

test('a retried hop waits for the lease of a release that version 0.1.0 is running', async () => {
  const { delays, dispatched, task, ledger, system } = await setUp(0);
  const hop = task(0) ?? expect.fail();
  const key = ledgerKeyOf('order 7');
  const stored = (await ledger.get(key)) ?? expect.fail();
  await ledger.put(
    key,
    claimed(stored.record, 'run of the next hop', 60_000),
    stored.version,
    'forever',
  );
  expect(await dispatched(hop)).toEqual({ kind: 'busy' });
  expect((await ledger.get(key))?.record.runId).toBe('run of the next hop');
  await system.time.advance(60_000);
  expect(await dispatched(hop)).toEqual({ kind: 'hop', hop: 1 });
  expect(await delays.cancel('order 7')).toEqual({ outcome: 'tooLate' });
});

test('a repair finds a task that is 30 days overdue', async () => {
  const { repair, delays, system } = setUpDelay();
  await delays.schedule(draft, { id: 'order 7', inMs: 1_000 });
  await system.time.advance(30 * day);
  expect(await repair()).toMatchObject({ checked: 1, rearmed: 0, overdue: 1 });
});

test('of two concurrent dispatches of a hop, one creates the next task and the other ends', async () => {
  const { task, tasks, system, release, delays, topics } = await setUp(0);
  const first = task(0) ?? expect.fail();
  await system.time.advance(first.scheduledForMs - system.clock.nowMs());
  expect(await Promise.all([release(first), release(first, 2)])).toEqual([
    { kind: 'hop', hop: 1 },
    { kind: 'ended' },
  ]);
  expect([tasks.size, topics]).toEqual([1, []]);
  expect(await delays.get('order 7')).toMatchObject({ state: 'pending' });
});
