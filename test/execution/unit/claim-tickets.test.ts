import { expect, test, vi } from 'vitest';
import {
  grantedTicket,
  ticketsOf,
  withRetryPause,
} from '../../../src/shared/execution/claim-tickets.ts';
import { createSemaphore } from '../../../src/shared/execution/semaphore.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

// biome-ignore format: a table
test.each([
  { connections: 1, retryMs: 20_000, busyMs: 2_000, pauseMs: 2_500 },
  { connections: 1, retryMs: 3_000, busyMs: 60_000, pauseMs: 3_000 },
  { connections: 1, retryMs: 100, busyMs: 2_000, pauseMs: 0 },
  { connections: 2, retryMs: 20_000, busyMs: 2_000, pauseMs: 0 },
])('after a retry of $retryMs ms on $connections connections, the next retry waits $pauseMs ms', async ({ connections, retryMs, busyMs, pauseMs }) => {
  const { clock, time } = manualSystem();
  const pool = createSemaphore(connections);
  const endRetry = vi.fn(() => clock.monotonicMs());
  const end = withRetryPause(pool, clock, endRetry);
  await time.advance(retryMs);
  const endedAtMs = clock.monotonicMs();
  ticketsOf(pool).acquire({}, () => clock.after(busyMs + 1, grantedTicket(pool, clock).release));
  end();
  end();
  await time.advance(70_000);
  expect(endRetry.mock.results.map(({ value }) => value - endedAtMs)).toEqual([pauseMs]);
});
