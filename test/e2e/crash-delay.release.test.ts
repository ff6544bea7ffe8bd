import { expect, test } from 'vitest';
import { crashFigures } from '../support/crash-test.ts';

const timeout = 1_800_000;
const sound = { lost: 0, undocumentedRepeats: 0 };

test('the full crash matrix of delays loses nothing, repeats no more than is documented, and catches every control', {
  timeout,
}, async () => {
  const figures = await crashFigures('delay');
  expect(figures).toEqual({ cells: expect.any(Number), kills: 44, ...sound, controlsCaught: 6 });
  expect(figures.cells).toBeGreaterThan(1_000);
});

test('--situation runs only the kills and controls of that situation', { timeout }, async () => {
  const figures = await crashFigures('delay', '--short', '--situation', 'a message');
  expect(figures).toEqual({ cells: expect.any(Number), kills: 2, ...sound, controlsCaught: 4 });
  expect(figures.cells).toBeGreaterThan(10);
});
