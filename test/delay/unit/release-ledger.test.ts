import { describe, expect, test } from 'vitest';
import type { OutgoingMessage, Task } from '../../../src/entry/index.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { createRelease } from '../../../src/shared/delay/release.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { faultyStore, type StoreFault } from '../../support/fakes/faulty-store.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';
import { gate, settled } from '../../support/time/manual-system.ts';

const later = new ToolkitError('SERVICE_UNAVAILABLE', 'later');
const draft = { data: Buffer.from('x'), key: 'k' };
const number = { 'ptk-stream': 's', 'ptk-epoch': '100', 'ptk-seq': '5' };
const day = 86_400_000;

/** Schedules a message with the id `order 7` and a delay of 5 s. */
async function setUp(
  given: { attributes?: Record<string, string>; data?: Buffer } = {},
  release: Parameters<typeof setUpDelay>[1] = {},
) {
  const world = setUpDelay({}, release);
  await world.delays.schedule({ ...draft, ...given }, { id: 'order 7', inMs: 5_000 });
  const only = world.task(0) ?? expect.fail();
  const stateOf = async () => (await world.delays.get('order 7'))?.state;
  return { ...world, only, stateOf };
}

/** The topic, key and tombstone reason of each published message. */
const sent = (topics: [string, OutgoingMessage][]) =>
  topics.map(([topic, { attributes }]) => [
    topic,
    attributes['ptk-key'],
    attributes['ptk-tombstone'],
  ]);

describe('a task of the ledger', () => {
  test('publishes its entry once, even if dispatched again', async () => {
    const { topics, dispatched, only, delays } = await setUp();
    expect(await dispatched(only)).toEqual({ kind: 'published', messageId: 'out-0' });
    expect(await dispatched(only, 2)).toEqual({ kind: 'ended' });
    expect(topics).toEqual([
      ['final', { data: Buffer.from('x'), attributes: { 'ptk-key': 'k', 'ptk-delay-count': '1' } }],
    ]);
    expect(await delays.get('order 7')).toMatchObject({ state: 'fired', messageId: 'out-0' });
  });

  test('waits for another dispatch’s lease, and then publishes a copy with the same key', async () => {
    const opened = gate();
    const keys: (string | undefined)[] = [];
    const publisher = {
      publish: async (_topic: string, [message]: readonly OutgoingMessage[]) => {
        keys.push(message?.attributes['ptk-key']);
        const id = `m${keys.length}`;
        if (keys.length === 1) await opened.opened;
        return [id];
      },
    };
    const { system, dispatched, only, delays } = await setUp({}, { publisher });
    const first = dispatched(only);
    await system.time.advance(59_999);
    expect(await dispatched(only, 2)).toEqual({ kind: 'busy' });
    await system.time.advance(1);
    expect(await dispatched(only, 3)).toEqual({ kind: 'published', messageId: 'm2' });
    opened.open();
    expect(await first).toEqual({ kind: 'ended' });
    expect(keys).toEqual(['k', 'k']);
    expect(await delays.get('order 7')).toMatchObject({ state: 'fired', messageId: 'm2' });
  });

  test('can retry a failed publish at once, but can no longer be cancelled or rescheduled', async () => {
    const { topics, failure, dispatched, only, delays, stateOf } = await setUp();
    failure.publish = later;
    for (const attempt of [1, 2]) await expect(dispatched(only, attempt)).rejects.toThrow(later);
    expect(await stateOf()).toBe('releasing');
    expect(await delays.cancel('order 7')).toEqual({ outcome: 'tooLate' });
    expect(await delays.reschedule('order 7', 1_800_000_000_000)).toEqual({ outcome: 'tooLate' });
    failure.publish = undefined;
    expect(await dispatched(only, 3)).toEqual({ kind: 'published', messageId: 'out-0' });
    expect([topics.length, await stateOf()]).toEqual([1, 'fired']);
  });

  test('whose publish was not answered publishes a copy under the same key', async () => {
    const { topics, failure, dispatched, only } = await setUp();
    failure.answer = later;
    await expect(dispatched(only)).rejects.toThrow(later);
    failure.answer = undefined;
    expect(await dispatched(only, 2)).toEqual({ kind: 'published', messageId: 'out-1' });
    expect(topics[1]).toEqual(topics[0]);
  });

  test('is dead-lettered once if its entry was deleted, even if dispatched again', async () => {
    const { only } = await setUp();
    const { dispatched, deadLetters } = setUpDelay();
    for (let dispatch = 0; dispatch < 3; dispatch++)
      expect(await dispatched(only)).toEqual({ kind: 'deadLettered', reason: 'ledgerMissing' });
    expect(deadLetters.kept).toHaveLength(1);
  });

  test.each<[string, StoreFault[]]>([
    ['the response to its claim is lost', ['answer-lost']],
    ['its claim fails at first', ['failed']],
    ['the client library retries its claim', ['own-conflict']],
    ['the response to its final write is lost', ['own-conflict', 'answer-lost']],
    ['its final write fails at first', ['own-conflict', 'failed']],
  ])('publishes once if %s', async (_, faults) => {
    const { topics, parts, system, deadLetters, only, stateOf } = await setUp();
    const ledger = { ...parts.ledger, ...faultyStore(parts.ledger, [...faults]) };
    const releasing = createRelease({
      ...parts,
      ledger,
      deadLetters,
      store: memoryRecordStore<never>(system.clock),
    });
    const dispatch = () =>
      settled(
        system,
        releasing({ id: only.id, queue: 'q', body: Buffer.from(only.body).toString(), attempt: 1 }),
      );
    expect(await dispatch()).toEqual({ kind: 'published', messageId: 'out-0' });
    expect(await dispatch()).toEqual({ kind: 'ended' });
    expect([topics.length, await stateOf()]).toEqual([1, 'fired']);
  });
});

