/**
 * Tests the default behaviour of the low-level `createFifo` and `createInboxFifo`. The other test
 * files use the retry rules that `connect` sets up instead.
 */

import { describe, expect, test, vi } from 'vitest';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { createFifo } from '../../../src/low-level/fifo.ts';
import { createInboxFifo } from '../../../src/low-level/inbox-fifo.ts';
import { ack, nack, nackWithWait } from '../../../src/shared/core/delivery.ts';
import { waitFor } from '../../../src/shared/core/wait.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { InboxStore } from '../../../src/shared/dedup/inbox.ts';
import { triedMs } from '../../../src/shared/fifo/decide-state.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { memoryFifoStore, memoryRecordStore } from '../../../src/testing/memory.ts';
import { context, numbered, recording } from '../../support/setups/memory-fifo-processes.ts';
import { manualSystem } from '../../support/time/manual-system.ts';
import { type Effects, memoryTransactions } from '../support/memory-transactions.ts';

const hourMs = 3_600_000;
const failures = (count: number) => Array.from({ length: count }, () => new Error('down'));

/** Builds the arguments for `createFifo`. The store lacks the optional method `lowestFrom`. */
function setUp() {
  const system = manualSystem();
  const { lowestFrom: _, ...store } = memoryFifoStore(system.clock);
  const warn = vi.fn();
  const shared = { consumer: 'c', system, log: { ...silentLog, warn } };
  const parts = { ...shared, store, deadLetters: keptDeadLetters(), options: { holdMs: 0 } };
  return { system, store, warn, shared, parts };
}

describe('without backOffMs', () => {
  test('a failed message is not parked, and its next delivery runs at once', async () => {
    const { store, parts } = setUp();
    const fifo = createFifo(parts)(recording(...failures(1)));
    expect(await fifo(numbered(1), context())).toEqual(nack('failed'));
    expect(await store.waiting('c', 's')).toBe(0);
    expect(await fifo(numbered(1), context())).toEqual(ack('processed'));
  });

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

test('with backOffMs, a delivery is nacked until the back-off ends', async () => {
  const { system, parts } = setUp();
  const fifo = createFifo({ ...parts, backOffMs: () => 500 })(recording(...failures(1)));
  await fifo(numbered(1), context());
  expect(await fifo(numbered(1), context())).toEqual(nack('inProgress', 500));
  await system.time.advance(500);
  expect(await fifo(numbered(1), context())).toEqual(ack('processed'));
});

describe('a FIFO store without optional members', () => {
  test('parks early messages, and they run in order', async () => {
    const { store, parts } = setUp();
    const handle = recording();
    const fifo = createFifo(parts)(handle);
    for (const seq of [4, 2, 1, 3]) await fifo(numbered(seq), context());
    expect([handle.runs, await store.waiting('c', 's')]).toEqual([[1, 2, 3, 4], 0]);
  });

  test('gets one warning that long-parked duplicates need lowestFrom', async () => {
    const { system, warn, shared, parts } = setUp();
    const dedup = createDedup({ ...shared, store: memoryRecordStore<DedupRecord>(system.clock) });
    const fifo = createFifo(parts)(dedup(recording(nackWithWait(waitFor(480 * hourMs)))));
    await fifo({ ...numbered(1), publishTimeMs: system.clock.nowMs() }, context());
    for (let hour = 0; hour < 30; hour++) {
      await system.time.advance(hourMs);
      await fifo.sweep();
    }
    expect(warn.mock.calls.filter(([, text]) => text.includes('lowestFrom'))).toHaveLength(1);
  });
});

test('an inbox without put records a failure in a transaction, and the next delivery runs at once', async () => {
  const { system, store, parts } = setUp();
  const { effects, transactions } = memoryTransactions(store);
  const records = memoryRecordStore<DedupRecord>(system.clock);
  const written: DedupRecord[] = [];
  const inbox: InboxStore<Effects> = {
    get: records.get,
    async transact(key, work, keepMs) {
      const marker = await records.get(key);
      const record = await work(marker, []);
      if (record) {
        await records.put(key, record, marker?.version ?? 'absent', keepMs);
        written.push(record);
      }
      return 'committed';
    },
  };
  const handle = recording(...failures(1));
  const fifo = createInboxFifo({ ...parts, transactions, inbox })(async (message, own) => {
    own.transaction.push(message.messageId);
    await handle(message, own);
  });
  expect(await fifo(numbered(1), context())).toEqual(nack('failed'));
  expect([effects, written]).toMatchObject([[], [{ state: 'failed', attempts: 1 }]]);
  expect(await fifo(numbered(1), context())).toEqual(ack('processed'));
  expect(effects).toEqual(['m1']);
});
