import { describe, expect, test } from 'vitest';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { ReleaseParts } from '../../../src/shared/delay/dispatch.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';
import { gate } from '../../support/time/manual-system.ts';

const context = { signal: new AbortController().signal };
const nowMs = 1_767_225_600_000;
const later = new ToolkitError('SERVICE_UNAVAILABLE', 'later');
const draft = { data: Buffer.from('x'), key: 'k' };
const number = { 'ptk-stream': 's', 'ptk-epoch': '100', 'ptk-seq': '5' };
const inFive = { id: 'order 7', inMs: 5_000 };
const sent = ({ topics }: ReturnType<typeof setUpDelay>) =>
  topics.map(([topic, { attributes }]) => [
    topic,
    attributes['ptk-key'],
    attributes['ptk-tombstone'],
  ]);
/**
 * A message with the delay id `order 7` and a delay of 5 s, published `publishedMs` after the
 * start.
 */
const delayedMessage = (
  key: string,
  publishedMs: number,
  attributes: Record<string, string> = {},
  messageId = key,
) =>
  testMessage({
    messageId,
    data: 'x',
    publishTimeMs: nowMs + publishedMs,
    attributes: {
      'ptk-key': key,
      'ptk-delay-id': 'order 7',
      'ptk-delay-ms': '5000',
      ...attributes,
    },
  });

describe('cancel', () => {
  test('of a pending message deletes its task and prevents publishing', async () => {
    const world = setUpDelay();
    await world.delays.schedule(draft, inFive);
    const only = world.task(0) ?? expect.fail();
    expect(await world.delays.cancel('order 7')).toEqual({ outcome: 'cancelled' });
    expect([world.tasks.size, (await world.delays.get('order 7'))?.state]).toEqual([
      0,
      'cancelled',
    ]);
    expect(await world.dispatched(only)).toEqual({ kind: 'ended' });
    expect(world.topics).toEqual([]);
  });

  test('can be retried, and then publishes the tombstone that failed', async () => {
    const world = setUpDelay();
    await world.delays.schedule({ ...draft, attributes: number }, inFive);
    world.failure.publish = later;
    await expect(world.delays.cancel('order 7')).rejects.toThrow(later);
    world.failure.publish = undefined;
    expect(await world.delays.cancel('order 7')).toEqual({ outcome: 'cancelled' });
    expect(sent(world)).toEqual([['final', 'k', 'cancelled']]);
  });

  test('called again also drops messages published since the first call', async () => {
    const world = setUpDelay();
    await world.delay(delayedMessage('a', 0), context);
    await world.system.time.advance(1_000);
    await world.delays.cancel('order 7');
    await world.system.time.advance(2_000);
    expect(await world.delays.cancel('order 7')).toEqual({ outcome: 'cancelled' });
    expect(await world.delay(delayedMessage('b', 2_000), context)).toEqual({
      kind: 'ack',
      reason: 'superseded',
    });
    expect(await world.delay(delayedMessage('c', 3_001), context)).toEqual({
      kind: 'ack',
      reason: 'scheduled',
    });
    expect(world.tasks.size).toBe(1);
  });

  test('of a stream message publishes one tombstone', async () => {
    const world = setUpDelay();
    await world.delays.schedule({ ...draft, attributes: { ...number, a: 'b' } }, inFive);
    expect(await world.delays.cancel('order 7')).toEqual({ outcome: 'cancelled' });
    const attributes = { a: 'b', 'ptk-key': 'k', ...number, 'ptk-tombstone': 'cancelled' };
    expect(world.topics).toEqual([['final', { data: new Uint8Array(), attributes }]]);
  });

  test('removes the payload', async () => {
    const { delays, payloads, bodies } = setUpDelay();
    await delays.schedule({ ...draft, data: Buffer.alloc(100_000) }, inFive);
    const { payload } = bodies()[0];
    await delays.cancel('order 7');
    expect(await payloads.get(payload)).toBeUndefined();
  });

  test('of a published message returns tooLate', async () => {
    const world = setUpDelay();
    await world.delays.schedule(draft, inFive);
    await world.release(world.task(0));
    expect(await world.delays.cancel('order 7')).toEqual({ outcome: 'tooLate' });
    expect(world.topics).toHaveLength(1);
  });

  test('during publishing returns tooLate, even a minute later', async () => {
    const opened = gate();
    const publisher = { publish: () => opened.opened.then(() => ['m1']) };
    const { delays, task, dispatched, system } = setUpDelay({}, { publisher });
    await delays.schedule(draft, inFive);
    const released = dispatched(task(0) ?? expect.fail());
    await system.time.settled();
    expect(await delays.cancel('order 7')).toEqual({ outcome: 'tooLate' });
    await system.time.advance(60_000);
    expect(await delays.cancel('order 7')).toEqual({ outcome: 'tooLate' });
    opened.open();
    expect(await released).toEqual({ kind: 'published', messageId: 'm1' });
  });

  test('of a concurrently deleted entry fails with a retryable error', async () => {
    const { delays, ledger } = setUpDelay();
    await delays.schedule(draft, inFive);
    ledger.put = async () => ({ conflict: undefined });
    await expect(delays.cancel('order 7')).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' });
  });

  test('of an id of 1,025 bytes is refused', async () => {
    await expect(setUpDelay().delays.cancel('a'.repeat(1_025))).rejects.toThrow(
      'the delay id takes 1025 bytes',
    );
  });
});

