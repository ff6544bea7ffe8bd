import { describe, expect, test } from 'vitest';
import type { Task } from '../../../src/entry/index.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { createDelay } from '../../../src/shared/delay/on-message.ts';
import { createRepair } from '../../../src/shared/delay/repair.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { plainCalendar, setUpDelay } from '../../support/setups/memory-delay-layer.ts';

const day = 86_400_000;
const [old, fresh] = ['projects/p/locations/l/queues/old', 'projects/p/locations/l/queues/new'];
const draft = { data: Buffer.from('x'), key: 'k' };

/**
 * `delays` schedules on the old queue. The release service, `repair` and `delaysSince` use only the
 * new queue.
 */
function setUp() {
  const world = setUpDelay({}, { queues: [fresh], calendar: plainCalendar }, { queues: [old] });
  const since = setUpDelay({}, {}, { ...world.parts, queues: [fresh] });
  const waiting = () =>
    [...world.tasks.values()].map(({ queue, scheduledForMs }: Task) => [
      queue,
      scheduledForMs - Date.UTC(2026, 0, 1),
    ]);
  return {
    ...world,
    delaysSince: since.delays,
    repair: createRepair({ ...world.parts, queues: [fresh] }),
    waiting,
  };
}

describe('a draining queue', () => {
  test('a recurrence moves to an active queue with its next occurrence', async () => {
    const { delays, release, task, waiting, topics } = setUp();
    await delays.schedule(draft, { id: 'order 7', everyMs: day });
    expect(waiting()).toEqual([[old, day]]);
    expect(await release(task(0))).toMatchObject({ kind: 'published' });
    expect([waiting(), topics.length]).toEqual([[[fresh, 2 * day]], 1]);
  });

  test('a long delay moves to an active queue at its next hop, and is published once', async () => {
    const { delays, release, dispatched, task, waiting, topics, repair, system } = setUp();
    await delays.schedule(draft, { id: 'order 7', inMs: 45 * day });
    const first = task(0) ?? expect.fail();
    await system.time.advance(18 * day);
    expect(await release(first)).toEqual({ kind: 'hop', hop: 1 });
    expect(waiting()).toEqual([[fresh, 36 * day]]);
    // Dispatches the first task again, as the queue does after a lost response.
    expect(await dispatched(first, 2)).toEqual({ kind: 'ended' });
    await system.time.advance(18 * day);
    expect(await repair()).toMatchObject({ checked: 1, rearmed: 0, tooNew: 0 });
    expect(await release(task(0))).toEqual({ kind: 'hop', hop: 1 });
    expect([waiting(), topics.length]).toEqual([[[fresh, 45 * day]], 0]);
    expect(await release(task(0))).toMatchObject({ kind: 'published' });
    expect([waiting(), topics.length]).toEqual([[], 1]);
  });

  test('a message whose task could not be created moves to an active queue when redelivered', async () => {
    const { parts, failure, waiting } = setUp();
    const attributes = { 'ptk-key': 'k', 'ptk-delay-id': 'order 7', 'ptk-delay-ms': '5000' };
    const message = testMessage({ publishTimeMs: Date.UTC(2026, 0, 1), attributes });
    const context = { signal: new AbortController().signal };
    failure.schedule = new ToolkitError('SERVICE_UNAVAILABLE', 'there is no such queue');
    expect(await createDelay({ ...parts, queues: [old] })(message, context)).toMatchObject({
      kind: 'nack',
    });
    failure.schedule = undefined;
    expect(await createDelay({ ...parts, queues: [fresh] })(message, context)).toEqual({
      kind: 'ack',
      reason: 'scheduled',
    });
    expect(waiting()).toEqual([[fresh, 5_000]]);
  });

  test('a rescheduled message moves to an active queue', async () => {
    const { delays, delaysSince, waiting } = setUp();
    await delays.schedule(draft, { id: 'order 7', inMs: day });
    await delaysSince.reschedule('order 7', Date.UTC(2026, 0, 3));
    expect(waiting()).toEqual([[fresh, 2 * day]]);
  });
});
