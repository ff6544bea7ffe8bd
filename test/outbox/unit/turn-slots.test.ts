import { expect, test } from 'vitest';
import { slowMs } from '../../../src/shared/outbox/publishing.ts';
import { createTurnSlots } from '../../../src/shared/outbox/turn-slots.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

/** Queues 1,000 turns on a store that never says whether a page is small. */
function hangingStore() {
  const [system, stopping] = [manualSystem(), new AbortController()];
  const streams = { isPageSmall: () => new Promise(() => {}) };
  const parts = { streams, system, storeTimeoutMs: 60_000 };
  const admitted = createTurnSlots(parts as never, stopping.signal);
  let turns = 0;
  for (let n = 0; n < 1_000; n++) void admitted(`s${n}`, async () => turns++).catch(() => {});
  return { stopping, turnsAfter: (ms: number) => system.time.advance(ms).then(() => turns) };
}

test('a stream whose page size stays unknown takes its turn in a slot', async () => {
  const { turnsAfter } = hangingStore();
  const before = await turnsAfter(0);
  expect(await turnsAfter(slowMs)).toBeGreaterThanOrEqual(before + 50);
});

test('after a stop, the queued turns end without a further store call', async () => {
  const { stopping, turnsAfter } = hangingStore();
  await turnsAfter(0);
  stopping.abort();
  expect(await turnsAfter(slowMs)).toBe(1_000);
});
