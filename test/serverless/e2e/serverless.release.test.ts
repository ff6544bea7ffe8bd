import { expect, test } from 'vitest';
import { searchSize, seed } from '../../support/runner/seed.ts';
import { runServerless } from '../run.ts';

const endEvery = searchSize({ usual: 20, search: 100 });

test.each(
  searchSize<['tasks' | 'tick', number][]>({
    usual: [['tasks', 60]],
    search: [
      ['tasks', 2_000],
      ['tick', 500],
    ],
  }),
)(
  'woken by %s, %i messages survive instances that are frozen and ended',
  // The timeout can be this long because `runServerless` gives up after four minutes without
  // progress.
  { timeout: 3_600_000 },
  async (wake, messages) => {
    const result = await runServerless({ messages, seed, wake, endEvery });
    expect(result).toMatchObject({
      effects: messages,
      lost: 0,
      duplicated: 0,
      outOfOrder: 0,
      early: 0,
      denied: [],
    });
    expect(
      Math.min(
        result.killed,
        result.retried,
        result.faults.duplicate ?? 0,
        result.faults.reorder ?? 0,
      ),
    ).toBeGreaterThan(0);
  },
);
