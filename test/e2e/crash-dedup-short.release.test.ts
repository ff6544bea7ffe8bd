import { expect, test } from 'vitest';
import { crashFigures } from '../support/crash-test.ts';

test('kill -9 of workers between receive and ack loses no message and repeats no more than is documented; without a protection it does', {
  timeout: 600_000,
}, async () => {
  const figures = await crashFigures('dedup', '--short');
  expect(figures).toEqual({
    cells: 90,
    kills: 3,
    lost: 0,
    undocumentedRepeats: 0,
    controlsCaught: 8,
  });
});
