import { test } from 'vitest';
import { expectRecordedCost, otherWays } from '../support/cost-check.ts';

test.each(otherWays)('%s costs what the table says', (_, way) => expectRecordedCost(way));
