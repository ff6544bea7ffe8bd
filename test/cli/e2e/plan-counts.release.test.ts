import { test } from 'vitest';
import { expectRecordedCost, releaseWays } from '../support/cost-check.ts';

test.each(releaseWays)('%s costs what the table says', (_, way) => expectRecordedCost(way));
