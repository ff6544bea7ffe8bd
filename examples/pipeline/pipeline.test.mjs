import { manualTime } from 'pubsub-toolkit/emulator';
import { useEmulator } from 'pubsub-toolkit/testing';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { publishSteps } from './job.mjs';
import { createService } from './service.mjs';

const time = manualTime(Date.now());
const emulator = useEmulator({ beforeAll, afterEach, afterAll }, { time, resetTime: true });

test('the load waits ten minutes, and announce waits for the load', async () => {
  const steps = [];
  await emulator().startFunctions({ chain: createService(({ step }) => steps.push(step)) });
  await publishSteps('sales', 10 * 60_000);

  await time.advance(9 * 60_000);
  expect(steps).toEqual(['extract']);
  await time.advance(2 * 60_000);
  expect(steps).toEqual(['extract', 'load', 'announce']);
}, 30_000);
