import { expect, test } from 'vitest';
import { crashFigures } from '../support/crash-test.ts';

test('kill -9 of the emulator under load loses nothing that was confirmed; without a protection it does', {
  timeout: 600_000,
}, async () => {
  const figures = await crashFigures('emulator', '--kills', '2');
  expect(figures).toEqual({ cells: 14, kills: 2, lost: 0, undocumentedRepeats: 0, controlsCaught: 2 });
});
