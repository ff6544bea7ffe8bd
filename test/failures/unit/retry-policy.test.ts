import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { errorCodeOf } from '../../../src/shared/core/errors.ts';
import { backOffAfter } from '../../../src/shared/core/retry-policy.ts';
import { retry } from '../../../src/shared/failures/retries/verdict.ts';
import { fuzzing } from '../../support/clients/fuzz-service.ts';

test('the back-off doubles, has jitter also at its longest, and stays within its limits', async () => {
  const policy = { attempts: 10, minMs: 1_000, maxMs: 10_000 };
  expect(
    [1, 2, 3, 4, 5, 1_000].map((failures) => [
      backOffAfter(policy, failures, 0),
      backOffAfter(policy, failures, 1),
    ]),
  ).toEqual([
    [1_000, 1_250],
    [2_000, 2_500],
    [4_000, 5_000],
    [8_000, 10_000],
    [8_000, 10_000],
    [8_000, 10_000],
  ]);
  await fc.assert(
    fc.property(
      fc.nat(),
      fc.nat(),
      fc.integer({ min: 1, max: 5_000 }),
      fc.nat(99),
      (minMs, more, failures, percent) => {
        const ms = backOffAfter({ minMs, maxMs: minMs + more }, failures, percent / 100);
        return ms >= minMs && ms <= minMs + more;
      },
    ),
    fuzzing(200),
  );
});

test.each<[unknown, string]>([
  [undefined, 'retry needs either delayMs or at'],
  [{ delayMs: 1, at: new Date() }, 'retry needs either delayMs or at'],
  [600_000, 'retry was given 600000 as its options'],
  [{ delayMs: -1 }, 'delayMs is -1; it must be a number of ms from 0 to 31622400000'],
  [{ delayMs: Number.NaN }, 'delayMs is NaN'],
  [{ delayMs: '30' }, 'delayMs is "30"'],
  [{ at: 1_800_000_000 }, 'most likely in seconds'],
  [{ at: '2030-01-01T09:00' }, 'has no time zone'],
  [{ at: 'PT5M' }, 'use delayMs'],
  [{ deliverAt: new Date() }, 'Did you mean at?'],
])('retry rejects %j with INVALID_SETTINGS', async (when, text) => {
  const error = await (async () => retry(when as never))().catch((thrown) => thrown);
  expect([errorCodeOf(error), error.message]).toEqual([
    'INVALID_SETTINGS',
    expect.stringContaining(text),
  ]);
});
