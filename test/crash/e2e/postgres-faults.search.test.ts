import { expect, test } from 'vitest';
import { seed } from '../../support/runner/seed.ts';
import { crashFigures, sound, timeout } from '../support/crash-test.ts';

test('on Postgres, competing workers keep every guarantee under kills, freezes, cut connections, server kills and a failover', {
  timeout,
}, async () => {
  const laps = 3;
  const numbering = seed % 2 === 0 ? ['--compact'] : [];
  const figures = await crashFigures('postgres-faults', `--laps=${laps}`, ...numbering);
  expect(figures).toMatchObject({
    ...sound,
    faults: { kill: 3 * laps, freeze: 2 * laps, 'server kill': 2 * laps, failover: 1 },
  });
  expect(figures.faults['cut after']).toBeGreaterThanOrEqual(10);
  expect(figures.effects).toBeGreaterThan(250 * laps);
});
