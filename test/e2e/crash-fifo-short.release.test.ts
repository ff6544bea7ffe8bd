import { expect, test } from 'vitest';
import { crashFigures } from '../support/crash-test.ts';

test('kill -9 of publishers, relays and subscribers at their awaits loses no number and repeats no more than is documented; without a protection it does', {
  timeout: 600_000,
}, async () => {
  const figures = await crashFigures('fifo', '--short');
  // A cell for each await that there is: fewer of them would mean that some are not met any more.
  expect(figures).toEqual({
    cells: expect.any(Number),
    kills: 4,
    lost: 0,
    undocumentedRepeats: 0,
    controlsCaught: 10,
  });
  expect(figures.cells).toBeGreaterThan(100);
});
