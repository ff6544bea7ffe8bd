import { expect, test } from 'vitest';
import type { PayloadStore } from '../../../src/entry/index.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { createDelays } from '../../../src/shared/delay/client.ts';
import type { DelayLedger } from '../../../src/shared/delay/ledger.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { memoryPayloadStore } from '../../../src/testing/memory-delays.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';

const day = 86_400_000;
/** The manual clock starts on 1 January 2026. */
const nowMs = Date.UTC(2026, 0, 1);
const data = Buffer.alloc(100_000);
const byId = { 'ptk-delay-id': 'order 7' };
const context = { signal: new AbortController().signal };

/** The delay layer with a payload store that records the retention time of each put. */
function setUp() {
  const store = memoryPayloadStore();
  const keptMs: number[] = [];
  const payloads: PayloadStore = {
    ...store,
    put: (ref, bytes, keepMs) => {
      keptMs.push(keepMs);
      return store.put(ref, bytes, keepMs);
    },
  };
  return { ...setUpDelay({ payloads }, { payloads }, { payloads }), keptMs };
}

test.each<[string, number, Record<string, string>, number]>([
  ['in 10 days', 10 * day, {}, 55 * day],
  ['in 1 s', 1_000, {}, 45 * day + 1_000],
  ['in 10 days, with a delay id', 10 * day, byId, 55 * day],
  ['now, with a delay id', 0, byId, 45 * day],
  ['a year ago, with a delay id', -365 * day, byId, 45 * day],
])(
  'the payload of a message that is due %s is kept until its task has ended',
  async (_, delayMs, id, keptMs) => {
    const world = setUp();
    const attributes = { ...id, 'ptk-deliver-at': new Date(nowMs + delayMs).toISOString() };
    expect(
      await world.delay(testMessage({ data, publishTimeMs: nowMs, attributes }), context),
    ).toMatchObject({ reason: 'scheduled' });
    expect(world.keptMs).toEqual([keptMs]);
  },
);

test.each([
  ['in 10 days', 10 * day, 55 * day],
  ['a year ago', -365 * day, 45 * day],
])(
  'schedule and reschedule keep a payload due %s until its task has ended',
  async (_, delayMs, keptMs) => {
    const { delays, keptMs: kept } = setUp();
    await delays.schedule({ data, key: 'k' }, { id: 'order 7', at: nowMs + delayMs });
    await delays.reschedule('order 7', nowMs + delayMs);
    expect(kept).toEqual([keptMs, keptMs]);
  },
);

test('releasing an occurrence extends the payload’s retention for the next occurrence', async () => {
  const { delays, release, task, keptMs, system } = setUp();
  await delays.schedule({ data, key: 'k' }, { id: 'order 7', everyMs: 10 * day });
  await system.time.advance(10 * day);
  await release(task(0));
  expect(keptMs).toEqual([55 * day, 55 * day]);
});

test('a recurrence cancelled during release keeps its entry until the message is published', async () => {
  const { delays, dispatched, task, failure, parts, system } = setUp();
  await delays.schedule({ data: Buffer.from('x'), key: 'k' }, { id: 'order 7', everyMs: 10 * day });
  await system.time.advance(10 * day);
  failure.publish = new ToolkitError('SERVICE_UNAVAILABLE', 'later');
  await expect(dispatched(task(0) ?? expect.fail())).rejects.toThrow('later');
  const written: unknown[] = [];
  const put: DelayLedger['put'] = (key, record, version, keepMs) => {
    written.push([record.state, keepMs]);
    return parts.ledger.put(key, record, version, keepMs);
  };
  expect(
    await createDelays({ ...parts, ledger: { ...parts.ledger, put } }).cancel('order 7'),
  ).toEqual({ outcome: 'tooLate' });
  expect(written).toEqual([['releasing', 'forever']]);
});
