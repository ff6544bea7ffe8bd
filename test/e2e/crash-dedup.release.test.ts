import { expect, test } from 'vitest';
import { crashFigures } from '../support/crash-test.ts';

test('kill -9 of a separate worker at each await, and the full races, lose no message and repeat no more than is documented', {
  timeout: 900_000,
}, async () => {
  const figures = await crashFigures('dedup');
  expect(figures).toEqual({
    cells: 90,
    kills: 13,
    lost: 0,
    undocumentedRepeats: 0,
    controlsCaught: 8,
  });
});
