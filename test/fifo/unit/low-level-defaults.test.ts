/**
 * Tests the default behaviour of the low-level `createFifo`. The other test files
 * use the retry rules that `connect` sets up instead.
 */

import { describe, expect, test } from 'vitest';
import { createFifo } from '../../../src/low-level/fifo.ts';
import { ack, nack } from '../../../src/shared/core/delivery.ts';
import { triedMs } from '../../../src/shared/fifo/decide-state.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { memoryFifoStore } from '../../../src/testing/memory.ts';
import { context, numbered, recording } from '../../support/setups/memory-fifo-processes.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const failures = (count: number) => Array.from({ length: count }, () => new Error('down'));

/** Builds the arguments for `createFifo`. */
function setUp() {
  const system = manualSystem();
  const store = memoryFifoStore(system.clock);
  const shared = { consumer: 'c', system, log: silentLog };
  const parts = { ...shared, store, deadLetters: keptDeadLetters(), options: { holdMs: 0 } };
  return { system, store, parts };
}

describe('without retry', () => {
  test('a failed message is not parked, and its next delivery runs at once', async () => {
    const { store, parts } = setUp();
    const fifo = createFifo(parts)(recording(...failures(1)));
    expect(await fifo(numbered(1), context())).toEqual(nack('failed'));
    expect(await store.waiting('c', 's')).toBe(0);
    expect(await fifo(numbered(1), context())).toEqual(ack('processed'));
  });

  test.each(['park', 'nack'] as const)(
    'with early: %s, a failed message is parked before its subscription deletes it',
    async (early) => {
      const { parts } = setUp();
      const handle = recording(...failures(1));
      const fifo = createFifo({ ...parts, early, isExpiring: () => true })(handle);
      expect(await fifo(numbered(1), context())).toEqual(ack('parked'));
      await fifo.sweep('s');
      expect(handle.runs).toEqual([1, 1]);
    },
  );

  test('each delivery is an attempt, until maxAttempts blocks the stream', async () => {
    const { store, parts } = setUp();
    const fifo = createFifo({ ...parts, options: { maxAttempts: 3 } })(recording(...failures(3)));
    for (const verdict of [nack('failed'), nack('failed'), ack('parked')])
      expect(await fifo(numbered(1), context())).toEqual(verdict);
    expect(await store.blockedStreams('c')).toMatchObject([{ stream: 's' }]);
  });

  test('the wait for a late redelivery counts as time in which the message is failing', async () => {
    const { system, store, parts } = setUp();
    const fifo = createFifo(parts)(recording(...failures(2)));
    for (const waitMs of [70_000, 30_000]) {
      await fifo(numbered(1), context());
      await system.time.advance(waitMs);
    }
    expect(triedMs((await store.get('c~s')) ?? expect.unreachable())).toBe(100_000);
  });
});

test('early messages are parked, and run in order', async () => {
  const { store, parts } = setUp();
  const handle = recording();
  const fifo = createFifo(parts)(handle);
  for (const seq of [4, 2, 1, 3]) await fifo(numbered(seq), context());
  expect([handle.runs, await store.waiting('c', 's')]).toEqual([[1, 2, 3, 4], 0]);
});
