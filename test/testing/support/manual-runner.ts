import { onTestFinished, vi } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { playedRunner } from './played-runner.ts';

export const hourMs = 3_600_000;
export const startMs = Date.UTC(2030, 0, 1);
export const hourly = { id: 'runs/hourly', cron: '0 * * * *' };
export const firstDueAt = new Date(startMs + hourMs);

/** Starts `useEmulator` with a manually advanced clock, until the current test ends. */
export async function started(resetTime = true) {
  const time = manualTime(startMs);
  const warn = vi.fn();
  const { emulator, hook } = playedRunner({
    time,
    resetTime,
    connect: { log: { ...silentLog, warn } },
  });
  await hook('beforeAll');
  onTestFinished(() => hook('afterAll'));
  return { time, warn, emulator, endTest: () => hook('afterEach') };
}
