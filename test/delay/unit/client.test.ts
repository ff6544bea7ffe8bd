import { describe, expect, test } from 'vitest';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { Delayed, Schedule } from '../../../src/shared/delay/client.ts';
import type { DelayState } from '../../../src/shared/delay/ledger.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';

/** The manual clock starts on 1 January 2026. */
const nowMs = 1_767_225_600_000;
const later = new ToolkitError('SERVICE_UNAVAILABLE', 'later');
const draft = { data: Buffer.from('x'), key: 'k' };
const number = { 'ptk-stream': 's', 'ptk-epoch': '100', 'ptk-seq': '5' };
const inFive = { id: 'order 7', inMs: 5_000 };
const setUp = () => setUpDelay({}, {}, { targets: ['audit'] });
type World = ReturnType<typeof setUp>;
const sent = ({ topics }: World) =>
  topics.map(([topic, { attributes }]) => [
    topic,
    attributes['ptk-key'],
    attributes['ptk-tombstone'],
  ]);
const listed = async ({ list }: World['delays'], state?: DelayState) => {
  const found: Delayed[] = [];
  for await (const delayed of list(state)) found.push(delayed);
  return found;
};
const malformed = expect.objectContaining({ code: 'MALFORMED_MESSAGE' });

test('an entry whose publish was rejected reports isDeadLetter until scheduled again', async () => {
  const { delays, failure, release, task } = setUpDelay();
  await delays.schedule(draft, inFive);
  failure.publish = new ToolkitError('REFUSED', 'no');
  await release(task(0));
  expect(await delays.get('order 7')).toMatchObject({ state: 'fired', isDeadLetter: true });
  expect(await delays.schedule(draft, inFive)).not.toHaveProperty('isDeadLetter');
});

describe('schedule', () => {
  test('creates an entry and a task, and returns the entry', async () => {
    const { delays, tasks, bodies } = setUp();
    const delayed = await delays.schedule({ ...draft, attributes: { a: 'b' } }, inFive);
    expect(delayed).toEqual({
      id: 'order 7',
      state: 'pending',
      generation: 1,
      dueAtMs: nowMs + 5_000,
      target: 'final',
      key: 'k',
      recurrence: null,
      messageId: null,
    });
    expect(await delays.get('order 7')).toEqual(delayed);
    expect([...tasks.values()].map(({ scheduledForMs }) => scheduledForMs)).toEqual([
      nowMs + 5_000,
    ]);
    expect(bodies()).toMatchObject([
      {
        message: { data: 'eA==', attributes: { a: 'b', 'ptk-key': 'k' } },
        target: 'final',
        ledger: { id: 'order 7' },
      },
    ]);
  });

  test.each<[string, Schedule, number]>([
    ['an instant in ms', { at: nowMs + 1 }, nowMs + 1],
    ['an instant of the past', { at: '2020-10-08T15:01:23Z' }, 1_602_169_283_000],
    ['a date', { at: new Date(nowMs + 7) }, nowMs + 7],
    ['a delay of 0', { inMs: 0 }, nowMs],
    ['400 days', { inMs: 400 * 86_400_000 }, nowMs + 34_560_000_000],
  ])('takes %s', async (_, schedule, dueAtMs) => {
    const { delays } = setUp();
    expect(await delays.schedule(draft, schedule)).toMatchObject({ dueAtMs });
  });

  test.each<[string, object, object]>([
    ['seconds', draft, { at: 1_767_225_600 }],
    ['a delay given as a string', draft, { inMs: '60' }],
    ['an empty id', draft, { id: '', inMs: 1 }],
    ['an id of 1,025 bytes', draft, { id: 'a'.repeat(1_025), inMs: 1 }],
    ['a target that is not allowed', { ...draft, target: 'other' }, { inMs: 1 }],
    ['an empty key', { ...draft, key: '' }, { inMs: 1 }],
    [
      'an invalid sequence number',
      { ...draft, attributes: { ...number, 'ptk-seq': '0' } },
      { inMs: 1 },
    ],
    ['a recurrence without an occurrence', draft, { cron: '* * * * *' }],
  ])('refuses %s, and leaves nothing', async (_, given, schedule) => {
    const { delays, tasks } = setUp();
    await expect(delays.schedule(given as typeof draft, schedule as Schedule)).rejects.toThrow(
      malformed,
    );
    expect([tasks.size, (await listed(delays)).length]).toEqual([0, 0]);
  });

  test('generates a unique id if none is given', async () => {
    const { delays, tasks } = setUp();
    const [one, two] = [
      await delays.schedule(draft, { inMs: 1 }),
      await delays.schedule(draft, { inMs: 1 }),
    ];
    expect([one.id === two.id, tasks.size]).toEqual([false, 2]);
  });

  test('publishes to the given target, and drops the draft’s delay attributes', async () => {
    const world = setUp();
    const attributes = {
      'ptk-deliver-at': '2027-01-01T00:00:00Z',
      'ptk-target': 'final',
      'ptk-delay-id': 'x',
      a: 'b',
    };
    await world.delays.schedule({ ...draft, attributes, target: 'audit' }, inFive);
    await world.release(world.task(0));
    expect(world.topics).toEqual([
      [
        'audit',
        { data: Buffer.from('x'), attributes: { a: 'b', 'ptk-key': 'k', 'ptk-delay-count': '1' } },
      ],
    ]);
  });

  test('can be retried after an error, and leaves one task', async () => {
    const { delays, failure, tasks } = setUp();
    failure.schedule = later;
    await expect(delays.schedule(draft, inFive)).rejects.toThrow(later);
    failure.schedule = undefined;
    expect(await delays.schedule(draft, inFive)).toMatchObject({ generation: 1 });
    expect(tasks.size).toBe(1);
  });
});

