import { afterEach, expect, test, vi } from 'vitest';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { createDedup, type DedupParts, streamDedups } from '../../../src/shared/dedup/dedup.ts';
import { createDedupFifo } from '../../../src/shared/fifo/dedup-fifo.ts';
import { createFifo } from '../../../src/shared/fifo/fifo.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { memoryFifoStore, memoryRecordStore } from '../../../src/testing/memory.ts';
import { manualSystem } from '../../support/manual-system.ts';
import { context, numbered, recording } from '../../support/memory-fifo-processes.ts';

const handComposed: typeof createDedupFifo = (fifo, dedup) => (handle) => createFifo(fifo)(createDedup(dedup)(handle));

/** Delivers sequence numbers 2, 1, 1 and 2, and counts the writes of dedup records. */
async function deliverThrough(compose: typeof createDedupFifo, attributes: Record<string, string>, own: Partial<DedupParts> = {}) {
  const system = manualSystem();
  const parts = { consumer: 'c', system, log: silentLog };
  const records = memoryRecordStore<DedupRecord>(system.clock);
  const puts = vi.spyOn(records, 'put');
  const handle = recording();
  const fifo = { ...parts, store: memoryFifoStore(system.clock), deadLetters: keptDeadLetters(), options: { holdMs: 0 } };
  const deliver = compose(fifo, { ...parts, store: records, ...own })(handle);
  const reasons = [];
  for (const seq of [2, 1, 1, 2]) reasons.push((await deliver(numbered(seq, attributes), context())).reason);
  return { reasons, runs: handle.runs, writes: puts.mock.calls.length };
}

const compact = { 'ptk-numbered-once': 'true' };

afterEach(() => void vi.restoreAllMocks());

test('a compact stream writes no dedup record, and the layers do not find each other through the WeakMap', async () => {
  const uses = [vi.spyOn(streamDedups, 'get'), vi.spyOn(streamDedups, 'set')];
  const reasons = ['parked', 'processed', 'old', 'old'];
  expect(await deliverThrough(createDedupFifo, compact)).toEqual({ reasons, runs: [1, 2], writes: 0 });
  for (const use of uses) expect(use).not.toHaveBeenCalled();
});

test.each<[string, Record<string, string>, Partial<DedupParts>]>([
  ['a stream that is not compact', {}, {}],
  ['a dedup layer that counts attempts', compact, { options: { maxAttempts: 3 } }],
  ['a dedup layer of another consumer', compact, { consumer: 'other' }],
])('%s keeps its dedup records, as with hand-composed layers', async (_, attributes, own) => {
  const explicit = await deliverThrough(createDedupFifo, attributes, own);
  expect(explicit.writes).toBe(4);
  expect(explicit).toEqual(await deliverThrough(handComposed, attributes, own));
});