describe('cancel of a recurrence that is being released', () => {
  const setUp = async (release: Partial<ReleaseParts> = {}) => {
    const world = setUpDelay({}, release);
    await world.delays.schedule(
      { ...draft, data: Buffer.alloc(100_000) },
      { id: 'order 7', everyMs: 60_000 },
    );
    await world.system.time.advance(60_000);
    return { ...world, first: world.task(0) ?? expect.fail() };
  };
  const ended = { state: 'fired', recurrence: null, generation: 1 };

  test('returns tooLate for the current occurrence, and stops later occurrences', async () => {
    const opened = gate();
    const { delays, dispatched, system, tasks, names, first } = await setUp({
      publisher: { publish: () => opened.opened.then(() => ['m1']) },
    });
    const released = dispatched(first);
    await system.time.settled();
    expect(await delays.cancel('order 7')).toEqual({ outcome: 'tooLate' });
    opened.open();
    expect(await released).toEqual({ kind: 'published', messageId: 'm1' });
    expect(await delays.get('order 7')).toMatchObject({ ...ended, messageId: 'm1' });
    expect([tasks.size, names.size]).toEqual([1, 1]);
  });

  test('during a Pub/Sub outage still publishes the current occurrence once', async () => {
    const world = await setUp();
    world.failure.publish = later;
    await expect(world.dispatched(world.first)).rejects.toThrow(later);
    expect(await world.delays.cancel('order 7')).toEqual({ outcome: 'tooLate' });
    world.failure.publish = undefined;
    await world.release(world.first);
    expect(sent(world)).toEqual([['final', 'k@2026-01-01T00:01:00.000Z', undefined]]);
    expect([world.tasks.size, await world.delays.get('order 7')]).toMatchObject([0, ended]);
  });
});

describe('cancel of an unknown id', () => {
  test.each([
    ['drops a message published before the cancel', 999, 'superseded', []],
    ['keeps a message published after the cancel', 1_001, 'scheduled', [['final', 'a', undefined]]],
  ])('%s that arrives later', async (_, publishedMs, reason, published) => {
    const world = setUpDelay();
    await world.system.time.advance(1_000);
    expect(await world.delays.cancel('order 7')).toEqual({ outcome: 'unknown' });
    expect(await world.delay(delayedMessage('a', publishedMs), context)).toEqual({
      kind: 'ack',
      reason,
    });
    if (world.task(0)) await world.release(world.task(0));
    expect(sent(world)).toEqual(published);
  });

  test('publishes a tombstone for the dropped message', async () => {
    const world = setUpDelay();
    await world.system.time.advance(1_000);
    await world.delays.cancel('order 7');
    expect(await world.delay(delayedMessage('a', 0, number), context)).toEqual({
      kind: 'ack',
      reason: 'superseded',
    });
    expect(sent(world)).toEqual([['final', 'a', 'superseded']]);
    expect(world.tasks.size).toBe(0);
  });
});

