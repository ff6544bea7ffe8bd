import { test } from 'vitest';
import { expectSoundRuns } from '../support/simulator-command.ts';

test('the first 400 simulated runs break no promise, and removing any protection breaks one', { timeout: 900_000 }, () =>
  expectSoundRuns(400, 1),
);
