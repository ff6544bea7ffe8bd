import { expect, test } from 'vitest';
import { crashFigures } from '../support/crash-test.ts';

test('on Postgres, workers killed at each await, connections cut around each commit and server kills lose and repeat nothing', {
  timeout: 3_600_000,
}, async () => {
  const figures = await crashFigures('postgres');
  expect(figures).toMatchObject({
    serverKills: 10,
    lost: 0,
    undocumentedRepeats: 0,
    outOfOrder: 0,
    early: 0,
    controlsCaught: 7,
  });
  expect(figures.cells).toBeGreaterThan(500);
});
