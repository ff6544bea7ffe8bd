import { expect, test } from 'vitest';
import { jsonOf, restored } from '../../../../src/shared/backends/postgres/finished-records.ts';
import { decodeRecord } from '../../../../src/shared/dedup/record.ts';
import { dedupRecordOf } from '../../../../src/testing/contracts/record-store.ts';

const done = { ...dedupRecordOf('run', 1_769_853_000_123_000), state: 'done' as const };

test('a shortened record passes the format check even without its restored fields', () => {
  const stored = { record: JSON.parse(jsonOf(done)), version: '1', writtenAtMs: 0, nowMs: 0 };
  expect(decodeRecord(stored)).toEqual(stored);
});

test('a shortened record loses only its lease', () => {
  expect(restored(JSON.parse(jsonOf(done)))).toEqual({ ...done, leaseMs: 0 });
});
