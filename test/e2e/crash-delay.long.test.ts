import { expect, test } from 'vitest';
import { crashFigures } from '../support/crash-test.ts';

const timeout = 300_000;
const sound = { lost: 0, undocumentedRepeats: 0 };

test('kill -9 of function and release at each of their awaits loses no delayed message and repeats no more than is documented; without a protection it does', {
  timeout,
}, async () => {
  const figures = await crashFigures('delay', '--short', '--situation', 'a message');
  expect(figures).toEqual({ cells: expect.any(Number), kills: 2, ...sound, controlsCaught: 4 });
  expect(figures.cells).toBeGreaterThan(10);
});

test('nor do kills with ledger, payload, hops, numbers and calls of clients, of which nothing comes that was cancelled', {
  timeout,
}, async () => {
  const figures = await crashFigures('delay', '--short');
  // A cell for each await that there is: fewer of them would mean that some are not met any more.
  expect(figures).toEqual({ cells: expect.any(Number), kills: 4, ...sound, controlsCaught: 6 });
  expect(figures.cells).toBeGreaterThan(190);
});
