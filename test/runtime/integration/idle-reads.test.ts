import { Query } from '@google-cloud/firestore';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { openToolkit } from '../../../src/connect/open.ts';
import { startEmulator } from '../../../src/entry/emulator.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { takeOverSystemTimers } from '../../support/time/patient-system.ts';

const hourMs = 3_600_000;
const mostReadsADay = 2_000;
/** The step by which the clock advances. It is shorter than every database timeout. */
const stepMs = 2_000;

test.each<[string, (ptk: Toolkit) => Promise<unknown>]>([
  ['has published', (ptk) => ptk.publish('orders', { text: 'a' })],
  [
    'subscribes and has used delays',
    (ptk) => ptk.subscribe('billing', () => {}).then(() => ptk.delays.get('any')),
  ],
])('an idle process that %s reads at most 2,000 documents a day', async (_, use) => {
  const time = takeOverSystemTimers();
  const queries = vi.spyOn(Query.prototype, 'get');
  onTestFinished(() => queries.mockRestore());
  const emulator = await startEmulator({ time });
  const ptk = await openToolkit({ projectId: 'shop', emulator, log: silentLog }, {});
  /**
   * Counts the database reads during `ms`. The clock stands still while a query runs, so no query
   * times out.
   */
  const readsIn = async (ms: number) => {
    const before = emulator.firestore.documentReads();
    for (let passedMs = 0; passedMs < ms; passedMs += stepMs) {
      while (queries.mock.results.length > 0) {
        await Promise.allSettled(queries.mock.results.splice(0).map(({ value }) => value));
        await time.settled();
      }
      await time.advance(stepMs);
    }
    return emulator.firestore.documentReads() - before;
  };
  onTestFinished(async () => {
    const closed = vi.fn();
    const closing = ptk.close().finally(closed);
    await expect.poll(() => time.advance(100).then(() => closed.mock.calls.length)).toBe(1);
    await closing.finally(emulator.close);
  });

  await use(ptk);
  await readsIn(hourMs / 6);
  const reads = await readsIn(hourMs);
  // Zero reads would mean that the background timers never ran, and that the test measured nothing.
  expect(reads).toBeGreaterThan(0);
  expect(24 * reads).toBeLessThanOrEqual(mostReadsADay);
});
