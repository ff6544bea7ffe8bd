import { describe, expect, test } from 'vitest';
import type { Task } from '../../../src/entry/index.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { ReleaseParts } from '../../../src/shared/delay/dispatch.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryDelayLedger } from '../../../src/testing/memory-delays.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';
import { unentered } from '../../support/setups/tasks-without-entry.ts';
import { gate, manualSystem } from '../../support/time/manual-system.ts';

const context = { signal: new AbortController().signal };
const later = new ToolkitError('SERVICE_UNAVAILABLE', 'later');
const minute = 60_000;
const day = 1_440 * minute;

/** Sets up an entry whose first task is due now, and a release service with `maxAttempts: 3`. */
async function setUp(inMs: number, release: Partial<ReleaseParts> = {}) {
  const system = manualSystem();
  const ledger = memoryDelayLedger(system.clock);
  const failure: { get?: Error | undefined } = {};
  const get: typeof ledger.get = async (key) => {
    if (failure.get) throw failure.get;
    return ledger.get(key);
  };
  const world = setUpDelay(
    {},
    { system, ledger: { ...ledger, get }, options: { maxAttempts: 3 }, ...release },
    { system, ledger },
  );
  await world.delays.schedule({ data: Buffer.from('x'), key: 'k' }, { id: 'order 7', inMs });
  const waitMs = ({ scheduledForMs }: Task) => scheduledForMs - system.clock.nowMs();
  const only = world.task(0) ?? expect.fail();
  await system.time.advance(waitMs(only));
  /** The time until each task is due. */
  const waits = () => [...world.tasks.values()].map(waitMs);
  return { ...world, system, reading: failure, only, waits };
}

describe('the last release attempt for a ledger entry', () => {
  test('creates a new task on failure, which waits a minute and publishes once', async () => {
    const { topics, failure, deadLetters, release, only, task, waits, dispatched } =
      await setUp(5_000);
    failure.publish = later;
    await expect(dispatched(only, 2)).rejects.toThrow(later);
    for (const hop of [2, 3]) {
      expect(await release(task(0), 3)).toEqual({ kind: 'hop', hop });
      expect(waits()).toEqual([minute]);
    }
    failure.publish = undefined;
    expect(await release(task(0))).toEqual({ kind: 'published', messageId: 'out-0' });
    expect(await dispatched(only, 3)).toEqual({ kind: 'ended' });
    expect([topics.length, deadLetters.kept]).toEqual([1, []]);
  });

  test('logs an error on failure, even before the tenth attempt', async () => {
    const errors: string[] = [];
    const log = { ...silentLog, error: (_: object, text: string) => void errors.push(text) };
    const { failure, release, task } = await setUp(5_000, { log });
    failure.publish = later;
    await release(task(0), 3);
    expect(errors).toEqual(['still not released']);
  });

  test('creates a new task if the ledger is down, and keeps a later due time', async () => {
    const { topics, reading, release, task, waits, system } = await setUp(23 * day);
    reading.get = new ToolkitError('STORE_UNAVAILABLE', 'down');
    expect(await release(task(0), 3)).toEqual({ kind: 'hop', hop: 2 });
    expect(waits()).toEqual([minute]);
    reading.get = undefined;
    await system.time.advance(minute);
    expect(await release(task(0))).toEqual({ kind: 'hop', hop: 1 });
    expect([waits(), topics.length]).toEqual([[5 * day - minute], 0]);
    expect(await release(task(0))).toEqual({ kind: 'published', messageId: 'out-0' });
  });

  test('creates a new task during another dispatch, and the message is published once', async () => {
    const opened = gate();
    const came: string[] = [];
    const publisher = {
      publish: async (topic: string) => {
        await opened.opened;
        came.push(topic);
        return ['m1'];
      },
    };
    const { dispatched, only, task, release, system } = await setUp(5_000, { publisher });
    const first = dispatched(only, 2);
    await system.time.settled();
    expect(await release(only, 3)).toEqual({ kind: 'hop', hop: 2 });
    opened.open();
    expect(await first).toEqual({ kind: 'published', messageId: 'm1' });
    expect([await release(task(0)), came]).toEqual([{ kind: 'ended' }, ['final']]);
  });
});

