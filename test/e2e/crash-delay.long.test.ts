import { expect, test } from 'vitest';
import { crashFigures } from '../support/crash-test.ts';

test('kill -9 of function, client, hop and release at each await loses no delayed message and repeats no more than is documented; without a protection it does', {
  timeout: 900_000,
}, async () => {
  const figures = await crashFigures('delay', '--short');
  expect(figures).toEqual({ cells: expect.any(Number), kills: 4, lost: 0, undocumentedRepeats: 0, controlsCaught: 6 });
  // A cell for each await that there is: fewer of them would mean that some are not met any more.
  expect(figures.cells).toBeGreaterThan(190);
});