describe('reusing a delay id', () => {
  test('replaces the pending message, so only the last is published, at its own due time', async () => {
    const world = setUp();
    for (const [index, key] of ['a', 'b', 'c'].entries()) {
      await world.system.time.advance(1_000);
      expect(await world.delays.schedule({ ...draft, key }, inFive)).toMatchObject({
        generation: index + 1,
        dueAtMs: nowMs + 6_000 + index * 1_000,
      });
      expect([...world.tasks.values()].map(({ scheduledForMs }) => scheduledForMs)).toEqual([
        nowMs + 6_000 + index * 1_000,
      ]);
    }
    await world.release(world.task(0));
    expect(sent(world)).toEqual([['final', 'c', undefined]]);
  });

  test('makes an already dispatched older task end without publishing', async () => {
    const world = setUp();
    await world.delays.schedule({ ...draft, key: 'a' }, inFive);
    const older = world.task(0) ?? expect.fail();
    await world.delays.schedule({ ...draft, key: 'b' }, inFive);
    expect(await world.dispatched(older)).toEqual({ kind: 'ended' });
    expect([world.topics.length, world.tasks.size]).toEqual([0, 1]);
  });

  test('removes the older payload, and keeps its own', async () => {
    const { delays, payloads, bodies } = setUp();
    await delays.schedule({ ...draft, data: Buffer.alloc(100_000, 1) }, inFive);
    const older = bodies()[0].payload;
    await delays.schedule({ ...draft, data: Buffer.alloc(100_000, 2) }, inFive);
    expect(await payloads.get(older)).toBeUndefined();
    expect((await payloads.get(bodies()[0].payload))?.at(-1)).toBe(2);
  });

  test('publishes a tombstone for the replaced message at once', async () => {
    const world = setUp();
    await world.delays.schedule({ ...draft, attributes: number }, inFive);
    await world.delays.schedule(
      { ...draft, key: 'l', attributes: { ...number, 'ptk-seq': '6' } },
      inFive,
    );
    expect(sent(world)).toEqual([['final', 'k', 'replaced']]);
    expect(world.topics[0]?.[1].attributes).toEqual({
      'ptk-key': 'k',
      ...number,
      'ptk-tombstone': 'replaced',
    });
  });

  test('publishes a failed tombstone at release if the call is not retried', async () => {
    const world = setUp();
    await world.delays.schedule({ ...draft, attributes: number }, inFive);
    world.failure.publish = later;
    await expect(world.delays.schedule({ ...draft, key: 'l' }, inFive)).rejects.toThrow(later);
    world.failure.publish = undefined;
    const newest = world.task(world.tasks.size - 1);
    expect(await world.release(newest)).toMatchObject({ kind: 'published' });
    expect(sent(world)).toEqual([
      ['final', 'k', 'replaced'],
      ['final', 'l', undefined],
    ]);
  });

  test('works after the message was published or cancelled', async () => {
    const world = setUp();
    await world.delays.schedule({ ...draft, key: 'a' }, inFive);
    await world.release(world.task(0));
    expect(await world.delays.schedule({ ...draft, key: 'b' }, inFive)).toMatchObject({
      state: 'pending',
      generation: 2,
      messageId: 'out-0',
    });
    await world.delays.cancel('order 7');
    expect(await world.delays.schedule({ ...draft, key: 'c' }, inFive)).toMatchObject({
      state: 'pending',
      generation: 3,
    });
    await world.release(world.task(0));
    expect(sent(world)).toEqual([
      ['final', 'a', undefined],
      ['final', 'c', undefined],
    ]);
  });
});

