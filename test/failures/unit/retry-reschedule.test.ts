import { expect, test } from 'vitest';
import { nack, nackRunningDuplicate, type Verdict } from '../../../src/shared/core/delivery.ts';
import { rescheduledRetry } from '../../../src/shared/failures/retries/decide.ts';

const backOffMs = (verdict: Verdict) =>
  rescheduledRetry({ failures: 3, deferrals: 0, agedFromMs: 0 }, verdict, 0, 0).dueAtMs;

test('a failure in a worker without a retry policy does not restart the back-off', () => {
  expect(backOffMs(nack('failed'))).toBe(8_000);
});

test('earlier failures do not lengthen the wait for a message that runs elsewhere', () => {
  expect(backOffMs(nack('inProgress'))).toBe(1_000);
});

test.each([
  { deferrals: 0, leaseLeftMs: 600_000, waitMs: 1_000 },
  { deferrals: 9, leaseLeftMs: 90_000, waitMs: 90_000 },
  { deferrals: 9, leaseLeftMs: 100, waitMs: 60_000 },
  { deferrals: 9, leaseLeftMs: undefined, waitMs: 60_000 },
])(
  'a duplicate backs off until the lease ends, or for up to a minute: %o',
  ({ deferrals, leaseLeftMs, waitMs }) => {
    const before = { failures: 0, deferrals, agedFromMs: 0 };
    expect(rescheduledRetry(before, nackRunningDuplicate(leaseLeftMs), 0, 0).dueAtMs).toBe(waitMs);
  },
);

test.each([
  { deferrals: 0, leaseMs: 60_000, leftMs: 50_000, waitMs: 1_000 },
  { deferrals: 9, leaseMs: 60_000, leftMs: 50_000, waitMs: 50_500 },
  { deferrals: 0, leaseMs: 60_000, leftMs: 30_000, waitMs: 1_000 },
  { deferrals: 0, leaseMs: 60_000, leftMs: 29_999, waitMs: 30_499 },
  { deferrals: 9, leaseMs: 10_000, leftMs: 8_000, waitMs: 8_500 },
  { deferrals: 9, leaseMs: 9_999, leftMs: 8_000, waitMs: 60_000 },
  { deferrals: 9, leaseMs: 3_000, leftMs: 100, waitMs: 600 },
])(
  'a duplicate runs when a lease ends, unless the lease is short and renewed: %o',
  ({ deferrals, leaseMs, leftMs, waitMs }) => {
    const before = { failures: 0, deferrals, agedFromMs: 0 };
    const verdict = nackRunningDuplicate(leftMs, leaseMs);
    expect(rescheduledRetry(before, verdict, 0, 0).dueAtMs).toBe(waitMs);
  },
);

test('the back-off starts again after the lease of a dead worker', () => {
  const before = { failures: 0, deferrals: 9, agedFromMs: 0 };
  expect(rescheduledRetry(before, nackRunningDuplicate(10, 60_000), 0, 0).deferrals).toBe(0);
});

test('the lease of a busy stream also limits the back-off, but an outage does not', () => {
  const before = { failures: 0, deferrals: 9, agedFromMs: 0 };
  const waitMs = (verdict: Verdict) => rescheduledRetry(before, verdict, 0, 0).dueAtMs;
  expect(waitMs(nack('inProgress', 90_000))).toBe(90_000);
  expect(waitMs(nack('storeUnavailable', 90_000))).toBe(480_000);
});
