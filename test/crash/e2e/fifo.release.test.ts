import { expect, test } from 'vitest';
import { searchSize } from '../../support/runner/seed.ts';
import { crashFigures, sound, timeout } from '../support/crash-test.ts';

test('on Firestore, streams stay complete and in order when a worker is killed, frozen or cut off', {
  timeout,
}, async () => {
  const size = searchSize({ usual: 20, search: 250 });
  const figures = await crashFigures('fifo', `--sample=${size}`);
  expect(figures).toMatchObject(sound);
  expect(Object.keys(figures.faults)).toEqual(
    expect.arrayContaining(['kill', 'freeze', 'partition']),
  );
});
