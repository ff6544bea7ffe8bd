import { expect, test } from 'vitest';
import { crashFigures } from '../support/crash-test.ts';

test('the full matrix of kills, in every situation and round, loses no number and repeats no more than is documented', {
  timeout: 1_800_000,
}, async () => {
  const figures = await crashFigures('fifo');
  expect(figures).toEqual({
    cells: expect.any(Number),
    kills: 43,
    lost: 0,
    undocumentedRepeats: 0,
    controlsCaught: 10,
  });
  // There is a cell for each await and round, so fewer cells would mean that some awaits are no
  // longer reached.
  expect(figures.cells).toBeGreaterThan(1_000);
});
