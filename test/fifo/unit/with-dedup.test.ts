import { expect, test, vi } from 'vitest';
import { createDedup } from '../../../src/low-level/dedup.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { DedupParts } from '../../../src/shared/dedup/key-layer-parts.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { memoryFifoStore, memoryRecordStore } from '../../../src/testing/memory.ts';
import { connectFifo } from '../../support/setups/connect-fifo.ts';
import { context, numbered, recording } from '../../support/setups/memory-fifo-processes.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

/** Delivers sequence numbers 2, 1, 1 and 2, and counts the writes of dedup records. */
async function deliverThrough(attributes: Record<string, string>, own: Partial<DedupParts> = {}) {
  const system = manualSystem();
  const parts = { consumer: 'c', system, log: silentLog };
  const records = memoryRecordStore<DedupRecord>(system.clock);
  const puts = vi.spyOn(records, 'put');
  const handle = recording();
  const fifo = {
    ...parts,
    store: memoryFifoStore(system.clock),
    deadLetters: keptDeadLetters(),
    options: { holdMs: 0 },
  };
  const deliver = connectFifo(fifo)(createDedup({ ...parts, store: records, ...own })(handle));
  const reasons = [];
  for (const seq of [2, 1, 1, 2])
    reasons.push((await deliver(numbered(seq, attributes), context())).reason);
  return { reasons, runs: handle.runs, writes: puts.mock.calls.length };
}

const compact = { 'ptk-numbered-once': 'true' };

test('a compact stream writes no dedup record', async () => {
  expect(await deliverThrough(compact)).toEqual({
    reasons: ['parked', 'processed', 'old', 'old'],
    runs: [1, 2],
    writes: 0,
  });
});

test.each<[string, Record<string, string>, Partial<DedupParts>]>([
  ['a stream that is not compact', {}, {}],
  ['a dedup layer that counts attempts', compact, { options: { maxAttempts: 3 } }],
  ['a dedup layer of another consumer', compact, { consumer: 'other' }],
])('%s keeps its dedup records', async (_, attributes, own) => {
  expect(await deliverThrough(attributes, own)).toMatchObject({ runs: [1, 2], writes: 4 });
});