test('a failed last attempt dead-letters a message without an id, and its key stays usable', async () => {
  const { delay, failure, release, dispatched, task, tasks, deadLetters, topics, system, delays } =
    setUpDelay({}, { options: { maxAttempts: 3 } });
  const publish = (messageId: string) =>
    delay(
      testMessage({
        messageId,
        publishTimeMs: system.clock.nowMs(),
        attributes: { 'ptk-key': 'k', 'ptk-delay-ms': '5000' },
      }),
      context,
    );
  await publish('1');
  const [only] = tasks.values();
  failure.publish = later;
  await expect(dispatched(only ?? expect.fail(), 2)).rejects.toThrow(later);
  expect(await release(only, 3)).toEqual({ kind: 'deadLettered', reason: 'attempts' });
  expect([
    deadLetters.kept.map(({ reason }) => reason),
    tasks.size,
    (await delays.get(only?.id ?? ''))?.state,
  ]).toEqual([['attempts'], 0, 'fired']);
  expect(await dispatched(only ?? expect.fail(), 4)).toEqual({ kind: 'ended' });
  failure.publish = undefined;
  await publish('2');
  await release(task(0));
  expect([topics.length, deadLetters.kept.length]).toEqual([1, 1]);
});

test('with a lost ledger entry, the last attempt creates a task if dead-lettering fails', async () => {
  const kept: string[] = [];
  const state: { down?: Error | undefined } = { down: later };
  const deadLetters: ReleaseParts['deadLetters'] = {
    publish: async (_, { reason }) => {
      if (state.down) throw state.down;
      kept.push(reason);
    },
  };
  const ledger = memoryDelayLedger(manualSystem().clock);
  const { delay, release, task } = setUpDelay(
    {},
    { deadLetters, ledger, options: { maxAttempts: 3 } },
  );
  await delay(testMessage({ attributes: { 'ptk-key': 'k', 'ptk-delay-ms': '5000' } }), context);
  expect(await release(task(0), 3)).toEqual({ kind: 'hop', hop: 2 });
  state.down = undefined;
  await release(task(0));
  expect(kept).toEqual(['ledgerMissing']);
});

test('without the ledger, the last attempt creates a task if dead-lettering fails', async () => {
  const kept: string[] = [];
  const state: { down?: Error | undefined } = { down: later };
  const deadLetters: ReleaseParts['deadLetters'] = {
    publish: async (_, { reason }) => {
      if (state.down) throw state.down;
      kept.push(reason);
    },
  };
  const { delay, failure, release, task, tasks } = setUpDelay(unentered, {
    deadLetters,
    options: { maxAttempts: 3 },
  });
  await delay(testMessage({ attributes: { 'ptk-key': 'k', 'ptk-delay-ms': '5000' } }), context);
  failure.publish = later;
  expect(await release(task(0), 3)).toEqual({ kind: 'hop', hop: 2 });
  state.down = undefined;
  expect(await release(task(0), 3)).toEqual({ kind: 'deadLettered', reason: 'attempts' });
  expect([kept, tasks.size]).toEqual([['attempts'], 0]);
});

test('a ledger entry that is lost after the publish causes no tombstone and no dead letter', async () => {
  const { clock } = manualSystem();
  const [before, wiped] = [memoryDelayLedger(clock), memoryDelayLedger(clock)];
  const current = (): typeof before => (topics.length === 0 ? before : wiped);
  const ledger: typeof before = {
    ...before,
    get: (key) => current().get(key),
    put: (...write) => current().put(...write),
  };
  const { delay, release, task, topics, deadLetters } = setUpDelay({ ledger }, { ledger });
  const position = { 'ptk-stream': 's', 'ptk-epoch': '1', 'ptk-seq': '1' };
  const attributes = { 'ptk-key': 'k', 'ptk-delay-ms': '5000', ...position };
  await delay(testMessage({ attributes }), context);
  const { kind } = await release(task(0));
  expect([kind, topics.length, deadLetters.kept.length]).toEqual(['published', 1, 0]);
});
