import { expect, test } from 'vitest';
import { searchSize } from '../../support/runner/seed.ts';
import { sampleFigures, sound, timeout } from '../support/crash-test.ts';

test('on Firestore, delayed messages are neither lost nor early when a worker is killed, frozen or cut off', {
  timeout,
}, async () => {
  const size = searchSize({ usual: 10, search: 100 });
  const figures = await sampleFigures('delay', size);
  expect(figures).toMatchObject(sound);
  expect(Object.keys(figures.faults)).toEqual(
    expect.arrayContaining(['kill', 'freeze', 'partition']),
  );
});
