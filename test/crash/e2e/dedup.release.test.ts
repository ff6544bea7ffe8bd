import { expect, test } from 'vitest';
import { searchSize } from '../../support/runner/seed.ts';
import { crashFigures, sampleFigures, sound, timeout } from '../support/crash-test.ts';

test('on Firestore and Redis, a worker that is killed, frozen or cut off loses no message, and repeats only an unrecorded effect', {
  timeout,
}, async () => {
  const size = searchSize({ usual: 24, search: 100 });
  const figures = await sampleFigures('dedup', size);
  expect(figures).toMatchObject(sound);
  expect(Object.keys(figures.faults)).toEqual(
    expect.arrayContaining(['kill', 'kill and flush Redis', 'freeze', 'partition']),
  );
});

test('a frozen worker does not store a dead letter again after its retry has succeeded', {
  timeout,
}, async () => {
  const fault = '--fault=freeze: before write dead-letters #1';
  const figures = await crashFigures('dedup', '--scenario=dead letter', fault);
  expect(figures).toMatchObject({ ...sound, faults: { freeze: 1 } });
});
