import { test } from 'vitest';
import { seed } from '../support/seed.ts';
import { expectSoundRuns } from '../support/simulator-command.ts';

test('10,000 simulated runs with fresh seeds break no promise', { timeout: 3_600_000 }, () => expectSoundRuns(10_000, Math.max(seed, 1)));
