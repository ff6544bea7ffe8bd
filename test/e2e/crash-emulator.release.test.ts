import { expect, test } from 'vitest';
import { crashFigures } from '../support/crash-test.ts';

test('20 kills of the emulator on one data folder lose nothing that was confirmed', {
  timeout: 900_000,
}, async () => {
  const figures = await crashFigures('emulator');
  expect(figures).toEqual({
    cells: 140,
    kills: 20,
    lost: 0,
    undocumentedRepeats: 0,
    controlsCaught: 2,
  });
});
