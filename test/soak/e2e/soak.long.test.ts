import { expect, test } from 'vitest';
import { faultsOf, grown, linesOfOrder } from '../decide.ts';

test('the soak counts lines that are missing, booked twice or late, and heaps that grow', () => {
  const whole = Array.from({ length: linesOfOrder }, (_, line) => line);
  expect(faultsOf('fifo', whole)).toEqual({ lost: 0, doubled: 0, outOfOrder: 0 });
  expect(faultsOf('fifo', [...whole.slice(2), 7])).toEqual({ lost: 2, doubled: 1, outOfOrder: 1 });
  expect(grown({ fifo: 40, dedup: 40 }, { fifo: 51, dedup: 42 })).toEqual(['fifo']);
});
