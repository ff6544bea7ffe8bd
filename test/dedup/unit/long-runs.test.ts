import { expect, test } from 'vitest';
import { markIfLong, notingLongRuns } from '../../../src/shared/dedup/long-runs.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { dedupRecord } from '../../support/data/dedup-records.ts';

const process = 'host pid 7';

test.each([
  ['a claim', {}, 10, undefined],
  ['the first renewal, after a third of the lease', {}, 10 + 200, 210],
  ['the claim of a later attempt', { startedAtMs: 20 }, 20, 20],
  ['the end of a long run', { state: 'done' }, 9_000, undefined],
  ['a run that has failed', { state: 'failed' }, 9_000, undefined],
] as const)(
  'only a renewed or retried running record is marked as long: %s',
  (_, changes, nowMs, renewedAtMs) => {
    const record = dedupRecord({ firstSeenAtMs: 10, leaseMs: 600, ...changes });
    expect(markIfLong(record, nowMs, process)).toEqual(
      renewedAtMs === undefined ? record : { ...record, renewedAtMs, process },
    );
  },
);

test('a retried write stores an identical record', async () => {
  let nowMs = 0;
  const clock = { nowMs: () => nowMs };
  const store = memoryRecordStore<ReturnType<typeof dedupRecord>>(clock);
  const noting = notingLongRuns(store, clock, process);
  const record = dedupRecord({ firstSeenAtMs: 0, leaseMs: 600 });
  const written: unknown[] = [];
  for (const [key, atMs] of [
    ['first', 100],
    ['again', 5_000],
  ] as const) {
    nowMs = atMs;
    await noting.put(key, record, 'absent', 60_000);
    written.push((await store.get(key))?.record);
  }
  expect(written[1]).toEqual(written[0]);
});
