import { expect, test } from 'vitest';
import { crashFigures } from '../support/crash-test.ts';

test('on Postgres, a sample of killed workers, cut connections and server kills loses and repeats nothing; a broken program does', {
  timeout: 1_200_000,
}, async () => {
  const figures = await crashFigures('postgres', '--short');
  expect(figures).toMatchObject({
    kills: 1,
    serverKills: 2,
    lost: 0,
    undocumentedRepeats: 0,
    outOfOrder: 0,
    early: 0,
    controlsCaught: 7,
  });
  // Timing decides some steps, so a cell may end without reaching its stop.
  expect(figures.cells).toBeGreaterThan(25);
});
