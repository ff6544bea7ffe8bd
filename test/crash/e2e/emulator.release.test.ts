import { expect, test } from 'vitest';
import { searchSize } from '../../support/runner/seed.ts';
import { crashFigures, sound, timeout } from '../support/crash-test.ts';

test('kills of the emulator on one data folder lose nothing that was confirmed', {
  timeout,
}, async () => {
  const kill = searchSize({ usual: 2, search: 20 });
  expect(await crashFigures('emulator', `--kills=${kill}`)).toMatchObject({
    ...sound,
    cases: 7 * kill,
    faults: { kill },
    controlsCaught: 2,
  });
});
