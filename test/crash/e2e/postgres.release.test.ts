import { expect, test } from 'vitest';
import { searchSize } from '../../support/runner/seed.ts';
import { cuts } from '../case.ts';
import { sampleFigures, sound, timeout } from '../support/crash-test.ts';

test('on Postgres, every scenario keeps its guarantees under faults of workers, connections and the server', {
  timeout,
}, async () => {
  const size = searchSize({ usual: 34, search: 100 });
  const figures = await sampleFigures('postgres', size);
  expect(figures).toMatchObject(sound);
  expect(Object.keys(figures.faults)).toEqual(
    expect.arrayContaining(['kill', 'freeze', 'partition', 'server kill', ...cuts]),
  );
});
