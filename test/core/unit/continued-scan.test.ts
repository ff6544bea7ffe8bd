import { expect, test } from 'vitest';
import { continueScan, createScans } from '../../../src/shared/core/continued-scan.ts';

/** Scans a changing list of ascending numbers, two rows for each call. */
function scanner() {
  const scans = createScans<readonly number[]>();
  const seen = { reads: 0 };
  const scan = async (all: readonly number[], more: { version?: string } = {}, isMore = false) => {
    const { summary, isWhole } = await continueScan<number, readonly number[]>(
      scans,
      {
        id: 'list',
        total: { count: all.length, isMore },
        empty: [],
        async read(limit, after = '0') {
          const left = all.filter((row) => row > Number(after));
          const rows = left.slice(0, limit);
          seen.reads += rows.length;
          return {
            rows,
            isMore: left.length > limit,
            next: left.length > limit ? String(rows.at(-1)) : undefined,
          };
        },
        add: (known, rows) => [...known, ...rows],
        ...more,
      },
      2,
    );
    return isWhole ? summary : undefined;
  };
  return { scan, seen };
}

test('each call continues the scan, and later calls read only the last page', async () => {
  const { scan, seen } = scanner();
  const all = [1, 2, 3, 4, 5];
  expect([await scan(all), await scan(all), await scan(all)]).toEqual([undefined, undefined, all]);
  expect([await scan([...all, 6]), seen.reads]).toEqual([[...all, 6], 7]);
});

test('a scan starts again if an earlier row is gone, even if the count is the same', async () => {
  const { scan } = scanner();
  await scan([1, 2, 3]);
  const all = [2, 3, 4];
  expect([await scan(all), await scan(all), await scan(all)]).toEqual([undefined, undefined, all]);
});

test('a list whose version has not changed is not read again', async () => {
  const { scan, seen } = scanner();
  await scan([1, 2], { version: 'a' });
  expect([await scan([1, 2], { version: 'a' }), seen.reads]).toEqual([[1, 2], 2]);
  expect(await scan([1, 3], { version: 'b' })).toEqual([1, 3]);
});

test('a list that is too long to count is never reported as complete', async () => {
  const { scan } = scanner();
  await scan([1, 2, 3], {}, true);
  expect(await scan([1, 2, 3], {}, true)).toBeUndefined();
});
