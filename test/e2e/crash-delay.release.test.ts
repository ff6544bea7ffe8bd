import { expect, test } from 'vitest';
import { crashFigures, sound, timeout } from '../support/crash-test.ts';
import { searchSize } from '../support/seed.ts';

test('on Firestore, delayed messages are neither lost nor early when a worker is killed, frozen or cut off', {
  timeout,
}, async () => {
  const size = searchSize({ usual: 10, search: 200 });
  const figures = await crashFigures('delay', `--sample=${size}`);
  expect(figures).toMatchObject(sound);
  expect(Object.keys(figures.faults)).toEqual(
    expect.arrayContaining(['kill', 'freeze', 'partition']),
  );
});
