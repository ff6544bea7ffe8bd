import { expect, test } from 'vitest';
import { summaryOfRuns } from '../support/simulator-command.ts';

test('the first 100 simulated runs beside version 0.3.0 keep every guarantee', {
  timeout: 900_000,
}, async () => {
  expect(await summaryOfRuns('--mixed', '--seeds', '100')).toMatchObject({ seeds: 100, broken: 0 });
});