describe('a task whose ledger entry has changed', () => {
  /** Dispatches a task to a release service that uses a different ledger. */
  const dispatchedElsewhere = async (task: Task, other: ReturnType<typeof setUpDelay>) => {
    const found = await other.dispatched(task);
    return { found, sent: sent(other.topics), letters: other.deadLetters.kept };
  };

  test.each(['none', 'one that was made anew'])(
    'is dead-lettered with a tombstone if the entry is lost (current entry: %s)',
    async (which) => {
      const { only } = await setUp({ attributes: number });
      const other = setUpDelay();
      // Each setup generates ids from its own counter. Scheduling another message first makes the
      // internal id of `order 7` differ between the two setups.
      if (which !== 'none')
        for (const id of ['order 6', 'order 7'])
          await other.delays.schedule({ ...draft, key: 'l' }, { id, inMs: 5_000 });
      const { found, sent, letters } = await dispatchedElsewhere(only, other);
      expect(found).toEqual({ kind: 'deadLettered', reason: 'ledgerMissing' });
      expect(sent).toEqual([['final', 'k', 'ledgerMissing']]);
      expect(letters).toMatchObject([
        {
          message: { data: Buffer.from('x'), attributes: { 'ptk-key': 'k', ...number } },
          reason: 'ledgerMissing',
        },
      ]);
      if (which !== 'none')
        expect(await other.delays.get('order 7')).toMatchObject({ state: 'pending', key: 'l' });
    },
  );

  test('creates the missing task of a newer generation', async () => {
    const { topics, tasks, failure, delays, release, only, dispatched, task } = await setUp();
    failure.schedule = later;
    await expect(
      delays.schedule({ ...draft, key: 'l' }, { id: 'order 7', inMs: 9_000 }),
    ).rejects.toThrow(later);
    failure.schedule = undefined;
    expect([tasks.size, await delays.get('order 7')]).toMatchObject([
      1,
      { generation: 2, key: 'l' },
    ]);
    expect(await release(only)).toEqual({ kind: 'ended' });
    expect(await dispatched(only)).toEqual({ kind: 'ended' });
    expect([tasks.size, topics.length]).toEqual([1, 0]);
    expect(await release(task(0))).toEqual({ kind: 'published', messageId: 'out-0' });
    expect(sent(topics)).toEqual([['final', 'l', undefined]]);
  });

  test('publishes the outstanding tombstone of a cancelled entry', async () => {
    const { topics, failure, delays, dispatched, only } = await setUp({ attributes: number });
    failure.publish = later;
    await expect(delays.cancel('order 7')).rejects.toThrow(later);
    failure.publish = undefined;
    expect(await dispatched(only)).toEqual({ kind: 'ended' });
    expect(sent(topics)).toEqual([['final', 'k', 'cancelled']]);
  });
});