describe('reschedule', () => {
  test('changes the due time and deletes the old task', async () => {
    const world = setUp();
    await world.delays.schedule(draft, inFive);
    const older = world.task(0) ?? expect.fail();
    expect(await world.delays.reschedule('order 7', '2026-01-02T00:00:00Z')).toEqual({
      outcome: 'rescheduled',
      dueAtMs: 1_767_312_000_000,
      generation: 2,
    });
    expect([...world.tasks.values()].map(({ scheduledForMs }) => scheduledForMs)).toEqual([
      1_767_312_000_000,
    ]);
    expect(await world.dispatched(older)).toEqual({ kind: 'ended' });
    expect(await world.release(world.task(0))).toEqual({ kind: 'published', messageId: 'out-0' });
    expect(sent(world)).toEqual([['final', 'k', undefined]]);
  });

  test('keeps the payload, and fails if the payload is missing', async () => {
    const { delays, payloads, bodies } = setUp();
    await delays.schedule({ ...draft, data: Buffer.alloc(100_000) }, inFive);
    expect(await delays.reschedule('order 7', nowMs + 9_000)).toMatchObject({
      outcome: 'rescheduled',
    });
    const { payload } = bodies()[0];
    expect(await payloads.get(payload)).toBeDefined();
    await payloads.remove(payload);
    await expect(delays.reschedule('order 7', nowMs + 9_999)).rejects.toThrow(
      expect.objectContaining({ code: 'PAYLOAD_MISSING' }),
    );
    expect(await delays.get('order 7')).toMatchObject({ dueAtMs: nowMs + 9_000 });
  });

  test('of an unknown, cancelled or published message changes nothing', async () => {
    const world = setUp();
    expect(await world.delays.reschedule('order 8', nowMs)).toEqual({ outcome: 'unknown' });
    await world.delays.schedule(draft, inFive);
    await world.release(world.task(0));
    expect(await world.delays.reschedule('order 7', nowMs + 9_000)).toEqual({ outcome: 'tooLate' });
    await world.delays.cancel('order 9');
    expect(await world.delays.reschedule('order 9', nowMs + 9_000)).toEqual({ outcome: 'unknown' });
    await world.delays.schedule(draft, { ...inFive, id: 'order 9' });
    await world.delays.cancel('order 9');
    expect(await world.delays.reschedule('order 9', nowMs + 9_000)).toEqual({
      outcome: 'cancelled',
    });
    expect(world.tasks.size).toBe(0);
  });

  test('rejects an invalid time', async () => {
    const { delays } = setUp();
    await delays.schedule(draft, inFive);
    await expect(delays.reschedule('order 7', 60)).rejects.toThrow(malformed);
    expect(await delays.get('order 7')).toMatchObject({ generation: 1 });
  });
});

describe('list', () => {
  test('has every entry once over three pages, the earliest due first', async () => {
    const { delays } = setUp();
    // Schedules 251 entries out of due order. About 20 entries share each due time.
    for (let index = 0; index < 251; index++)
      await delays.schedule(draft, { id: `order ${index}`, inMs: ((index * 37) % 13) * 1_000 });
    const found = await listed(delays);
    expect(new Set(found.map(({ id }) => id)).size).toBe(251);
    expect(found).toHaveLength(251);
    const due = found.map(({ dueAtMs }) => dueAtMs - nowMs);
    expect(due).toEqual(due.toSorted((a, b) => a - b));
    expect([due[0], due[250]]).toEqual([0, 12_000]);
  });

  test.each([100, 200])('ends when %i entries fill the last page exactly', async (count) => {
    const { delays } = setUp();
    for (let index = 0; index < count; index++)
      await delays.schedule(draft, { id: `order ${index}`, inMs: 1 });
    expect(await listed(delays)).toHaveLength(count);
  });

  test('filters by state', async () => {
    const { delays, release, task } = setUp();
    for (const id of ['a', 'b', 'c']) await delays.schedule(draft, { id, inMs: 1 });
    await release(task(0));
    await delays.cancel('b');
    const idsOf = async (state?: DelayState) => (await listed(delays, state)).map(({ id }) => id);
    expect(
      await Promise.all([idsOf(), idsOf('fired'), idsOf('cancelled'), idsOf('releasing')]),
    ).toEqual([['c'], ['a'], ['b'], []]);
  });
});

test('get returns undefined for an unknown id', async () => {
  expect(await setUp().delays.get('order 7')).toBeUndefined();
});
