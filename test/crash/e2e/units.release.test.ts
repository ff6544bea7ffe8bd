import { expect, test } from 'vitest';
import { searchSize } from '../../support/runner/seed.ts';
import { cuts } from '../case.ts';
import { crashFigures, sound, timeout } from '../support/crash-test.ts';

test('on Postgres, busy workers keep every guarantee when faults cut their units short', {
  timeout,
}, async () => {
  const laps = searchSize({ usual: 2, search: 4 });
  const figures = await crashFigures('postgres-faults', '--busy', `--laps=${laps}`);
  expect(figures).toMatchObject(sound);
  const inEachLap = ['kill', 'freeze', 'partition', 'server kill', ...cuts];
  expect(figures.faults).toEqual({
    ...Object.fromEntries(inEachLap.map((kind) => [kind, laps])),
    failover: 1,
  });
});

test('on Postgres, every scenario with a transaction keeps its guarantees in units', {
  timeout,
}, async () => {
  const size = searchSize({ usual: 12, search: 100 });
  const figures = await crashFigures('postgres', '--units', `--sample=${size}`);
  expect(figures).toMatchObject(sound);
  expect(figures.inUnits?.committed).toBeGreaterThan(size / 2);
});
