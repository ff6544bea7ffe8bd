import { expect, test, vi } from 'vitest';
import { retry } from '../../../src/entry/index.ts';
import { createCalls } from '../../../src/shared/batch/calls.ts';
import { PerMessage } from '../../../src/shared/batch/verdicts.ts';
import { silentLog, testContext, testMessage } from '../../../src/testing/doubles.ts';

const later = retry({ delayMs: 1 });

test.each([
  [[later, undefined], 1],
  [[undefined, later], 0],
])('a warning reports a success after a postponed message of the same stream: %j', async (values, count) => {
  const warn = vi.fn();
  const line = { isStopped: false, close: async () => {} };
  const call = async () => new PerMessage(await Promise.allSettled(values));
  const entries = values.map(() => ({ message: testMessage(), context: testContext(), isAlone: false, line, end() {} }));
  await createCalls({ call, log: { ...silentLog, warn }, consumer: 'c' })(entries);
  expect(warn).toHaveBeenCalledTimes(count);
});