describe('a ledger message that can never be published', () => {
  const refused = new ToolkitError('REFUSED', 'no');

  test('is dead-lettered once, and its entry becomes fired', async () => {
    const { topics, failure, deadLetters, dispatched, only, stateOf, tasks } = await setUp();
    failure.publish = refused;
    expect(await dispatched(only)).toEqual({ kind: 'deadLettered', reason: 'refused' });
    failure.publish = undefined;
    expect(await dispatched(only, 2)).toEqual({ kind: 'ended' });
    expect([topics.length, deadLetters.kept.length, await stateOf(), tasks.size]).toEqual([
      0,
      1,
      'fired',
      1,
    ]);
  });

  test('is dead-lettered once even if the topic rejects the tombstone', async () => {
    const { failure, deadLetters, dispatched, only, stateOf } = await setUp({ attributes: number });
    failure.publish = refused;
    expect(await dispatched(only)).toEqual({ kind: 'deadLettered', reason: 'refused' });
    expect([deadLetters.kept.length, await stateOf()]).toEqual([1, 'fired']);
  });

  test('is dead-lettered once, with a tombstone, if its payload is missing', async () => {
    const { topics, payloads, bodies, deadLetters, dispatched, only, stateOf } = await setUp({
      attributes: number,
      data: Buffer.alloc(100_000),
    });
    await payloads.remove(bodies()[0].payload);
    expect(await dispatched(only)).toEqual({ kind: 'deadLettered', reason: 'payloadMissing' });
    expect(await dispatched(only, 2)).toEqual({ kind: 'ended' });
    expect([sent(topics), deadLetters.kept.length, await stateOf()]).toEqual([
      [['final', 'k', 'deadLetter']],
      1,
      'fired',
    ]);
  });
});

describe('with a delay id', () => {
  test('a 10 MB payload is released unchanged and then deleted', async () => {
    const data = Buffer.alloc(9_999_875, 'grüße');
    const { topics, payloads, bodies, dispatched, only } = await setUp({ data });
    const { payload } = bodies()[0];
    expect(await dispatched(only)).toEqual({ kind: 'published', messageId: 'out-0' });
    expect(Buffer.compare(Buffer.from(topics[0]?.[1].data ?? ''), data)).toBe(0);
    expect(await payloads.get(payload)).toBeUndefined();
  });

  test('a 400-day delay takes 23 generations, and a reschedule invalidates the last task', async () => {
    const { topics, delays, task, release, system } = setUpDelay();
    await delays.schedule(draft, { id: 'order 7', inMs: 400 * day });
    for (let hop = 1; hop < 23; hop++) {
      await system.time.advance(18 * day);
      expect(await release(task(0))).toEqual({ kind: 'hop', hop: 1 });
    }
    expect(await delays.get('order 7')).toMatchObject({ state: 'pending', generation: 23 });
    const last = task(0);
    await delays.reschedule('order 7', system.clock.nowMs() + day);
    expect(await release(last)).toEqual({ kind: 'ended' });
    expect(topics).toEqual([]);
    expect(await release(task(0))).toEqual({ kind: 'published', messageId: 'out-0' });
    expect((await delays.get('order 7'))?.state).toBe('fired');
  });
});
