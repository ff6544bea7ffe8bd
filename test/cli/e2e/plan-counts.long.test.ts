import { expect, test } from 'vitest';
import { recorded } from '../../../src/cli/plan/recorded.ts';
import { arrivalsOf } from '../../../tools/bench/cost/arrivals.ts';
import { ways } from '../../../tools/bench/cost/ways.ts';
import { expectRecordedCost, sampledWays, stale } from '../support/cost-check.ts';

test('the cost table covers every benchmark scenario and arrival pattern', () => {
  expect(
    recorded.map(({ way, arrivals }) => [way, Object.keys(arrivals)]),
    stale,
  ).toEqual(ways.map((way) => [way, arrivalsOf(way)]));
});

test.concurrent.each(sampledWays)('%s costs what the table says', (_, way) =>
  expectRecordedCost(way),
);