describe('messages under one id', () => {
  test('replace each other in publish order, not in arrival order', async () => {
    const world = setUpDelay();
    for (const [key, publishedMs, reason] of [
      ['b', 2_000, 'scheduled'],
      ['a', 1_000, 'superseded'],
      ['c', 3_000, 'scheduled'],
      ['b', 2_000, 'superseded'],
    ] as const)
      expect(await world.delay(delayedMessage(key, publishedMs), context)).toEqual({
        kind: 'ack',
        reason,
      });
    expect([...world.tasks.values()].map(({ scheduledForMs }) => scheduledForMs - nowMs)).toEqual([
      8_000,
    ]);
    await world.release(world.task(0));
    expect(sent(world)).toEqual([['final', 'c', undefined]]);
  });

  test('with the same publish time are ordered by message id', async () => {
    const world = setUpDelay();
    for (const id of ['9', '11', '10'])
      await world.delay(delayedMessage(`k${id}`, 0, {}, id), context);
    await world.release(world.task(0));
    expect(sent(world)).toEqual([['final', 'k11', undefined]]);
  });

  test('are released once, even if redelivered or republished', async () => {
    const world = setUpDelay();
    for (const [messageId, publishedMs] of [
      ['1', 0],
      ['1', 0],
      ['2', 300],
    ] as const)
      expect(await world.delay(delayedMessage('a', publishedMs, {}, messageId), context)).toEqual({
        kind: 'ack',
        reason: 'scheduled',
      });
    expect(world.tasks.size).toBe(1);
    await world.release(world.task(0));
    for (const [messageId, publishedMs] of [
      ['1', 0],
      ['3', 6_000],
    ] as const)
      expect(await world.delay(delayedMessage('a', publishedMs, {}, messageId), context)).toEqual({
        kind: 'ack',
        reason: 'superseded',
      });
    expect([world.topics.length, world.tasks.size]).toEqual([1, 0]);
  });

  test('get their task on redelivery if creating the task failed', async () => {
    const world = setUpDelay();
    world.failure.schedule = later;
    expect(await world.delay(delayedMessage('a', 0), context)).toEqual({
      kind: 'nack',
      reason: 'failed',
    });
    world.failure.schedule = undefined;
    expect([world.tasks.size, (await world.delays.get('order 7'))?.state]).toEqual([0, 'pending']);
    expect(await world.delay(delayedMessage('a', 0), context)).toEqual({
      kind: 'ack',
      reason: 'scheduled',
    });
    expect([world.tasks.size, (await world.delays.get('order 7'))?.generation]).toEqual([1, 1]);
  });

  test('leave tombstones when replaced or superseded', async () => {
    const world = setUpDelay();
    await world.delay(delayedMessage('a', 1_000, number), context);
    await world.delay(delayedMessage('b', 2_000, { ...number, 'ptk-seq': '6' }), context);
    await world.delay(delayedMessage('z', 0, { ...number, 'ptk-seq': '4' }), context);
    await world.release(world.task(0));
    expect(
      world.topics.map(([, { attributes }]) => [
        attributes['ptk-key'],
        attributes['ptk-seq'],
        attributes['ptk-tombstone'],
      ]),
    ).toEqual([
      ['a', '5', 'replaced'],
      ['z', '4', 'superseded'],
      // The placeholder (tombstone) for the replaced message is published again at the due time,
      // because the process that replaced the message may have died before publishing it.
      ['a', '5', 'replaced'],
      ['b', '6', undefined],
    ]);
  });

  test('leave a tombstone for a superseded correction, but not again for a redelivery', async () => {
    const world = setUpDelay();
    await world.delay(delayedMessage('a', 0, number), context);
    await world.delay(delayedMessage('b', 2_000), context);
    const numbers = () => world.topics.map(([, { attributes }]) => attributes['ptk-seq']);
    expect(numbers()).toEqual(['5']);
    await world.delay(delayedMessage('a', 0, number), context);
    expect(numbers()).toEqual(['5']);
    await world.delay(delayedMessage('a', 1_000, { ...number, 'ptk-seq': '6' }, 'c'), context);
    expect(numbers()).toEqual(['5', '6']);
  });

  test('leave a tombstone when replaced, which the next replacement repeats', async () => {
    const world = setUpDelay();
    for (let seq = 1; seq <= 4; seq++) {
      const attributes = { ...number, 'ptk-seq': String(seq) };
      await world.delays.schedule({ ...draft, key: `k${seq}`, attributes }, inFive);
    }
    expect(world.topics.map(([, { attributes }]) => attributes['ptk-seq'])).toEqual([
      '1',
      '1',
      '2',
      '2',
      '3',
    ]);
  });

  test('that are due now have an entry and a task too', async () => {
    const world = setUpDelay();
    const { 'ptk-delay-ms': _, ...attributes } = delayedMessage('a', 0).attributes;
    expect(await world.delay({ ...delayedMessage('a', 0), attributes }, context)).toEqual({
      kind: 'ack',
      reason: 'scheduled',
    });
    expect(await world.delays.get('order 7')).toMatchObject({ state: 'pending', dueAtMs: nowMs });
    await world.release(world.task(0));
    expect(sent(world)).toEqual([['final', 'a', undefined]]);
  });

  test('are dead-lettered if the id is empty', async () => {
    const world = setUpDelay();
    expect(
      await world.delay(delayedMessage('a', 0, { 'ptk-delay-id': '' }), context),
    ).toMatchObject({
      kind: 'deadLetter',
      reason: 'malformed',
    });
    expect(world.tasks.size).toBe(0);
  });
});
