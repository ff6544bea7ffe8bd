import { expect, test } from 'vitest';
import { nack, type Verdict } from '../../../src/shared/core/delivery.ts';
import { rescheduledRetry } from '../../../src/shared/retries/decide.ts';

const backOffMs = (verdict: Verdict) =>
  rescheduledRetry({ failures: 3, deferrals: 0, agedFromMs: 0 }, verdict, 0, 0).dueAtMs;

test('a failure in a worker without a retry policy does not restart the back-off', () => {
  expect(backOffMs(nack('failed'))).toBe(8_000);
});

test('earlier failures do not lengthen the wait for a message that runs elsewhere', () => {
  expect(backOffMs(nack('inProgress'))).toBe(1_000);
});
