import { expect, test } from 'vitest';
import { postgresProtections } from '../crash/postgres-faults/protections.ts';
import { crashFigures } from '../support/crash-test.ts';

test('on Postgres, every mode keeps its guarantees under kills, freezes, cut connections and a failover, and each planted bug is caught', {
  timeout: 3_600_000,
}, async () => {
  const figures = await crashFigures('postgres-faults', '--planted');
  expect(figures).toMatchObject({
    kills: 3,
    freezes: 2,
    failovers: 1,
    commitsCut: expect.toSatisfy((count: number) => count >= 10),
    lost: 0,
    undocumentedRepeats: 0,
    outOfOrder: 0,
    early: 0,
    controlsCaught: postgresProtections.length,
  });
  expect(figures.cells).toBeGreaterThan(500);
});
